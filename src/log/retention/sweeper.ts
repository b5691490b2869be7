// Applies retention to all partitions of a broker in bounded slices, and expires idle producers.
// plan.ts selects the segments, using the time from trusted-time.ts. The partition performs the
// deletion and notifies its waiters.
import { must } from '../../base/assert.ts'
import type { Offset } from '../../base/units.ts'
import { Loop } from '../../flow/loop.ts'
import { atOnce, forEachInSteps, inSlices, type Steps } from '../../base/slices.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { isTransient } from '../store/free-space.ts'
import { planRetention } from './plan.ts'
import type { RetentionPlan, RetentionReason } from './plan.ts'
import type { TimeSample } from './trusted-time.ts'
import { FUTURE_MAX_MS, NO_TIMES, TrustedTime, isFuture, type RecordTimes } from './trusted-time.ts'

/** A partition as seen by the retention sweeper. */
export interface SweptPartition {
  readonly log: PartitionLog
  /** Returns the high watermark. Only offsets below it may be deleted. */
  limit(): Offset
  /** Null if the partition is not tiered. */
  readonly archive: SweptArchive | null
  /** Whether the broker sets the record timestamps (LogAppendTime). The default is false. */
  readonly isStampedHere?: boolean
  /** A follower deletes segments when its leader does, so the sweeper only expires producers. */
  readonly isFollower?: boolean
  /** Durably advances the log start to `to`, deletes the data below it and notifies waiters. */
  advance(to: Offset): Promise<unknown>
}

/** A partition's archive as seen by the retention sweeper. */
export interface SweptArchive {
  /** Exclusive end of the offsets confirmed as archived, or null if unknown. */
  readonly archivedEnd: Offset | null
  /** Returns the log start that total retention implies, or the current one if that is unknown. */
  expiredTo(nowMs: number): Promise<Offset>
}

/** Dependencies of a RetentionSweeper. */
export interface SweeperDeps {
  readonly clock: Clock
  readonly telemetry: Telemetry
  /** Returns the broker's partitions. The iteration may pause. */
  partitions(): Iterable<SweptPartition>
  /** Supervises a slice. See `LogStore.background`. */
  background(name: string, work: Promise<void>): void
  /** The times that the last process had reached. */
  readonly resumed?: RecordTimes
  /** Whether a partition was still missing at `start`. */
  readonly isPartial?: boolean
}

/** Limits per slice on partitions visited and segments deleted. */
const PARTITIONS_PER_SLICE = 256
const SEGMENTS_PER_SLICE = 32

/** Pause between two slices, mainly to limit disk load. */
const PAUSE_MS = 20

/** Interval between a partition's warnings of evicted producers. */
const REPORT_MS = 86_400_000

const REASONS: readonly RetentionReason[] = ['start', 'size', 'time']
const EVENTS = {
  logStart: 'segments deleted by retention',
  localStart: 'archived segments removed from disk',
}

/** Periodically deletes the expired segments of all partitions. */
export class RetentionSweeper {
  readonly #deps: SweeperDeps
  readonly #loop: Loop
  readonly #time = new TrustedTime()
  #round: readonly SweptPartition[] = []
  #next = 0
  /** The round's first transient failure. The round goes on, because it may free space. */
  #delayed: Error | null = null
  readonly #reportedMs = new WeakMap<PartitionLog, number>()
  readonly #deletedSegments: Readonly<Record<RetentionReason, Counter>>
  readonly #deletedBytes: Readonly<Record<RetentionReason, Counter>>
  readonly #expiredProducers: Counter
  readonly #roundsDone: Counter

