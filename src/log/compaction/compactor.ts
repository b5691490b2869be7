// Schedules compaction for all partitions of a broker, dirtiest first, in short slices between
// client requests. plan.ts decides which partitions are due, cleaner.ts compacts one partition, and
// filter.ts selects the records to keep.
//
// A partition that cannot be compacted is logged and skipped. It is retried after a transient error
// such as a full disk. A partition with a damaged segment is skipped until it is repaired.
//
//   idle ──▶ plan all partitions ──▶ (compact one)* ──▶ idle
import { must } from '../../base/assert.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { atOnce, forEachInSteps, inSlices, type Steps } from '../../base/slices.ts'
import { KiB, offset } from '../../base/units.ts'
import type { Offset } from '../../base/units.ts'
import { Loop } from '../../flow/loop.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { CompactionSettings } from '../store/log-host.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { sampleTime } from '../retention/sweeper.ts'
import { TrustedTime, type RecordTimes } from '../retention/trusted-time.ts'
import type { CleanerTools } from './cleaner.ts'
import { Cleaner, viewOf } from './cleaner.ts'
import { CompactionJob } from './job.ts'
import { CompactionMetrics } from './metrics.ts'
import type { CompactionPlan } from './plan.ts'
import { mustRoll, planCompaction } from './plan.ts'

/** A partition that may be compacted. */
export interface CompactedPartition {
  readonly log: PartitionLog
  /** Returns the high watermark. Compaction stops there, or at an unstable transaction. */
  limit(): Offset
  /** Compaction also stops here, so that uploads go first. Default: no limit. */
  uploadLimit?(): number
  /** Exclusive end of the tombstones that may be purged. It must not take long. Default: all. */
  purgeLimit?(): Promise<number>
  /** Whether the broker sets the record timestamps (LogAppendTime). The default is false. */
  readonly isStampedHere?: boolean
}

/** Dependencies of a Compactor. */
export interface CompactorDeps {
  readonly clock: Clock
  readonly telemetry: Telemetry
  readonly tools: CleanerTools
  /** Returns the broker's partitions. Called once per round. */
  partitions(): Iterable<CompactedPartition>
  /** Whether the disk is too full for a new file. */
  isFull(): boolean
  /** Supervises a slice. See `LogStore.background`. */
  background(name: string, work: Promise<void>): void
  /** The times that the last process had reached. */
  readonly resumed?: RecordTimes
  /** Whether a partition was still missing at `start`. */
  readonly isPartial?: boolean
}

/** Resource limits of a Compactor. They are reread on each use. */
export interface CompactorOptions {
  /** Interval between two rounds, in ms. */
  readonly backoffMs: number
  /** Maximum size of the offset map in bytes. */
  readonly mapBytesMax: number
  /** Maximum load factor of the offset map. */
  readonly mapLoadFactor: number
  /** Limit on the combined read and write throughput. */
  readonly bytesPerSecondMax: number
}

/** Limits per slice on partitions planned and, approximately, on bytes of I/O. */
const PARTITIONS_PER_SLICE = 256
const BYTES_PER_SLICE = 256 * KiB

/** Minimum pause between two slices. */
const PAUSE_MS = 5

interface Candidate {
  readonly partition: CompactedPartition
  readonly plan: CompactionPlan
}

/** Periodically compacts the partitions that are due. */
export class Compactor {
  readonly #deps: CompactorDeps
  readonly #options: CompactorOptions
  readonly #loop: Loop
  readonly #time = new TrustedTime()
  readonly #metrics: CompactionMetrics
  #round: readonly CompactedPartition[] | null = null
  #next = 0
  #candidates: Candidate[] = []
  #job: CompactionJob | null = null
  #dirtyRatioMax = 0
  /** Maps each failed partition to the monotonic time of its next attempt, in ms. */
  readonly #uncleanable = new Map<PartitionLog, number>()

