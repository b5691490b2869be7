// Reads the committed records that a table lacks, from the leaders of all partitions. They serve
// old offsets from the archive, so a backfill is only a read that starts early. A partition that
// cannot be read does not hold up the others.
//
// A log can lose records, or start from a snapshot of its disk. The table then has offsets that a
// later leader epoch fills again. It moves back to the first of them, as in KIP-320.
import { concatBytes } from '../../../base/bytes.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import { hasCode } from '../../../broker/cluster-log/partition-lookup.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { rewindsOf } from '../../../cluster/rewinds.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { voidFrom, type Rewind } from '../../../log/truncation/rewind.ts'
import { UNCOMMITTED, type Bounds, type Span } from '../../../ports/upstream.ts'
import * as header from '../../../record/header.ts'
import { spansGap } from '../../../tier/bucket/offset-gap.ts'
import { REQUESTS_MAX } from '../core/reader.ts'
import type { Slice } from '../core/rows/convert.ts'
import type { Progress } from './compaction.ts'
import type { IcebergDeps } from './context.ts'

/** The batches of one commit. The reads in flight may exceed it. */
export const PASS_BYTES: number = 16 * MiB
const READ_BYTES = MiB

/** One read. It covers the offsets `[from, to)`. */
export interface Read extends Slice {
  readonly to: number
  readonly batches: Uint8Array
  /** The leader epoch of its last batch. */
  readonly epoch: number
  /** The end of its last offsets whose records compaction has removed, or 0. */
  readonly holeEnd: number
  /** See `LogBatches`. */
  readonly abortedStarts: readonly number[]
}

/** The place of a table in each partition. */
export interface Positions {
  readonly nextOffsets: number[]
  /** The epoch of the last batch that was read, or -1. */
  readonly epochs: number[]
}

function lastEpochOf(batches: Uint8Array): number {
  let epoch = -1
  for (let at = 0; at < batches.length; at += header.batchLength(batches, at)) {
    epoch = header.leaderEpoch(batches, at)
  }
  return epoch
}

/** Returns the end of the last offsets in `[from, to)` without a record, or 0. A gap is no hole. */
function holeEndOf(batches: Uint8Array, { from, to }: Span): number {
  let [holeEnd, next] = [0, from]
  for (let at = 0; at < batches.length && next < to; at += header.batchLength(batches, at)) {
    const [base, end] = [header.baseOffset(batches, at), header.nextOffset(batches, at)]
    if (base > next && !spansGap(base - next)) holeEnd = base
    if (header.recordCount(batches, at) < end - base && !spansGap(end - base)) holeEnd = end
    next = end
  }
  return Math.min(holeEnd, to)
}

function hasVoid(batches: Uint8Array, rewinds: readonly Rewind[]): boolean {
  for (let at = 0; at < batches.length; at += header.batchLength(batches, at)) {
    if (header.baseOffset(batches, at) >= voidFrom(rewinds, header.leaderEpoch(batches, at)))
      return true
  }
  return false
}

/** Shortens a read that ends at `to` before its first batch that starts at `limit` or later. */
function below(batches: Uint8Array, to: number, limit: number): Pick<Read, 'batches' | 'to'> {
  for (let at = 0; to > limit && at < batches.length; at += header.batchLength(batches, at)) {
    const base = header.baseOffset(batches, at)
    if (base >= limit) return { batches: batches.subarray(0, at), to: base }
  }
  return { batches, to }
}

/** The records of one topic. */
export class TopicRecords {
  /** The last known range of each partition. */
  readonly bounds: (Bounds | undefined)[] = []
  /** The first failure of a partition since `survey` began. */
  failure: Error | null = null
  readonly #deps: IcebergDeps
  readonly #topicId: string
  readonly #signal: AbortSignal
  #reachable: number[] = []
  /** The leader epoch of each partition at the last survey. */
  readonly #leaderEpochs: number[] = []
  /** The partitions that have a new leader epoch, or in which a read has met a reused offset. */
  readonly #suspects = new Set<number>()
  /** The partition that the next pass reads first, so that none starves. */
  #first = 0

  constructor(deps: IcebergDeps, topicId: string, signal: AbortSignal) {
    this.#deps = deps
    this.#topicId = topicId
    this.#signal = signal
  }

