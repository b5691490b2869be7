// Keeps one topic's tables up to date. Each round adds the new records if a commit is due, and then
// does one step of upkeep, so neither starves the other. The bucket holds all state. After a
// failure the task reads it again, which is also how another broker takes over.
//
// During a rebuild, each round also adds one pass of records to the staged tables.
import { AssertionError, must } from '../../../base/assert.ts'
import { OperatingError, asError } from '../../../base/errors.ts'
import { icebergRebuilt, icebergRollback, pendingRebuild } from '../../../cluster/iceberg-rules.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import type { IcebergSettings } from '../../../config/topic-values.ts'
import { backoffMs, sleep } from '../../../flow/backoff.ts'
import type { FailureLog } from '../../../flow/failure-log.ts'
import { COMMIT_RETRY, RETRY_MS } from '../../../flow/retry-policies.ts'
import type { Semaphore } from '../../../flow/semaphore.ts'
import type { Counter } from '../../../ports/telemetry.ts'
import { sumOf } from '../core/format/manifest.ts'
import { COMPACTED, HOLES, columnsOf, epochsOf, holesOf } from '../core/format/metadata.ts'
import { nextOffsetsOf, repeatsOf } from '../core/format/metadata.ts'
import { TABLES, type TableName } from '../core/head.ts'
import { reaches, rollBack, type Rollback, type RollbackDeps } from '../core/rollback.ts'
import type { Refusal } from '../core/rows/convert.ts'
import { columnNotes, rebuildReasons } from '../core/rows/review.ts'
import type { Change, Place } from '../core/table.ts'
import type { KnownFile } from '../core/upkeep.ts'
import { TableWriter, engineUrl, unlessCorrupt, type Side, type Tables } from '../core/writer.ts'
import { Arrivals } from './arrival.ts'
import type { Progress } from './compaction.ts'
import { Comparison, SPOILT } from './comparison.ts'
import type { IcebergDeps } from './context.ts'
import { Converter } from './converter.ts'
import { requestRollback, type Departure } from './departure.ts'
import { abortedRows, lostRow } from './loss.ts'
import { Placement } from './placement.ts'
import { PASS_BYTES, TopicRecords, type Positions, type Read } from './records.ts'
import { Upkeep } from './upkeep.ts'

/** The pause before a stopped rebuild checks whether the cause is gone. */
const STOPPED_MS = 60_000
/** The pause before a mirror asks again whether its schemas have arrived. */
const ARRIVAL_MS = 1_000
/** The shortest interval of a busy topic. */
const EARLY_MS_MIN = 1_000
/** Shorter failures are normal while brokers start and leaders change, and are not logged. */
const QUIET_MS = 15_000

