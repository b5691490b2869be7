// Shares the workers among topics. Each queue has one job in flight, which takes the tasks that
// have gathered meanwhile. A topic with costly records therefore delays only itself.
import { OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import { Semaphore } from '../../../../flow/semaphore.ts'
import { WORKERS_MAX, type Outcome, type RunTasks, type Task } from './tasks.ts'

/** The bytes that may wait in one queue and in all. Further tasks fail with `retry`. */
const QUEUE_BYTES_MAX = 64 * MiB
const TOTAL_BYTES_MAX = 256 * MiB
/** A task counts at least this much, which also limits their number. */
const TASK_BYTES_MIN = 1024
const JOB_BYTES_MAX = MiB

interface Waiting {
  readonly task: Task
  readonly bytes: Uint8Array
  readonly settle: (outcome: Outcome | string | undefined) => void
}

interface Queue {
  readonly waiting: Waiting[]
  bytes: number
}

const sizeOf = (bytes: Uint8Array): number => Math.max(bytes.length, TASK_BYTES_MIN)

/** The queues in front of the workers. */
export class TaskQueues {
  readonly #run: RunTasks
  readonly #background: (work: Promise<void>) => void
  readonly #queues = new Map<string, Queue>()
  readonly #workers = new Semaphore({
    unitsMax: WORKERS_MAX,
    waitersMax: TOTAL_BYTES_MAX / TASK_BYTES_MIN,
  })
  #bytes = 0

  constructor(run: RunTasks, background: (work: Promise<void>) => void) {
    this.#run = run
    this.#background = background
  }

  /** Runs a task. `bytes` must not change meanwhile. Throws `retry` if no worker can take it. */
  async run(topic: string, task: Task, bytes: Uint8Array): Promise<Outcome> {
    const name = `${task.kind} ${topic}`
    const queue = this.#queues.get(name) ?? { waiting: [], bytes: 0 }
    if (queue.bytes > QUEUE_BYTES_MAX || this.#bytes > TOTAL_BYTES_MAX) {
      throw new OperatingError('retry', 'Too many records wait for their schemas: retry later')
    }
    const done = new Promise<Outcome | string | undefined>((settle) =>
      queue.waiting.push({ task, bytes, settle }),
    )
    queue.bytes += sizeOf(bytes)
    this.#bytes += sizeOf(bytes)
    if (!this.#queues.has(name)) {
      this.#queues.set(name, queue)
      this.#background(this.#drain(name, queue))
    }
    const outcome = await done
    queue.bytes -= sizeOf(bytes)
    this.#bytes -= sizeOf(bytes)
    if (typeof outcome === 'object') return outcome
    if (outcome !== undefined) throw new OperatingError('retry', `A codec failed: ${outcome}`)
    throw new OperatingError('retry', 'No thread for schemas is available: retry later')
  }

  async #drain(name: string, { waiting }: Queue): Promise<void> {
    while (waiting.length > 0) {
      await this.#workers.with(1, async () => {
        let size = 0
        const last = waiting.findIndex(({ bytes }) => (size += sizeOf(bytes)) >= JOB_BYTES_MAX)
        const job = waiting.splice(0, last < 0 ? waiting.length : last + 1)
        const finished = await this.#run(
          job.map(({ task }) => task),
          job.map(({ bytes }) => bytes),
        )
        for (const [index, { settle }] of job.entries()) settle(finished?.result[index])
      })
    }
    this.#queues.delete(name)
  }
}
