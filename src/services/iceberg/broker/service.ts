// Runs one TableTask for each topic with an Iceberg table whose first partition this broker leads.
// The tasks share the worker threads, and only a few of them hold records in memory at a time.
import { icebergMark } from '../../../cluster/iceberg-rules.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { FailureLog } from '../../../flow/failure-log.ts'
import { Semaphore } from '../../../flow/semaphore.ts'
import type { Labels } from '../../../ports/telemetry.ts'
import { sumOf } from '../core/format/manifest.ts'
import { CompactionLimits, LATE_MS, READ_PROGRESS } from './compaction.ts'
import { changedTopics, type IcebergDeps } from './context.ts'
import { TableTask, type TaskDeps } from './task.ts'

/** The conversions and rewrites that run at once. */
const JOBS_MAX = 2
const STALLED = 'compaction waits for it, so the topic grows until it catches up or is turned off'

/** The Iceberg tables that one broker writes. */
export class IcebergService {
  readonly limits: CompactionLimits
  readonly #deps: TaskDeps
  readonly #tasks = new Map<string, TableTask>()
  readonly #running = new Set<Promise<void>>()
  #isClosed = false

  constructor(deps: IcebergDeps) {
    const { telemetry, clock } = deps.ports
    const rows = (table: string) =>
      telemetry.counter('stratalog_iceberg_rows_total', 'Rows added to Iceberg tables.', { table })
    this.#deps = {
      ...deps,
      jobs: new Semaphore({ unitsMax: JOBS_MAX, waitersMax: 100_000 }),
      rows: { topics: rows('topics'), dead_letters: rows('dead_letters') },
      failures: new FailureLog(telemetry, clock, {
        failing: 'cannot update an Iceberg table',
        recovered: 'Iceberg tables are updated again',
      }),
    }
    this.limits = new CompactionLimits(deps)
    deps.member.peers.handle(READ_PROGRESS, ({ topicId }) => ({
      partitions: this.#tasks.get(topicId)?.committed ?? [],
    }))
    const byTopic = (read: (task: TableTask) => number) => (): [Labels, number][] =>
      [...this.#tasks.values()]
        .slice(0, deps.settings.broker.metricsSeriesMax)
        .map((task) => [{ topic: task.name }, read(task)])
    telemetry.gauge(
      'stratalog_iceberg_lag_offsets',
      'Committed offsets that the Iceberg table lacked at its last check, by topic.',
      byTopic((task) => task.lagOffsets),
    )
    telemetry.gauge(
      'stratalog_iceberg_lag_seconds',
      'Time since the Iceberg table last had all committed records, by topic.',
      byTopic((task) => task.lagMs / 1000),
    )
    if (deps.tiering === null) return
    deps.tiering.tableSizes = () =>
      Array.from(this.#tasks.values(), ({ name, storeName, files }) => {
        return { topic: name, store: storeName, bytes: sumOf(files, ({ bytes }) => bytes) }
      })
  }

  start(): void {
    this.onMetadata(null)
  }

  /** Starts, wakes or stops the tasks of topics whose settings or first leader may have changed. */
  onMetadata(delta: ImageDelta | null): void {
    const { member, settings, supervisor } = this.#deps
    const image = member.image()
    const changedIds = changedTopics(this.#deps, delta)
    this.limits.forget(changedIds)
    for (const id of this.#isClosed ? [] : changedIds) {
      const topic = image.topicById(id)
      const isOwn =
        topic?.partitions.get(0)?.leader === member.peers.selfId &&
        (settings.topic(topic.configs).iceberg ?? image.property(icebergMark(id))) !== undefined
      const task = this.#tasks.get(id)
      if (isOwn && task !== undefined) task.wake()
      else if (isOwn) {
        const started = new TableTask(this.#deps, topic)
        const running = started.run().finally(() => {
          this.#running.delete(running)
          if (this.#tasks.get(id) === started) this.#tasks.delete(id)
        })
        this.#tasks.set(id, started)
        this.#running.add(running)
        supervisor.watch(`Iceberg table of ${topic.name}`, running)
      } else {
        task?.stop()
        this.#tasks.delete(id)
      }
    }
  }

  /** Returns what this broker knows of a topic's table, if it writes it. */
  stateOf(topicId: string): Pick<TableTask, 'error' | 'reasons' | 'progress'> | undefined {
    return this.#tasks.get(topicId)
  }

  /** Returns what the readers and the operator of a topic's table must know. */
  notesOf({ id, configs, partitions }: TopicImage): readonly string[] {
    const { iceberg, isCompacting } = this.#deps.settings.topic(configs)
    const { notes: own = [], lagMs = 0 } = this.#tasks.get(id) ?? {}
    const hasWriter = (partitions.get(0)?.leader ?? -1) >= 0
    const notes = hasWriter ? own : ['it waits for a leader of partition 0']
    const isLate = lagMs > (iceberg?.commitMs ?? Infinity) + LATE_MS || this.limits.isStalled(id)
    return isCompacting && isLate ? [STALLED, ...notes] : notes
  }

  /** Abandons the work in flight. The next writer repeats it. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const task of this.#tasks.values()) task.stop()
    await Promise.allSettled(this.#running)
  }
}