  /**
   * Starts no work. Call `start` after the existing logs are open, because the first clock sample
   * is checked against their newest record.
   */
  constructor(deps: SweeperDeps, options: { readonly checkMs: number }) {
    this.#deps = deps
    const { telemetry } = deps
    const pauseMs = options.checkMs
    this.#loop = new Loop(deps, { name: 'retention', pauseMs, round: () => this.#slice() })
    const byReason = (name: string, help: string): Record<RetentionReason, Counter> => {
      const counter = (reason: RetentionReason): Counter =>
        telemetry.counter(name, help, { reason })
      return { start: counter('start'), size: counter('size'), time: counter('time') }
    }
    this.#deletedSegments = byReason(
      'stratalog_retention_segments_deleted_total',
      'Segments deleted by retention, by reason: time, size or start.',
    )
    this.#deletedBytes = byReason(
      'stratalog_retention_bytes_deleted_total',
      'Bytes of batches deleted by retention, by reason.',
    )
    this.#expiredProducers = telemetry.counter(
      'stratalog_producers_expired_total',
      'Idle producers whose state expired.',
    )
    this.#roundsDone = telemetry.counter(
      'stratalog_retention_rounds_total',
      'Completed retention rounds over all partitions.',
    )
    telemetry.gauge(
      'stratalog_retention_clock_lag_seconds',
      'How far the wall clock is ahead of the time that retention uses.',
      () => this.#time.lagMs / 1000,
    )
  }

  /** Samples the clock and schedules the first round to start in `checkMs`. */
  start(): void {
    this.#time.observe(atOnce(sampleTime(this.#deps.partitions(), this.#deps)))
    this.#loop.start()
  }

  /** Stops sweeping and waits for deletions in flight. */
  close(): Promise<void> {
    return this.#loop.close()
  }

  /** The times for the next process, or null if its records are less than `gainMs` behind. */
  reached(gainMs: number): RecordTimes | null {
    const { clock } = this.#deps
    const own = atOnce(sampleTime(this.#deps.partitions(), { clock }))
    const reached = this.#time.advancedTo(own.monotonicMs)
    // The clock was ahead. A later wrong clock would confirm these times, so they are erased.
    if (isFuture(reached, own.wallMs)) return NO_TIMES
    const name = own.newestMs >= 0 ? 'newestMs' : 'stampedMs'
    const ownMs = own[name] ?? -1
    return ownMs >= 0 && reached[name] - ownMs >= gainMs ? reached : null
  }

  *#beginRound(): Steps<void> {
    const round: SweptPartition[] = []
    yield* forEachInSteps(this.#deps.partitions(), (partition) => round.push(partition))
    this.#time.observe(yield* sampleTime(round, this.#deps))
    this.#round = round
    this.#next = 0
    this.#delayed = null
  }

  /** Resolves to a short pause until the round is complete. */
  async #slice(): Promise<number | void> {
    if (this.#round.length === 0) await inSlices(this.#deps.clock, this.#beginRound(), 'retention')
    let budget = SEGMENTS_PER_SLICE
    const until = Math.min(this.#next + PARTITIONS_PER_SLICE, this.#round.length)
    while (this.#next < until) {
      const partition = must(this.#round[this.#next], 'A partition of the round')
      try {
        if (!partition.log.closed) budget -= await this.#sweep(partition, budget)
      } catch (error) {
        if (!isTransient(error)) throw error
        this.#delayed ??= error
      }
      // The partition may have more expired segments, so the next slice revisits it.
      if (budget === 0) return PAUSE_MS
      this.#next++
    }
    if (this.#next < this.#round.length) return PAUSE_MS
    this.#round = []
    if (this.#delayed !== null) throw this.#delayed
    this.#roundsDone.value++
  }

  /** Deletes at most `countMax` segments and returns their number. */
  async #sweep(partition: SweptPartition, countMax: number): Promise<number> {
    const { log } = partition
    this.#expiredProducers.value += log.state.producers.expire(
      this.#time.nowFor(log.settings.producerExpirationMs),
    )
    if (partition.isFollower === true) return 0
    this.#reportEvictions(log)
    if (partition.archive !== null)
      return this.#sweepArchived(partition, partition.archive, countMax)
    const plan = planRetention(log.segments, log.settings, {
      nowMs: this.#time.nowFor(log.settings.retentionMs),
      logStart: log.logStart,
      limit: partition.limit(),
      countMax,
    })
    if (plan.count === 0) return 0
    if (plan.roll) log.roll()
    // Segments below the current log start are leftovers of an interrupted deletion.
    await this.#delete(log, plan, 'logStart', (to) =>
      to > log.logStart ? partition.advance(to) : log.dropSegmentsBelow(to),
    )
    return plan.count
  }

  /** The retry of an evicted producer looks new, and only its sender could know better. */
  #reportEvictions(log: PartitionLog): void {
    const { producers } = log.state
    const afterMs = producers.evictedAfterMs
    if (afterMs === null) return
    producers.evictedAfterMs = null
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - (this.#reportedMs.get(log) ?? -Infinity) < REPORT_MS) return
    this.#reportedMs.set(log, nowMs)
    const { topicId, index: partition } = log.identity
    const fields = { topicId, partition, afterMs: Math.max(0, Math.round(afterMs)) }
    this.#deps.telemetry.log('warn', 'a partition forgets producers early', fields)
  }

  /**
   * Sweeps a tiered partition. Total retention applies to archive and disk together and advances
   * the log start. Local retention deletes only segments that are confirmed as archived.
   */
  async #sweepArchived(
    partition: SweptPartition,
    archive: SweptArchive,
    countMax: number,
  ): Promise<number> {
    const { log } = partition
    const nowMs = this.#time.nowFor(log.settings.retentionMs)
    // The archive expires only sealed segments, and the next upload may be due much later.
    const context = { nowMs, logStart: log.logStart, limit: partition.limit(), countMax: 1 }
    if (planRetention([log.active], { ...log.settings, retentionBytes: -1 }, context).roll)
      log.roll()
    const expired = log.settings.isPreserved ? log.logStart : await archive.expiredTo(nowMs)
    // Unarchived local records can be expired but still uncommitted.
    const limit = partition.limit()
    const start = expired < limit ? expired : limit
    if (start > log.logStart) await unlessClosed(log, partition.advance(start))
    const { archivedEnd } = archive
    const local = log.settings.archive
    // Keep the newest sealed segment. Crash recovery reads producers and epochs from it.
    // Without them, the broker would accept the retry of an archived batch as new.
    const newest = log.newestSealedBelow(limit)
    if (archivedEnd === null || local === null || newest === undefined) return 0
    const { localRetentionBytes: retentionBytes, localRetentionMs: retentionMs } = local
    const settings = { deletes: true, retentionBytes, retentionMs }
    // The archive may come from a replica that had purged less. Reads must not switch from its
    // values to a local segment that lacks their tombstones, so that range leaves all at once.
    const purgedTo = log.purgeOffset.value
    const plan = planRetention(log.segments, settings, {
      nowMs: this.#time.nowFor(retentionMs),
      logStart: log.localStart,
      limit: archivedEnd < newest.base ? archivedEnd : newest.base,
      countMax: log.localStart < purgedTo ? Infinity : countMax,
    })
    if (plan.count === 0 || plan.dropBelow < purgedTo) return 0
    await this.#delete(log, plan, 'localStart', (to) => log.dropArchivedBelow(to))
    return Math.min(plan.count, countMax)
  }

  /** Carries out a plan, and then reports it. `start` names the start offset that advances. */
  async #delete(
    log: PartitionLog,
    plan: RetentionPlan,
    start: keyof typeof EVENTS,
    dropBelow: (to: Offset) => Promise<unknown>,
  ): Promise<void> {
    const sizes = log.segments.slice(0, plan.count).map((segment) => segment.dataLength)
    await unlessClosed(log, dropBelow(plan.dropBelow))
    let at = 0
    let bytes = 0
    for (const reason of REASONS) {
      const count = plan.reasons[reason]
      let reasonBytes = 0
      for (const end = at + count; at < end; at++) reasonBytes += sizes[at] ?? 0
      this.#deletedSegments[reason].value += count
      this.#deletedBytes[reason].value += reasonBytes
      bytes += reasonBytes
    }
    this.#deps.telemetry.log('info', EVENTS[start], {
      topicId: log.identity.topicId,
      partition: log.identity.index,
      [start]: plan.dropBelow,
      segments: plan.count,
      bytes,
      reasons: plan.reasons,
    })
  }
}