  constructor(deps: CompactorDeps, options: CompactorOptions) {
    this.#deps = deps
    this.#options = options
    this.#metrics = new CompactionMetrics(deps.telemetry, deps.clock, {
      uncleanable: () => this.#uncleanable.size,
    })
    const pauseMs = (): number => Math.max(1, options.backoffMs)
    this.#loop = new Loop(deps, { name: 'compaction', pauseMs, round: () => this.#slice() })
  }

  /** Samples the clock and schedules the first round to start in `backoffMs`. */
  start(): void {
    this.#time.observe(atOnce(sampleTime(this.#deps.partitions(), this.#deps)))
    this.#loop.start()
  }

  /** Stops compacting. Aborts the running job and waits for its cleanup. */
  async close(): Promise<void> {
    await this.#loop.close()
    await this.#job?.abort()
    this.#job = null
  }

  /** Runs one slice. Resolves to the pause before the next in ms, unless the round has ended. */
  async #slice(): Promise<number | void> {
    if (this.#job !== null) return this.#clean(this.#job)
    if (this.#round === null) await inSlices(this.#deps.clock, this.#beginRound(), 'compaction')
    if (this.#planSlice()) return PAUSE_MS
    const next = this.#deps.isFull() ? undefined : this.#candidates.shift()
    if (next === undefined) {
      this.#endRound()
      return
    }
    this.#job = this.#jobFor(next.partition)
    return this.#job === null ? 0 : this.#clean(this.#job)
  }

  *#beginRound(): Steps<void> {
    const round: CompactedPartition[] = []
    yield* forEachInSteps(this.#deps.partitions(), (partition) => {
      if (partition.log.settings.compaction !== null) round.push(partition)
    })
    this.#time.observe(yield* sampleTime(this.#deps.partitions(), this.#deps))
    this.#round = round
    this.#next = 0
    this.#dirtyRatioMax = 0
    this.#candidates = []
    const nowMs = this.#deps.clock.monotonicMs()
    for (const [log, untilMs] of this.#uncleanable) {
      if (log.closed || (untilMs <= nowMs && !isDamaged(log))) this.#uncleanable.delete(log)
    }
  }

  #endRound(): void {
    this.#metrics.roundEnded(this.#dirtyRatioMax)
    this.#round = null
    this.#candidates = []
  }

  /** Plans the next slice of partitions. Returns true if more remain. */
  #planSlice(): boolean {
    const round = this.#round ?? []
    if (this.#next >= round.length) return false
    const until = Math.min(this.#next + PARTITIONS_PER_SLICE, round.length)
    for (; this.#next < until; this.#next++) {
      const partition = round[this.#next]
      const plan = partition === undefined ? null : this.#planFor(partition)
      if (partition === undefined || plan === null) continue
      this.#dirtyRatioMax = Math.max(this.#dirtyRatioMax, plan.dirtyRatio)
      if (plan.due) this.#candidates.push({ partition, plan })
    }
    if (this.#next < round.length) return true
    this.#candidates.sort(byUrgency)
    return false
  }

  /** Returns null if the partition is not compacted, or is preserved, closed or in backoff. */
  #planFor(partition: CompactedPartition): CompactionPlan | null {
    const { log } = partition
    const settings = log.settings.compaction
    if (settings === null || log.closed || this.#uncleanable.has(log)) return null
    if (log.settings.isPreserved || log.isTruncating || isDamaged(log)) return null
    const { active } = log
    const nowMs = this.#nowFor(settings)
    if (!this.#deps.isFull() && mustRoll(active.firstAppendMs, settings, nowMs)) log.roll()
    const stable = log.state.lastStable(partition.limit())
    const context = { nowMs, limit: offset(Math.min(stable, partition.uploadLimit?.() ?? stable)) }
    return planCompaction(log.segments.map(viewOf), settings, context)
  }

  /** Returns a trusted time that is safe for both the minimum lag and tombstone retention. */
  #nowFor({ deleteRetentionMs, lagMinMs }: CompactionSettings): number {
    return this.#time.nowFor(Math.max(deleteRetentionMs, lagMinMs))
  }

  /** Replans the partition and creates its job. Returns null if it is no longer due. */
  #jobFor(partition: CompactedPartition): CompactionJob | null {
    const { log } = partition
    const plan = this.#planFor(partition)
    if (plan === null || !plan.due || log.compacting !== null) return null
    const { mapBytesMax, mapLoadFactor } = this.#options
    const wallMs = this.#deps.clock.wallMs()
    const settings = must(log.settings.compaction, 'A log that has a plan is compacted')
    const purgeLimit = async (): Promise<number> => (await partition.purgeLimit?.()) ?? Infinity
    const nowMs = this.#nowFor(settings)
    const options = { mapBytesMax, mapLoadFactor, nowMs, wallMs, purgeLimit }
    return new CompactionJob(log, new Cleaner(log, plan, this.#deps.tools, options))
  }

  /** Runs one slice of `job`. Returns the pause before the next in ms. */
  async #clean(job: CompactionJob): Promise<number> {
    const from = job.bytesMoved
    try {
      while (job.bytesMoved - from < BYTES_PER_SLICE) {
        if (this.#deps.isFull()) {
          throw new OperatingError('full', 'Cannot compact: the disk is too full')
        }
        if (job.log.settings.isPreserved) await job.abort()
        if (await job.step()) continue
        this.#finished(job)
        break
      }
    } catch (error) {
      await job.abort()
      this.#failed(job, error)
    }
    const bytes = job.bytesMoved - from
    this.#metrics.recordProgress(job)
    return Math.max(PAUSE_MS, (bytes / this.#options.bytesPerSecondMax) * 1000)
  }

  #finished(job: CompactionJob): void {
    this.#job = null
    if (!job.aborted) this.#metrics.compacted(job)
  }

  /** Ends the job after an operating or format error. Rethrows other errors, which are bugs. */
  #failed(job: CompactionJob, error: unknown): void {
    this.#job = null
    const { log } = job
    const isExpected = error instanceof OperatingError || error instanceof FormatError
    if (!isExpected) throw error
    const kind = error instanceof OperatingError ? error.kind : 'corrupt'
    // The topic was deleted, or retention deleted a source segment.
    if (log.closed || kind === 'closed') return
    const nowMs = this.#deps.clock.monotonicMs()
    const untilMs = kind === 'full' || kind === 'retry' ? nowMs + RETRY_MS.upkeep : Infinity
    this.#uncleanable.set(log, isDamaged(log) ? nowMs : untilMs)
    this.#metrics.failed(job, error)
  }
}

const isDamaged = ({ host, identity }: PartitionLog): boolean => host.damage.has(identity)

/** Orders overdue partitions first, then by descending dirty ratio. */
const byUrgency = (a: Candidate, b: Candidate): number =>
  Number(b.plan.overdue) - Number(a.plan.overdue) || b.plan.dirtyRatio - a.plan.dirtyRatio