const startsOf = ({ bounds }: TopicRecords): number[] =>
  Array.from(bounds, (own) => own?.start ?? 0)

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
  /** Why the table needs a rebuild, and what its readers must know. */
  reasons: readonly string[] = []
  notes: readonly string[] = []
  /** How much of the log a rebuild has, or null. */
  progress: string | null = null
  readonly #deps: TaskDeps
  readonly #topicId: string
  readonly #stop = new AbortController()
  readonly #placement: Placement
  readonly #records: TopicRecords
  readonly #stagedRecords: TopicRecords
  readonly #converter: Converter
  readonly #arrivals: Arrivals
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
  /** The rebuild that has stopped at a row which it would lose, and the time of its next try. */
  #stopped: { readonly id: number; readonly untilMs: number } | null = null
  /** While a rebuild is compared, no file is deleted. */
  #comparison: Comparison | null = null
  /** By partition, the next offset from which `#warnOfSkip` has seen the table skip. */
  readonly #skips: number[] = []

  constructor(deps: TaskDeps, { id, name }: TopicImage) {
    const { signal } = this.#stop
    this.name = name
    this.#deps = deps
    this.#topicId = id
    this.#placement = new Placement(deps, id, signal)
    this.#records = new TopicRecords(deps, id, signal)
    this.#stagedRecords = new TopicRecords(deps, id, signal)
    this.#converter = new Converter(deps, name)
    this.#arrivals = new Arrivals(deps, id)
    this.#upkeep = new Upkeep(deps, signal)
    this.#currentMs = this.#passMs = this.#nowMs
  }

  get lagMs(): number {
    return this.#nowMs - this.#currentMs
  }

  get lagOffsets(): number {
    return this.#records.countFrom(this.#nextOffsets)
  }

  get storeName(): string | null {
    return this.#placement.marked
  }

  /** The current data files of both tables. */
  get files(): KnownFile[] {
    return TABLES.flatMap((name) => this.#writer?.tables[name].files ?? [])
  }

  /** The offsets that compaction may reach. It also waits for a rebuild that has not stopped. */
  get committed(): Progress[] {
    const writer = this.#writer
    const rollback = this.#deps.member.image().property(icebergRollback(this.#topicId))
    if (writer === null || writer.isBroken || rollback !== undefined) return []
    const sides = [writer.tables, (this.#stopped === null && writer.staged) || writer.tables]
    const [own = [], staged = []] = sides.map(({ topics }) => nextOffsetsOf(topics.metadata))
    return this.#records.compared(own.map((next, at) => Math.min(next, staged[at] ?? 0)))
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
        const staged = this.progress === null ? null : this.#stagedRecords.failure
        const partial =
          this.#upkeep.failure ?? this.#records.failure ?? staged ?? this.#arrivals.failure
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
        if (error instanceof OperatingError && error.kind === 'corrupt')
          this.progress = 'stopped, because it cannot compare a damaged table'
        this.error = `Cannot update the Iceberg table: ${asError(error).message}`
        if (this.#nowMs - goodMs > QUIET_MS) failures.report(this, error, this.#fields)
        waitMs = backoffMs(++failed, COMMIT_RETRY)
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
    const { marked, wanted, isMoving } = this.#placement
    const topic = member.image().topicById(this.#topicId)
    const values = topic && settings.topic(topic.configs).iceberg
    const id = values?.rebuildId ?? 0
    const isPending = topic !== undefined && pendingRebuild(member.image(), topic)
    const request = { id, mayLose: isPending && values?.lossyRebuildId === id }
    if (!topic || !values || marked === null || marked !== wanted || isMoving) {
      this.#writer = null
      this.#fillMs = 0
      await this.#placement.move(request, values?.snapshotRetentionMs ?? -Infinity)
      return 1
    }
    const startMs = this.#nowMs
    const isDue =
      this.#writer === null || this.#arrivals.isWaiting || startMs >= this.#dueMs(values)
    if (isDue) await this.#records.survey(topic)
    const writerDeps = this.#placement.writerDeps(marked)
    const writer = (this.#writer ??= await TableWriter.open(writerDeps, request))
    const { rewriteMs } = writerDeps.store.traits
    const rebuilds = isPending && (id > writer.rebuilt || writer.isBroken)
    if (writer.isBroken && !request.mayLose)
      throw new OperatingError('retry', 'Its rebuild was cancelled')
    await this.#rollBack(writer, writerDeps, rebuilds && request.mayLose)
    if (isDue) {
      this.#nextOffsets = writer.isBroken ? [] : nextOffsetsOf(writer.tables.topics.metadata)
      await this.#arrivals.update(this.#records, this.#nextOffsets)
    }
    if (writer.isBroken && this.#arrivals.isWaiting) return ARRIVAL_MS
    if (isDue && !writer.isBroken) {
      await this.#review(writer)
      await this.#append(writer, writerDeps, startMs)
    }
    // The next round does the rollback that this pass has requested.
    if (member.image().property(icebergRollback(this.#topicId)) !== undefined) return rewriteMs || 1
    if (rebuilds) await this.#rebuild(writer, writerDeps, topic, values)
    else await writer.unstage()
    if (writer.staged === null) this.progress = this.#stopped = this.#comparison = null
    let hasMore = false
    if (!writer.isBroken) {
      await this.#markCompacted(writer)
      await writer.hint()
      this.#examine(writer, writerDeps)
      if (isPending && writer.rebuilt >= id) await this.#acknowledge(id)
      const [starts, { maySweep }] = [startsOf(this.#records), this.#placement]
      if (this.#comparison === null)
        hasMore = await this.#upkeep.step(writer, writerDeps, { ...values, starts, maySweep })
    }
    await this.#placement.clean(values.snapshotRetentionMs)
    const stagedMs = (this.#stagedRecords.failure ?? this.#stopped) === null ? 0 : RETRY_MS.open
    const nextMs = this.#arrivals.isWaiting ? ARRIVAL_MS : this.#dueMs(values) - this.#nowMs
    const dueMs = writer.isBroken ? Infinity : nextMs
    const waitMs = Math.min(hasMore ? 0 : dueMs, writer.staged === null ? Infinity : stagedMs)
    return Math.max(waitMs, rewriteMs, 1)
  }

  /** Does one step of a rebuild. It ends once the staged tables have all that the others have. */
  async #rebuild(
    writer: TableWriter,
    place: Place,
    topic: TopicImage,
    { rebuildId: id, lossyRebuildId }: IcebergSettings,
  ): Promise<void> {
    const records = this.#stagedRecords
    const mayLose = lossyRebuildId === id
    if (!mayLose && this.#stopped?.id === id && this.#nowMs < this.#stopped.untilMs) return
    const hadStopped = this.#stopped?.id === id
    this.#stopped = null
    const { icebergJobs, telemetry } = this.#deps.ports
    const stop = (cause: string, remedy: string, forMs: number): void => {
      const reason = cause.replaceAll(/\p{Cc}/gu, '?')
      const command = `stratalog topic rebuild-iceberg ${this.name} --accept-loss`
      this.#stopped = { id, untilMs: this.#nowMs + forMs }
      this.progress = `stopped, because ${reason}; ${remedy}, or run: ${command}`
      const fields = { ...this.#fields, reason }
      if (!hadStopped) telemetry.log('warn', 'the rebuild of an Iceberg table has stopped', fields)
    }
    const keepsRows = async (refusals: readonly Refusal[]): Promise<boolean> => {
      const lost = await lostRow(refusals, writer.tables, place, icebergJobs)
      if (lost === undefined) return true
      const row = `offset ${lost.offset} of partition ${lost.partition}`
      const why = lost.reason.slice(0, 500)
      stop(`the row at ${row} would become a dead letter: the ${why}`, 'correct that', STOPPED_MS)
      return false
    }
    await writer.stage(id)
    await records.survey(topic)
    const isComplete = await this.#pass(writer, place, 'staged', mayLose ? undefined : keepsRows)
    if ((this.#stopped as object | null) !== null) return
    const tables = must(writer.staged, 'A rebuild has begun')
    const staged = nextOffsetsOf(tables.topics.metadata)
    const surveyed = records.failure === null ? records : this.#records
    const all = surveyed.countFrom([])
    this.progress = `${all - surveyed.countFrom(staged)} of ${all} offsets`
    const uuid = tables.topics.metadata['table-uuid']
    if (mayLose || this.#comparison?.uuid !== uuid) this.#comparison = null
    if (!this.#comparison && (await this.#upkeep.tidy(writer, place, 'staged', startsOf(records))))
      return
    // A read can pass the surveyed end.
    const isBehind = nextOffsetsOf(writer.tables.topics.metadata).some(
      (next, at) => next > Math.max(staged[at] ?? 0, records.bounds[at]?.start ?? 0),
    )
    if (!isComplete || records.failure !== null || isBehind) return
    if (!mayLose) {
      const comparison = (this.#comparison ??= new Comparison(uuid, place, icebergJobs))
      const step = () => comparison.step(writer.tables, tables, startsOf(records))
      const loss = await this.#deps.jobs.with(1, step, this.#stop.signal)
      this.progress = 'comparing the tables'
      if (loss === undefined) return
      this.#comparison = null
      if (loss === SPOILT) return writer.unstage()
      if (loss !== null) {
        stop(loss, 'unset iceberg.rebuild.id', Infinity)
        return
      }
    }
    await writer.promote()
    this.#upkeep.reset()
    this.#deps.ports.telemetry.log('info', 'an Iceberg table is rebuilt', this.#fields)
  }

  /** Tells the cluster that a rebuild has ended. */
  async #acknowledge(id: number): Promise<void> {
    const { member, log } = this.#deps
    const name = icebergRebuilt(this.#topicId)
    await member.controller.setProperty(name, member.image().property(name) ?? null, String(id))
    await log.fresh.catchUp()
  }

  /** Stores what the registry shows about the table's rows, so that queries see it too. */
  async #review(writer: TableWriter): Promise<void> {
    const before = columnsOf(writer.tables.topics.metadata)
    const columns = await this.#converter.review(before).catch((error: unknown) => {
      if (error instanceof OperatingError && error.kind === 'retry') return before
      throw error
    })
    if (columns !== before)
      await writer.commit({ topics: { operation: 'append', added: [], columns } })
  }

  get #isCompacting(): boolean {
    const configs = this.#deps.member.image().topicById(this.#topicId)?.configs
    return configs !== undefined && this.#deps.settings.topic(configs).isCompacting
  }

  /** A rollback cannot tell this from the settings, which may have changed by then. */
  async #markCompacted(writer: TableWriter): Promise<void> {
    const { metadata, files } = writer.tables.topics
    const isEmpty = files.length + writer.tables.dead_letters.files.length === 0
    if (!this.#isCompacting || isEmpty || COMPACTED in metadata.properties) return
    const properties = { [COMPACTED]: 'true' }
    await writer.commit({ topics: { operation: 'append', added: [], properties } })
  }

  #examine(writer: TableWriter, { store }: Place): void {
    const { metadata } = writer.tables.topics
    const reasons = rebuildReasons(columnsOf(metadata))
    if (!metadata.location.startsWith(`${engineUrl(store)}/`)) {
      reasons.push('its URLs name another host than the store')
    }
    if (reasons.length > this.reasons.length) {
      const command = `stratalog topic rebuild-iceberg ${this.name}`
      const fields = { ...this.#fields, reason: reasons.join('; '), command }
      this.#deps.ports.telemetry.log('warn', 'an Iceberg table needs a rebuild', fields)
    }
    this.reasons = reasons
    const letters = sumOf(writer.tables.dead_letters.files, ({ rows }) => rows)
    const lacks = `it lacks ${letters} record${letters === 1 ? '' : 's'} that could not be decoded`
    this.notes = columnNotes(columnsOf(metadata)).concat(
      letters === 0 ? [] : `${lacks}, see dead_letters.${this.name}`,
    )
    const [holes, starts] = [holesOf(metadata), startsOf(this.#records)]
    const places = holes.flatMap((end, at) =>
      end > (starts[at] ?? 0) ? `offset ${end} of partition ${at}` : [],
    )
    if (places.length === 0) return
    const some = places.slice(0, 3).join(', ') + (places.length > 3 ? ' and others' : '')
    this.notes = [...this.notes, `it lacks records that compaction had removed below ${some}`]
  }

  /** Does the rollback that the metadata asks for. Repeating it loses no row of the log. */
  async #rollBack(writer: TableWriter, place: Place, mayLose: boolean): Promise<void> {
    const { member, log, jobs, ports } = this.#deps
    const name = icebergRollback(this.#topicId)
    const text = member.image().property(name)
    if (text === undefined) return
    const deps: RollbackDeps = {
      ...place,
      isCompacted: this.#isCompacting,
      rewrite: (job, views) => ports.icebergJobs.run(job, views),
    }
    const work = (): Promise<number> => rollBack(writer, deps, JSON.parse(text) as Rollback)
    const rolling = writer.isBroken ? null : jobs.with(1, work, this.#stop.signal)
    const rowsAside = await (mayLose ? rolling?.catch(unlessCorrupt) : rolling)
    const fields = { ...this.#fields, rowsAside: rowsAside ?? 0 }
    if (typeof rowsAside !== 'number') await writer.abandon()
    else ports.telemetry.log('info', 'an Iceberg table agrees with its log again', fields)
    await member.controller.setProperty(name, text, null)
    await log.fresh.catchUp()
  }

  /** A busy topic commits early, so that the last record of an interval does not wait for long. */
  #dueMs({ commitMs }: IcebergSettings): number {
    const retryMs = this.#records.failure === null ? Infinity : RETRY_MS.open
    return this.#passMs + Math.min(commitMs, this.#fillMs, retryMs)
  }

  /** Commits one pass over the surveyed records, and returns whether it has reached their end. */
  async #pass(
    writer: TableWriter,
    place: Place,
    side: Side,
    accepts?: (refusals: readonly Refusal[]) => Promise<boolean>,
  ): Promise<boolean> {
    const { jobs, rows } = this.#deps
    const records = side === 'tables' ? this.#records : this.#stagedRecords
    const tables = must(writer[side], 'A rebuild has begun')
    const { metadata } = tables.topics
    const stored = { nextOffsets: nextOffsetsOf(metadata), epochs: epochsOf(metadata) }
    const positions = await records.positions(stored)
    const { nextOffsets, epochs } = positions
    if (side === 'tables') this.#warnOfSkip(stored, positions)
    const movesBack = stored.nextOffsets.some((next, at) => next > (nextOffsets[at] as number))
    if (movesBack && (await this.#departs(tables, stored.nextOffsets, nextOffsets))) return false
    const arrived = this.#arrivals.limits(nextOffsetsOf(writer.tables.topics.metadata))
    const again = repeatsOf(metadata).map((end, at) =>
      Math.min(end, arrived ? (arrived[at] ?? 0) : end),
    )
    const repeats = records.hasBelow(positions, again)
    const operation = repeats ? 'overwrite' : 'append'
    const pass = async (): Promise<boolean> => {
      const limits = repeats ? again : arrived
      const { reads, isComplete } = await records.read(positions, limits)
      if (reads.length === 0 && !movesBack) return isComplete
      if (await this.#aborts(tables, place, reads)) return false
      const converted = await this.#converter.convert(reads, columnsOf(metadata), Boolean(accepts))
      if ((await accepts?.(converted.refusals)) === false) return false
      const { files, deadLetters, columns, stop } = converted
      // Only a read passes deleted offsets, because `tier adopt` can bring records back there.
      for (const [at, next] of nextOffsets.entries())
        nextOffsets[at] = Math.min(next, stored.nextOffsets[at] ?? 0)
      const known = holesOf(metadata)
      const holes = nextOffsets.map((_, at) => known[at] ?? 0)
      for (const [at, { partition, to, epoch, holeEnd }] of reads.entries()) {
        if (holeEnd > 0) holes[partition] = holeEnd
        epochs[partition] = epoch
        nextOffsets[partition] = at === stop?.slice ? stop.offset : to
        if (at === stop?.slice) break
      }
      const properties = holes.some(Boolean) ? { [HOLES]: JSON.stringify(holes) } : {}
      const topics: Change = { operation, added: files, columns, nextOffsets, epochs, properties }
      const refused: Change = { operation, added: deadLetters, nextOffsets }
      await writer.commit(
        { topics, ...(deadLetters.length > 0 && { dead_letters: refused }) },
        side,
      )
      if (side === 'tables') {
        this.#nextOffsets = nextOffsets
        this.#readBytes += sumOf(reads, ({ batches }) => batches.length)
        rows.topics.value += sumOf(files, (file) => file.rows)
        rows.dead_letters.value += sumOf(deadLetters, (file) => file.rows)
      }
      return isComplete && stop === null && !repeats
    }
    return jobs.with(1, pass, this.#stop.signal)
  }

  /** Without an epoch, the table has read nothing of a partition and starts where the log does. */
  #warnOfSkip({ nextOffsets, epochs }: Positions, positions: Positions): void {
    const skipped = nextOffsets.flatMap((from, partition) => {
      const to = positions.nextOffsets[partition] ?? 0
      if (to <= from || (epochs[partition] ?? -1) < 0 || this.#skips[partition] === from) return []
      this.#skips[partition] = from
      return { partition, from, to }
    })
    if (skipped.length === 0) return
    const { telemetry } = this.#deps.ports
    const fields = { ...this.#fields, ...skipped[0], partitions: skipped.length }
    telemetry.log('warn', 'records were deleted before they reached an Iceberg table', fields)
  }

  /** Requests a rollback if the tables have rows at the offsets that the log has lost. */
  async #departs(tables: Tables, tableEnds: number[], positions: number[]): Promise<boolean> {
    const ends = positions.map((next, at) =>
      next < (tableEnds[at] ?? 0) ? next : Number.MAX_SAFE_INTEGER,
    )
    if (!TABLES.some((name) => tables[name].files.some((file) => reaches(file, ends)))) return false
    await this.#goBack(tableEnds, { ends, stables: ends })
    return true
  }

  /** Requests a rollback if the tables have rows of a transaction that `reads` show as aborted. */
  async #aborts(tables: Tables, place: Place, reads: readonly Read[]): Promise<boolean> {
    const aborted = await abortedRows(reads, tables, place, this.#deps.ports.icebergJobs)
    if (aborted.length === 0) return false
    const tableEnds = nextOffsetsOf(tables.topics.metadata)
    const ends = tableEnds.map(() => Number.MAX_SAFE_INTEGER)
    const stables = [...ends]
    for (const { partition, offset } of aborted)
      stables[partition] = Math.min(offset, stables[partition] ?? offset)
    await this.#goBack(tableEnds, { ends, stables })
    return true
  }

  async #goBack(tableEnds: readonly number[], departure: Departure): Promise<void> {
    const { log, ports } = this.#deps
    await requestRollback(this.#deps, this.#topicId, departure)
    for (const [partition, firstLost] of departure.stables.entries()) {
      const tableEnd = tableEnds[partition] ?? 0
      const fields = { ...this.#fields, partition, tableEnd, firstLost }
      if (firstLost < tableEnd)
        ports.telemetry.log('warn', 'an Iceberg table has records that the log has lost', fields)
    }
    await log.fresh.catchUp()
  }

  /** Adds records that the survey at `surveyMs` has seen. */
  async #append(writer: TableWriter, place: Place, surveyMs: number): Promise<void> {
    if (!(await this.#pass(writer, place, 'tables')) || this.#arrivals.isWaiting) return
    const startMs = this.#arrivals.take() ?? surveyMs
    if (this.#records.failure === null) this.#currentMs = startMs
    const fillMs = ((startMs - this.#passMs) * PASS_BYTES) / 2 / (this.#readBytes + 1)
    this.#fillMs = this.#readBytes === 0 ? Infinity : Math.max(fillMs, EARLY_MS_MIN)
    this.#passMs = startMs
    this.#readBytes = 0
  }
}
