// Computes a partition's high watermark from replica acknowledgements within one leader epoch. With
// a write quorum of W, the high watermark is the W-th largest acknowledged end offset.
//
// An acknowledgement counts only if it reaches the epoch's start offset. In a new epoch the high
// watermark therefore waits until W replicas hold all earlier records. The copyset and the quorum
// sizes are fixed per epoch, so each epoch has its own DataQuorum. A single replica takes a fast
// path without sorting.
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import type { LeaderEpoch, Offset } from '../base/units.ts'
import { offset } from '../base/units.ts'

/** The node id of a replica's broker. */
export type ReplicaId = number

/** Maximum number of replicas in a copyset. */
const COPYSET_MAX = 16

/** The N replicas, and how many must acknowledge a write (W) or respond to a seal (R). */
export interface QuorumSizes {
  readonly copyset: readonly ReplicaId[]
  readonly writeQuorum: number
  readonly sealQuorum: number
  /** `available` accepts W + R ≤ N: acknowledged records can then be lost. */
  readonly consistency: 'safe' | 'available'
}

/** One epoch of one partition. */
export interface QuorumEpoch extends QuorumSizes {
  readonly epoch: LeaderEpoch
  /** End offset of the previous epoch, which is where this one begins. */
  readonly start: Offset
  /** Highest high watermark known when the epoch was opened. */
  readonly highWatermark: Offset
}

/**
 * Returns why the quorum sizes are invalid, or null. W + R > N ensures that every seal reaches a
 * replica with every acknowledged record (INV-26). Only `available` topics may break that rule.
 */
export function quorumProblem(sizes: QuorumSizes): string | null {
  const { copyset, writeQuorum: w, sealQuorum: r, consistency } = sizes
  const n = copyset.length
  if (n < 1 || n > COPYSET_MAX) return `a copyset has 1 to ${COPYSET_MAX} replicas, not ${n}`
  if (new Set(copyset).size !== n) return 'a replica appears twice in the copyset'
  if (!Number.isInteger(w) || w < 1 || w > n)
    return `a write quorum of ${w} does not fit ${n} replicas`
  if (!Number.isInteger(r) || r < 1 || r > n)
    return `a seal quorum of ${r} does not fit ${n} replicas`
  if (w + r <= n && consistency === 'safe') {
    return `${w} + ${r} is not more than ${n}: a failover could lose acknowledged records`
  }
  return null
}

/** Tracks the acknowledgements of a single epoch. */
export class DataQuorum {
  readonly epoch: LeaderEpoch
  readonly start: Offset
  readonly copyset: readonly ReplicaId[]
  readonly writeQuorum: number
  readonly sealQuorum: number
  /** Acknowledged ends in the copyset's order; -1 before a replica holds the epoch's start. */
  readonly #ends: Float64Array
  /** The values of `#ends` in descending order. */
  readonly #sorted: Float64Array
  #highWatermark: Offset

  /** Throws `refused` if `quorumProblem` finds the quorum sizes invalid. */
  constructor(options: QuorumEpoch) {
    const problem = quorumProblem(options)
    if (problem !== null) throw new OperatingError('refused', `Cannot open an epoch: ${problem}`)
    assert(options.start >= 0, 'An epoch starts before the log')
    assert(options.highWatermark <= options.start, 'High watermark exceeds the epoch start')
    this.epoch = options.epoch
    this.start = options.start
    this.copyset = [...options.copyset]
    this.writeQuorum = options.writeQuorum
    this.sealQuorum = options.sealQuorum
    this.#ends = new Float64Array(options.copyset.length).fill(-1)
    this.#sorted = new Float64Array(options.copyset.length).fill(-1)
    this.#highWatermark = options.highWatermark
  }

  /** Exclusive end of the records held by the write quorum. Never decreases. */
  get highWatermark(): Offset {
    return this.#highWatermark
  }

  /** Whether the write quorum holds the epoch start, so that new appends can be acknowledged. */
  get isOpen(): boolean {
    return (this.#sorted[this.writeQuorum - 1] ?? -1) >= 0
  }

  /** The end offset acknowledged by `replica`, or null until it reaches the epoch start. */
  acknowledgedEnd(replica: ReplicaId): Offset | null {
    const end = this.#ends[this.copyset.indexOf(replica)] ?? -1
    return end < 0 ? null : offset(end)
  }

  /**
   * Records that `replica` holds all records below `end` at the required durability level. An `end`
   * at or after the start offset also acknowledges the epoch start. Ignores stale and duplicate
   * acknowledgements and replicas outside the copyset. Returns the high watermark.
   */
  acknowledge(replica: ReplicaId, end: Offset): Offset {
    const ends = this.#ends
    if (ends.length === 1) {
      if (replica !== this.copyset[0] || end < this.start) return this.#highWatermark
      if (end > (ends[0] ?? -1)) {
        ends[0] = end
        this.#sorted[0] = end
        this.#advanceHighWatermark(end)
      }
      return this.#highWatermark
    }
    const at = this.copyset.indexOf(replica)
    if (at < 0 || end < this.start) return this.#highWatermark
    const before = ends[at] ?? -1
    if (end <= before) return this.#highWatermark
    ends[at] = end
    this.#updateSorted(before, end)
    const reached = this.#sorted[this.writeQuorum - 1] ?? -1
    if (reached >= 0) this.#advanceHighWatermark(offset(reached))
    return this.#highWatermark
  }

  /** Replaces one occurrence of `before` with the larger `end` and restores the sort order. */
  #updateSorted(before: number, end: number): void {
    const sorted = this.#sorted
    let at = sorted.lastIndexOf(before)
    assert(at >= 0, 'End offset is missing from the sorted list')
    while (at > 0 && (sorted[at - 1] ?? 0) < end) {
      sorted[at] = sorted[at - 1] ?? 0
      at -= 1
    }
    sorted[at] = end
  }

  #advanceHighWatermark(to: Offset): void {
    assert(to >= this.start, 'A high watermark moves before the epoch is open')
    if (to > this.#highWatermark) this.#highWatermark = to
  }
}