  /** Updates `bounds`. */
  async survey(topic: TopicImage): Promise<void> {
    this.failure = null
    this.#reachable = []
    await forEachConcurrent(
      topic.partitions.values(),
      REQUESTS_MAX,
      ({ index, leader, leaderEpoch }) =>
        this.#attempt(async () => {
          if (leader < 0) throw new OperatingError('retry', `Partition ${index} has no leader`)
          const call = { signal: this.#signal }
          this.bounds[index] = await this.#deps.log.bounds(this.#target(index), call)
          this.#reachable.push(index)
          if (this.#leaderEpochs[index] !== leaderEpoch) this.#suspects.add(index)
          this.#leaderEpochs[index] = leaderEpoch
        }),
    )
  }

  /** Moves a table's next offsets into the ranges of the partitions. */
  async positions({ nextOffsets, epochs }: Positions): Promise<Positions> {
    const length = Math.max(this.bounds.length, nextOffsets.length)
    const positions = Array.from({ length }, (_, at) => nextOffsets[at] ?? 0)
    for (const partition of this.#reachable) {
      const { start, end } = this.bounds[partition] as Bounds
      const from = Math.max(positions[partition] as number, start)
      positions[partition] = from
      if (from <= end && !this.#suspects.has(partition)) continue
      await this.#attempt(async () => {
        positions[partition] = await this.#afterLoss(partition, from, epochs[partition] ?? -1)
        if (positions[partition] === from) this.#suspects.delete(partition)
      })
    }
    return { nextOffsets: positions, epochs: positions.map((_, at) => epochs[at] ?? -1) }
  }

  /** Returns those of a table's next offsets that `positions` has found in the log. */
  compared(nextOffsets: readonly number[]): Progress[] {
    return nextOffsets.flatMap((next, partition) => {
      const epoch = this.#leaderEpochs[partition]
      return epoch === undefined || this.#suspects.has(partition) ? [] : { partition, next, epoch }
    })
  }

  /** Whether a partition that can be read has records from `positions` on and below `limits`. */
  hasBelow({ nextOffsets }: Positions, limits: readonly number[]): boolean {
    return this.#reachable.some((at) => (nextOffsets[at] ?? 0) < this.#endOf(at, limits))
  }

  /** Counts the surveyed offsets from `nextOffsets` on. */
  countFrom(nextOffsets: readonly number[]): number {
    return this.bounds.reduce<number>((sum, bounds, at) => {
      const from = Math.max(nextOffsets[at] ?? 0, bounds?.start ?? 0)
      return sum + Math.max((bounds?.end ?? 0) - from, 0)
    }, 0)
  }

  /**
   * Reads from `positions` to the surveyed ends, or about PASS_BYTES, in offset order. With
   * `limits`, it reads only the batches that start below them.
   */
  async read(
    positions: Positions,
    limits?: readonly number[],
  ): Promise<{ reads: Read[]; isComplete: boolean }> {
    const [next, epochs] = [[...positions.nextOffsets], [...positions.epochs]]
    let hasDiverged = false
    const hasMore = (at: number): boolean => (next[at] ?? 0) < this.#endOf(at, limits)
    const turnOf = (at: number): number => (at - this.#first + next.length) % next.length
    const waiting = new Set(this.#reachable.filter(hasMore).sort((a, b) => turnOf(a) - turnOf(b)))
    const reads: Read[] = []
    let bytes = 0
    const readOne = async (partition: number): Promise<void> => {
      if (bytes >= PASS_BYTES) return
      waiting.delete(partition)
      this.#first = partition + 1
      const request = { from: next[partition] as number, bytesMax: READ_BYTES, waitMs: 0 }
      const call = { signal: this.#signal }
      const read = await this.#deps.log.read(this.#target(partition), request, call)
      const limit = limits?.[partition] ?? Infinity
      const { batches, to } = below(concatBytes(read.parts), read.nextOffset, limit)
      read.release()
      if (to <= request.from) return
      const rewinds = rewindsOf(this.#deps.member.image(), this.#topicId, partition)
      if (hasVoid(batches, rewinds))
        throw new OperatingError('retry', `The leader of partition ${partition} has yet to rewind`)
      const known = epochs[partition] as number
      const epoch = Math.max(lastEpochOf(batches), known)
      if (epoch > known && (await this.#afterLoss(partition, request.from, known)) < request.from) {
        this.#suspects.add(partition)
        hasDiverged = true
        return
      }
      const span = { from: request.from, to }
      const holeEnd = holeEndOf(batches, span) && (await this.#compactedEnd(partition, span))
      const { abortedStarts = [] } = read
      reads.push({ partition, ...span, batches, epoch, holeEnd, abortedStarts })
      epochs[partition] = epoch
      bytes += batches.length
      next[partition] = to
      if (hasMore(partition)) waiting.add(partition)
    }
    while (waiting.size > 0 && bytes < PASS_BYTES) {
      await forEachConcurrent([...waiting], REQUESTS_MAX, (at) => this.#attempt(() => readOne(at)))
    }
    return { reads, isComplete: waiting.size === 0 && !hasDiverged }
  }

  /** Markers and aborted batches leave holes in a committed read too, but not in the stored log. */
  async #compactedEnd(partition: number, { from, to }: Span): Promise<number> {
    const { log, member, settings } = this.#deps
    const configs = member.image().topicById(this.#topicId)?.configs
    if (configs === undefined || !settings.topic(configs).isCompacting) return 0
    const call = { ...UNCOMMITTED, signal: this.#signal }
    let holeEnd = 0
    for (let next = from; next < to;) {
      const request = { from: next, bytesMax: READ_BYTES, waitMs: 0 }
      const read = await log.read(this.#target(partition), request, call)
      holeEnd = holeEndOf(concatBytes(read.parts), { from: next, to }) || holeEnd
      read.release()
      if (read.nextOffset <= next)
        throw new OperatingError('retry', `The log of partition ${partition} has changed`)
      next = read.nextOffset
    }
    return holeEnd
  }

  #endOf(partition: number, limits?: readonly number[]): number {
    return Math.min(this.bounds[partition]?.end ?? 0, limits ? (limits[partition] ?? 0) : Infinity)
  }

  /**
   * Returns the start of the batch at or after `offset` if its epoch is above `epoch`, or else
   * null. A read skips an offset gap, which counts as part of that batch. Throws beyond the log.
   */
  async #laterBatch(partition: number, offset: number, epoch: number): Promise<number | null> {
    if (epoch < 0 || offset < (this.bounds[partition]?.start ?? 0)) return null
    const request = { from: offset, bytesMax: 1, waitMs: 0 }
    const call = { ...UNCOMMITTED, signal: this.#signal }
    const read = await this.#deps.log.read(this.#target(partition), request, call)
    const [batch] = read.parts
    const base = batch && header.leaderEpoch(batch, 0) > epoch ? header.baseOffset(batch, 0) : null
    read.release()
    return base !== null && spansGap(base - offset) ? offset : base
  }

  /** Returns the first offset before `from` whose record the log has lost, or else `from`. */
  async #afterLoss(partition: number, from: number, epoch: number): Promise<number> {
    const { log } = this.#deps
    const [target, call] = [this.#target(partition), { ...UNCOMMITTED, signal: this.#signal }]
    const { start, end } = this.bounds[partition] as Bounds
    let high = from
    try {
      // A replaced leader ends early too, but never calls an offset out of range.
      if (from > end) (await log.read(target, { from, bytesMax: 1, waitMs: 0 }, call)).release()
    } catch (error) {
      if (!hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) throw error
      high = Math.min(from, (await log.bounds(target, call)).end)
    }
    // Offsets that compaction has emptied are not lost, so only the start of a batch counts.
    let first = await this.#laterBatch(partition, high - 1, epoch)
    if (first === null || first >= high) return high
    for (let low = start; low < high;) {
      const middle = low + Math.floor((high - low) / 2)
      const base = await this.#laterBatch(partition, middle, epoch)
      if (base === null) low = middle + 1
      else [high, first] = [middle, base]
    }
    return Math.max(first, start)
  }

  #target(partition: number): { topicId: string; partition: number } {
    return { topicId: this.#topicId, partition }
  }

  async #attempt(work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#signal.throwIfAborted()
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      this.failure ??= error
    }
  }
}
