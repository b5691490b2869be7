// Supervises background tasks that no caller awaits, so that none fails silently (INV-83). A failed
// task is reported by name to a callback that stops the process. The supervisor never restarts a
// task. A task that can recover must do so itself.
//
//   open ──drain()──▶ draining        (tasks may now also end with OperatingError `closed`)
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'

/** Receives the name and error of each failed task. It must not throw. */
export type TaskFailed = (task: string, error: unknown) => void

/** Watches named promises. */
export class Supervisor {
  readonly #onFailure: TaskFailed
  readonly #running = new Map<Promise<void>, string>()
  #draining = false

  /** `onFailure` is called once per failed task. It should log the error and stop the process. */
  constructor(onFailure: TaskFailed) {
    this.#onFailure = onFailure
  }

  /** Watches `task` under a descriptive name, such as `raft driver` or `upload orders-3`. */
  watch(name: string, task: Promise<unknown>): void {
    assert(name !== '', 'A task has a name')
    const watched: Promise<void> = task.then(
      () => {
        this.#running.delete(watched)
      },
      (error: unknown) => {
        this.#running.delete(watched)
        if (!this.#isExpected(error)) this.#onFailure(name, error)
      },
    )
    this.#running.set(watched, name)
  }

  /** Starts and watches `task`. A synchronous throw also counts as a failure. */
  run(name: string, task: () => Promise<unknown>): void {
    this.watch(name, Promise.resolve().then(task))
  }

  /** The names of unfinished tasks, in registration order. */
  get running(): readonly string[] {
    return [...this.#running.values()]
  }

  /**
   * Waits for all tasks, including those added during the wait. From this call on, `closed` errors
   * are ignored, because tasks in flight get them when their dependencies shut down.
   */
  async drain(): Promise<void> {
    this.#draining = true
    while (this.#running.size > 0) await Promise.all(this.#running.keys())
  }

  #isExpected(error: unknown): boolean {
    return this.#draining && error instanceof OperatingError && error.kind === 'closed'
  }
}
