// One partition of a mirror, on its leader. It appends the source's batches at their own offsets,
// and changes only their leader epoch, which lies outside of the checksum.
//
//   unprepared ──prepare──▶ probing ──the last batch agrees──▶ copying ──doubt──▶ unprepared
//
// The log is the only state, so any leader can go on. After each interruption it fetches its last
// batch again. A source that has lost records, or has others in their place, fails that probe.
import { assert } from '../../../../base/assert.ts'
import { leaderEpoch, offset } from '../../../../base/units.ts'
import type { Role } from '../../../../cluster/links/state.ts'
import { isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import { BATCH_BYTES_MAX, batchFaultName, checkBatch } from '../../../../log/segment/batch-check.ts'
import * as header from '../../../../record/header.ts'
import { isPlaceholder } from '../../../../record/placeholder.ts'
import type { Partition } from '../../../../replication/partition.ts'
import type { PartitionData } from '../../../../wire/messages/01-fetch.ts'
import { agrees, batchesOf, hasHoles } from '../../core/batches.ts'
import { keptSince } from '../../core/followed.ts'
import { problemOf, type ProblemKind } from '../../core/problems.ts'
import type { Problem } from '../../ports/links.ts'
import type { LinkDeps } from '../context.ts'
import { later } from '../tasks.ts'
import { abortOpen, append, committed, fillTo, read } from './log.ts'

/** Larger offsets would take too many empty batches to reach. */
const ANYWHERE = { nextOffset: offset(0), epoch: leaderEpoch(-1), gaps: true, offsetLimit: 2 ** 46 }
/** A new or deposed leader of the source may report a low end for this long. */
const SHORT_MS = 5000
/** These problems are stored, because their evidence may expire. The others are tried again. */
const LASTING: readonly string[] = ['diverged', 'behind', 'purged']

/**
 * Whether a topic's reader deletes the records that it has processed, as Kafka Streams does after a
 * commit. It may well be faster than the link.
 */
const isTransient = (topic: string): boolean =>
  topic.endsWith('-repartition') || isDeadJobsTopic(topic)

/** Whether only the user can end a problem. */
export const isLasting = (problem: Problem | null): boolean => LASTING.includes(problem?.kind ?? '')

/** The copy of one partition, for as long as one leader is open. */
export class Mirror {
  readonly leader: Partition
  role: Role
  /** The leader epoch and the end of the source's partition, or -1. */
  sourceEpoch = -1
  sourceEnd = -1
  /** See `Report`. Null until the steward has told the age of the cut. */
  freshMs: number | null = null
  problem: Problem | null = null
  /** Set if the source has refused the offset, or has reported an end below the mirror's. */
  isOutOfRange = false
  /** The monotonic time before which it is not fetched again. */
  retryMs = 0
  /** See `Report`. */
  streak = 0
  unseenMs = 0
  readonly #deps: LinkDeps
  /** The header of the last batch while it is probed, and undefined until `prepare`. */
  #probe: Uint8Array | null | undefined
  /** The highest log start that the source is known to have had. */
  #sourceStart: number
  #completeFrom = 0
  #isInterrupted = true
  /** The source's end after an interruption or a silence. */
  #awayTo = 0
  #heardMs = Infinity
  #shortSinceMs = Infinity
  /** When this leader last found the log empty. */
  #firstMs = 0
  /** An end of the source, with its time. */
  #goal: { readonly end: number; readonly atMs: number } | null = null

  constructor(deps: LinkDeps, leader: Partition, role: Role) {
    this.#deps = deps
    this.leader = leader
    this.role = role
    this.#sourceStart = role.starts?.[leader.index] ?? 0
  }

  get #end(): number {
    return this.leader.offsets.logEnd
  }

  get isEmpty(): boolean {
    return (
      this.#end <=
      Math.max(this.leader.offsets.logStart, this.role.starts?.[this.leader.index] ?? 0)
    )
  }

  /** See `Role.cleaned`. */
  get cleanedTo(): number {
    return this.role.cleaned?.[this.leader.index] ?? 0
  }

  get isPrepared(): boolean {
    return this.#probe !== undefined
  }

  /** Whether the source's log is known to continue this one. */
  get isProven(): boolean {
    return this.#probe === null && this.sourceEnd >= this.#end
  }

  /** The mirror may lack records below this offset. */
  get completeFrom(): number {
    return this.#completeFrom
  }

  /** The offset of the next fetch. */
  get position(): number {
    return this.#probe ? this.#end - 1 : Math.max(this.#end, this.#sourceStart)
  }

  /** Makes the next fetch a probe. */
  doubt(): void {
    this.#probe = undefined
    this.#isInterrupted = true
  }

  async prepare(): Promise<void> {
    await committed(this.#deps, this.leader)
    const end = this.#end
    const hasLast = end > Math.max(this.leader.offsets.logStart, this.#sourceStart)
    const [last] = hasLast ? batchesOf((await read(this.leader, end - 1, 1)).bytes) : []
    const isProbed = last !== undefined && header.recordCount(last, 0) > 0
    this.#probe = isProbed ? new Uint8Array(last.subarray(0, header.HEADER_BYTES)) : null
  }

  stop(kind: ProblemKind, cause: string): void {
    const { topic, index } = this.leader
    this.problem = problemOf(kind, { link: this.role.link, topic }, `Partition ${index}: ${cause}`)
  }

  /** Notes that a response of the source has arrived, with or without this partition. */
  heard(nowMs: number): void {
    if (this.#wasSilent(nowMs)) this.#awayTo = Infinity
    this.#heardMs = nowMs
    if (!this.isProven || this.freshMs === null) return
    const isLevel = this.#end === this.sourceEnd
    if (!isLevel && this.#goal !== null && this.#end < this.#goal.end) return
    this.freshMs = Math.max(this.freshMs, isLevel ? nowMs : (this.#goal?.atMs ?? 0))
    this.#goal = isLevel ? null : { end: this.sourceEnd, atMs: nowMs }
  }

  /** Judges the source's range of offsets, after it has refused the mirror's. */
  locate({ start, end }: { readonly start: number; readonly end: number }): void {
    const { clock, telemetry } = this.#deps.ports
    const own = Math.max(this.#end, this.#sourceStart)
    this.isOutOfRange = false
    if (end < own) {
      this.#shortSinceMs = Math.min(this.#shortSinceMs, clock.monotonicMs())
      if (clock.monotonicMs() - this.#shortSinceMs < SHORT_MS) return
      return this.stop(
        'diverged',
        `the source has lost records: it ends at offset ${end}, and the mirror at ${own}`,
      )
    }
    // A mirror that has copied nothing yet begins wherever retention has arrived.
    if (start > own && !(this.#end === 0 && own > 0) && !isTransient(this.leader.topic)) {
      if (clock.wallMs() > (this.role.skipsUntilMs ?? 0))
        return this.stop(
          'behind',
          `the source has deleted offsets ${own} to ${start - 1} before the link copied them`,
        )
      const { topic, index: partition } = this.leader
      telemetry.log('warn', 'a mirror skips deleted records', {
        topic,
        partition,
        from: own,
        to: start,
      })
    }
    if (start > own) this.#completeFrom = start
    this.#sourceStart = Math.max(this.#sourceStart, start)
  }

  /**
   * Appends the response to a fetch at `position`. It yields before each change, so that the caller
   * can wait or give up. It sets `problem` if it cannot go on. A Stratalog source tells its
   * `purgedTo` if the response has holes.
   */
  *take(
    { records, highWatermark }: PartitionData,
    purgedTo?: number,
  ): Generator<undefined, void, undefined> {
    if (this.isEmpty && (purgedTo ?? 0) > this.cleanedTo) throw later('The source is compacting')
    if (this.leader.rules.compacted && (this.#isInterrupted || purgedTo !== undefined))
      this.streak = this.#deps.ports.crypto.random()
    if (this.#isInterrupted || this.#wasSilent(this.#deps.ports.clock.wallMs()))
      this.#awayTo = this.isEmpty ? 0 : highWatermark
    this.#awayTo = Math.min(this.#awayTo, highWatermark)
    this.#isInterrupted = false
    this.problem = null
    this.sourceEnd = highWatermark
    this.isOutOfRange = highWatermark >= 0 && highWatermark < this.#end
    if (this.isOutOfRange) return
    this.#shortSinceMs = Infinity
    for (const batch of batchesOf(records ?? new Uint8Array(0))) {
      yield
      if (!this.#takeBatch(batch, purgedTo)) return
    }
    yield
    if (highWatermark === this.#sourceStart) this.#skipTo(highWatermark)
  }

  #takeBatch(batch: Uint8Array, purgedTo?: number): boolean {
    const { leader } = this
    const obstacle = this.#obstacleTo(batch, purgedTo)
    if (obstacle !== null) {
      this.stop(...obstacle)
      return false
    }
    if (this.#hidesHistory(batch, purgedTo)) this.#noteUnseen()
    this.#probe = null
    const [base, next] = [header.baseOffset(batch, 0), header.nextOffset(batch, 0)]
    if (next <= this.#end) return true
    this.sourceEnd = Math.max(this.sourceEnd, next)
    if (base < this.#end) fillTo(this.#deps, leader, next)
    else if (this.#skipTo(base)) append(leader, batch)
    else return false
    assert(this.#end === next, 'A copied batch keeps its offsets')
    return true
  }

  /**
   * Whether compaction during an interruption has removed evidence: the probed batch, or records
   * that Kafka may have purged under settings that the link has not seen.
   */
  #hidesHistory(batch: Uint8Array, purgedTo?: number): boolean {
    if (!this.leader.rules.compacted) return false
    const isGone = header.recordCount(batch, 0) === 0 || header.baseOffset(batch, 0) >= this.#end
    if (this.#probe && isGone) return true
    const isNew = header.nextOffset(batch, 0) > this.#end && this.#end < this.#awayTo
    return isNew && purgedTo === undefined && hasHoles(batch, this.position)
  }

  #wasSilent(nowMs: number): boolean {
    return nowMs - this.#heardMs > SHORT_MS && !this.isEmpty
  }

  #noteUnseen(): void {
    const { clock, telemetry } = this.#deps.ports
    const { topic, index: partition } = this.leader
    const place = { topic, partition, offset: this.#end }
    telemetry.log('warn', 'the source of a mirror has compacted while the link was away', place)
    this.unseenMs = clock.wallMs()
    this.#awayTo = 0
  }

  #obstacleTo(batch: Uint8Array, purgedTo?: number): readonly [ProblemKind, string] | null {
    const { rules } = this.leader
    const end = this.#end
    const length = checkBatch(
      this.#deps.ports.crypto,
      batch,
      0,
      batch.length,
      ANYWHERE,
      BATCH_BYTES_MAX,
    )
    if (length < 0 || isPlaceholder(batch, 0)) {
      const isOld = header.magic(batch, 0) < header.MAGIC
      const fault = isOld
        ? 'has a format from before Kafka 0.11'
        : `is damaged (${batchFaultName(length)})`
      return ['unreadable', `the batch at offset ${end} ${fault}`]
    }
    const [base, next] = [header.baseOffset(batch, 0), header.nextOffset(batch, 0)]
    const overlaps = base < end && next > end && header.recordCount(batch, 0) > 0
    const gapEnd = this.role.parting?.nexts[this.leader.index]
    if (overlaps || (this.#probe && !agrees(this.#probe, batch, rules.compacted, gapEnd)))
      return [
        'diverged',
        `the source lacks the mirror's record at offset ${end - 1}; ` +
          'it has lost records or was restored',
      ]
    if (next <= end) return null
    if (length > rules.maxBytes && !header.isControl(batch, 0))
      return [
        'too-large',
        `the batch at offset ${base} has ${length} bytes, and the limit is ${rules.maxBytes}`,
      ]
    if (hasHoles(batch, this.position) && this.#mayMissDeletions(purgedTo))
      return [
        'purged',
        `the source has compacted offset ${end} while the link was behind for ` +
          'longer than delete.retention.ms, so the mirror may keep deleted keys',
      ]
    return null
  }

  /** Kafka only promises to keep a tombstone or a marker for `delete.retention.ms`. */
  #mayMissDeletions(purgedTo?: number): boolean {
    if (purgedTo !== undefined)
      return purgedTo > Math.max(this.#end, this.#sourceStart, this.cleanedTo)
    if (this.freshMs === null) throw later('The link does not know its cut yet')
    const nowMs = this.#deps.ports.clock.wallMs()
    if (this.isEmpty) this.#firstMs = nowMs
    const sinceMs = Math.max(this.#firstMs, this.role.sinceMs, this.freshMs)
    return nowMs - sinceMs > keptSince(this.role, sinceMs)
  }

  /** Fills a hole. The markers of open transactions may be among the records that were deleted. */
  #skipTo(end: number): boolean {
    if (end <= this.#end) return true
    if (this.#end < this.#sourceStart) {
      if (this.leader.log.state.producers.parts.open.count > end - this.#end) {
        this.stop('diverged', 'the source has deleted the markers of open transactions')
        return false
      }
      abortOpen(this.#deps, this.leader)
    }
    fillTo(this.#deps, this.leader, end)
    return true
  }
}