/** Ignores the error if the topic was deleted concurrently. */
const unlessClosed = (log: PartitionLog, work: Promise<unknown>): Promise<unknown> =>
  work.catch((error: unknown) => {
    if (!log.closed) throw error
  })

/** Samples the clocks and the newest record timestamps for TrustedTime. */
export function* sampleTime(
  partitions: Iterable<Pick<SweptPartition, 'log' | 'isStampedHere'>>,
  deps: Pick<SweeperDeps, 'clock' | 'resumed' | 'isPartial'>,
): Steps<TimeSample> {
  const { clock, resumed = NO_TIMES, isPartial = false } = deps
  const [wallMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()]
  let newestMs = -1
  let stampedMs = -1
  yield* forEachInSteps(partitions, ({ log, isStampedHere }) => {
    const newest = newestTimestamp(log)
    // A far-future timestamp shows only that the producer's clock is wrong.
    if (newest > wallMs + FUTURE_MAX_MS) return
    if (isStampedHere === true) stampedMs = Math.max(stampedMs, newest)
    else newestMs = Math.max(newestMs, newest)
  })
  // A saved time stands for records that have aged, so it does not count without any.
  const aged = (ownMs: number, savedMs: number): number =>
    ownMs >= 0 && savedMs <= wallMs + FUTURE_MAX_MS ? Math.max(ownMs, savedMs) : ownMs
  newestMs = aged(newestMs, resumed.newestMs)
  stampedMs = aged(stampedMs, resumed.stampedMs)
  return { wallMs, monotonicMs, newestMs, stampedMs, isPartial }
}

/** Returns a log's newest timestamp. Checks two segments because the active one may be empty. */
function newestTimestamp(log: PartitionLog): number {
  const { segments } = log
  return Math.max(segments.at(-1)?.maxTimestamp ?? -1, segments.at(-2)?.maxTimestamp ?? -1)
}
