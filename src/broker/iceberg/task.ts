// Keeps one topic's tables up to date. Each round adds the new records if a commit is due, and then
// does one step of upkeep, so neither starves the other. The bucket holds all state. After a
// failure the task reads it again, which is also how another broker takes over.
import { AssertionError } from '../../base/assert.ts'
import { OperatingError, asError } from '../../base/errors.ts'
import { icebergRollback } from '../../cluster/iceberg-rules.ts'
import type { TopicImage } from '../../cluster/image.ts'
import type { IcebergSettings } from '../../config/topic-values.ts'
import { backoffMs, sleep } from '../../flow/backoff.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import type { Semaphore } from '../../flow/semaphore.ts'
import { sumOf } from '../../iceberg/format/manifest.ts'
import { columnsOf, epochsOf, nextOffsetsOf } from '../../iceberg/format/metadata.ts'
import { TABLES, type TableName } from '../../iceberg/head.ts'
import { rollBack, type Rollback, type RollbackDeps } from '../../iceberg/rollback.ts'
import type { Place } from '../../iceberg/table.ts'
import type { KnownFile } from '../../iceberg/upkeep.ts'
import { TableWriter } from '../../iceberg/writer.ts'
import type { Counter } from '../../ports/telemetry.ts'
import type { IcebergDeps } from './context.ts'
import { Converter } from './converter.ts'
import { Placement } from './placement.ts'
import { PASS_BYTES, TopicRecords } from './records.ts'
import { Upkeep } from './upkeep.ts'

/** The pause after a failure. Its maximum bounds the delay after an outage. */
const BACKOFF = { firstMs: 500, waitMsMax: 30_000 }
/** The pause before a partition that could not be read is tried again. */
const RETRY_MS = 5_000
/** The shortest interval of a busy topic. */
const EARLY_MS_MIN = 1_000
/** Shorter failures are normal while brokers start and leaders change, and are not logged. */
const QUIET_MS = 15_000

/** The dependencies that all tasks of a broker share. */
export interface TaskDeps extends IcebergDeps {
  /** Limits the tasks that hold records or files in memory. */
  readonly jobs: Semaphore
  readonly rows: Readonly<Record<TableName, Counter>>
  readonly failures: FailureLog
}

/** The writer of one topic's tables on the leader of its first partition. */
export class TableTask {
  readonly name: string
  /** The reason why the last round failed, or null. */
  error: string | null = null
  readonly #deps: TaskDeps
  readonly #topicId: string
  readonly #stop = new AbortController()
  readonly #placement: Placement
  readonly #records: TopicRecords
  readonly #converter: Converter
  readonly #upkeep: Upkeep
  #pause = new AbortController()
  #writer: TableWriter | null = null
  #nextOffsets: readonly number[] = []
  /** The monotonic time at which the table last had all records, or this task began. */
  #currentMs: number
  /** The start of the last pass that read all that it could, and the bytes read since. */
  #passMs: number
  #readBytes = 0
  /** The time in which half a pass fills up, at the last known rate. */
  #fillMs = 0

  constructor(deps: TaskDeps, { id, name }: TopicImage) {
    const { signal } = this.#stop
    this.name = name
    this.#deps = deps
    this.#topicId = id
    this.#placement = new Placement(deps, id, signal)
    this.#records = new TopicRecords(deps, id, signal)
    this.#converter = new Converter(deps, name)
    this.#upkeep = new Upkeep(deps, signal)
    this.#currentMs = this.#passMs = this.#nowMs
  }

  get lagMs(): number {
    return this.#nowMs - this.#currentMs
  }

  get lagOffsets(): number {
    return this.#records.bounds.reduce<number>((sum, bounds, at) => {
      const from = Math.max(this.#nextOffsets[at] ?? 0, bounds?.start ?? 0)
      return sum + Math.max((bounds?.end ?? 0) - from, 0)
    }, 0)
  }

  get storeName(): string | null {
    return this.#placement.marked
  }

  /** The current data files of both tables. */
  get files(): KnownFile[] {
    return TABLES.flatMap((name) => this.#writer?.tables[name].files ?? [])
  }

  /** Starts the next round now. */
  wake(): void {
    this.#pause.abort()
  }

  /** Ends the task, and cancels its requests. */
  stop(): void {
    this.#stop.abort(new OperatingError('closed', 'The broker no longer writes this table'))
    this.wake()
  }

  /** Resolves after `stop`, or once the topic has no tables any more. */
  async run(): Promise<void> {
    const { failures, ports } = this.#deps
    const placement = this.#placement
    const isOver = (): boolean =>
      this.#stop.signal.aborted || (placement.marked ?? placement.wanted) === null
    for (let failed = 0, goodMs = this.#nowMs, waitMs: number; !isOver();) {
      this.#pause = new AbortController()
      try {
        waitMs = await this.#round()
        const partial = this.#upkeep.failure ?? this.#records.failure
        this.error = partial && `Cannot update the Iceberg table: ${partial.message}`
        failed = 0
        if (partial === null) failures.clear(this)
        else if (this.#upkeep.failure !== null || this.#nowMs - goodMs > QUIET_MS) {
          failures.report(this, partial, this.#fields)
        }
        if (partial === null) goodMs = this.#nowMs + waitMs
      } catch (error) {
        if (error instanceof AssertionError) throw error
        if (isOver()) break
        this.#writer = null
        this.error = `Cannot update the Iceberg table: ${asError(error).message}`
        if (this.#nowMs - goodMs > QUIET_MS) failures.report(this, error, this.#fields)
        waitMs = backoffMs(++failed, BACKOFF)
      }
      if (!isOver()) await sleep(ports.clock, waitMs, this.#pause.signal).catch(() => undefined)
    }
    failures.clear(this)
  }

  get #nowMs(): number {
    return this.#deps.ports.clock.monotonicMs()
  }

  get #fields(): { readonly topic: string } {
    return { topic: this.name }
  }

  /** Returns the pause before the next round. */
  async #round(): Promise<number> {
    const { member, settings, log } = this.#deps
    // With outdated metadata, this broker could bring back a table that was deleted.
    if (this.#writer === null || !member.hasLease) await log.fresh.catchUp()
    this.#stop.signal.throwIfAborted()
    const { marked, wanted } = this.#placement
    const topic = member.image().topicById(this.#topicId)
    const values = topic && settings.topic(topic.configs).iceberg
    if (topic === undefined || values === undefined || marked === null || marked !== wanted) {
      this.#writer = null
      this.#fillMs = 0
      await this.#placement.move()
      return 1
    }
    const startMs = this.#nowMs
    const isDue = this.#writer === null || startMs >= this.#dueMs(values)
    if (isDue) await this.#records.survey(topic)
    const writerDeps = this.#placement.writerDeps(marked)
    const writer = (this.#writer ??= await TableWriter.open(writerDeps))
    const { rewriteMs } = writerDeps.store.traits
    await this.#rollBack(writer, writerDeps)
    if (isDue) await this.#append(writer, startMs)
    await writer.hint()
    const starts = Array.from(this.#records.bounds, (bounds) => bounds?.start ?? 0)
    const hasMore = await this.#upkeep.step(writer, writerDeps, { ...values, starts })
    const waitMs = hasMore ? 0 : this.#dueMs(values) - this.#nowMs
    return Math.max(waitMs, rewriteMs, 1)
  }

  /** Does the rollback that a restore could not do. Repeating it loses no row of the log. */
  async #rollBack(writer: TableWriter, place: Place): Promise<void> {
    const { member, log, jobs, ports } = this.#deps
    const name = icebergRollback(this.#topicId)
    const text = member.image().property(name)
    if (text === undefined) return
    const deps: RollbackDeps = {
      ...place,
      rewrite: (job, views) => ports.icebergJobs.run(job, views),
    }
    const work = (): Promise<number> => rollBack(writer, deps, JSON.parse(text) as Rollback)
    const fields = { ...this.#fields, rowsAside: await jobs.with(1, work, this.#stop.signal) }
    ports.telemetry.log('info', 'an Iceberg table agrees with the restored log', fields)
    await member.controller.setProperty(name, text, null)
    await log.fresh.catchUp()
  }

  /** A busy topic commits early, so that the last record of an interval does not wait for long. */
  #dueMs({ commitMs }: IcebergSettings): number {
    const retryMs = this.#records.failure === null ? Infinity : RETRY_MS
    return this.#passMs + Math.min(commitMs, this.#fillMs, retryMs)
  }

  /** Commits one pass over the records that the survey at `startMs` has seen. */
  async #append(writer: TableWriter, startMs: number): Promise<void> {
    const { jobs, rows } = this.#deps
    const { metadata } = writer.tables.topics
    const stored = { nextOffsets: nextOffsetsOf(metadata), epochs: epochsOf(metadata) }
    this.#nextOffsets = stored.nextOffsets
    const { nextOffsets, epochs } = await this.#records.positions(stored)
    const movesBack = this.#nextOffsets.some((next, at) => next > (nextOffsets[at] as number))
    const pass = async (): Promise<boolean> => {
      const { reads, isComplete } = await this.#records.read({ nextOffsets, epochs })
      if (reads.length === 0 && !movesBack) return isComplete
      const converted = await this.#converter.convert(reads, columnsOf(metadata))
      const { files, deadLetters, columns, stop } = converted
      for (const [at, { partition, to, epoch }] of reads.entries()) {
        epochs[partition] = epoch
        nextOffsets[partition] = at === stop?.slice ? stop.offset : to
        if (at === stop?.slice) break
      }
      await writer.commit({
        topics: { operation: 'append', added: files, columns, nextOffsets, epochs },
        ...(deadLetters.length > 0 && {
          dead_letters: { operation: 'append', added: deadLetters, nextOffsets },
        }),
      })
      this.#nextOffsets = nextOffsets
      this.#readBytes += sumOf(reads, ({ batches }) => batches.length)
      rows.topics.value += sumOf(files, (file) => file.rows)
      rows.dead_letters.value += sumOf(deadLetters, (file) => file.rows)
      return isComplete && stop === null
    }
    if (!(await jobs.with(1, pass, this.#stop.signal))) return
    if (this.#records.failure === null) this.#currentMs = startMs
    const fillMs = ((startMs - this.#passMs) * PASS_BYTES) / 2 / (this.#readBytes + 1)
    this.#fillMs = this.#readBytes === 0 ? Infinity : Math.max(fillMs, EARLY_MS_MIN)
    this.#passMs = startMs
    this.#readBytes = 0
  }
}
