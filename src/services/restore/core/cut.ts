// Each partition is archived at its own pace, so the ends of the archives form no state that ever
// existed. The controller therefore records moments: the end of every partition, read while no
// transaction is committing. The newest moment whose commits are all in a copy is that copy's cut.
//
//   moments              1         2         3
//   invoices   ──────────┼────C────┼────C────┼─C──▶ archived up to here
//   ledger     ──────────┼────C────┼─▶       ·
//
// The cut is moment 2. Each partition ends before its first commit marker (C) after the cut, and
// the transactions that are open there abort. A partition without such a marker keeps everything.
//
// All functions are pure. They know neither buckets nor batches, so any copy of a log can use them.
import { assert } from '../../../base/assert.ts'

/** One partition at a moment. */
export interface Position {
  /** The leader epoch in which the offsets were read. */
  readonly epoch: number
  /** The log start offset, the last stable offset and the high watermark. */
  readonly start: number
  readonly stable: number
  readonly end: number
  /** Whether the log has recent transaction markers. */
  readonly isTransactional: boolean
  /** Whether the copy is meant to have the partition. */
  readonly isCopied: boolean
  /** Set if the copy had some of its records by then. Earlier releases never set it. */
  readonly hasArchive?: true
}

/** One topic at a moment. */
export interface TopicPositions {
  readonly id: string
  readonly name: string
  /** By partition. */
  readonly positions: readonly Position[]
}

/** The partitions at a time when every transaction had all of its commit markers, or none. */
export interface Positions {
  /** Unix milliseconds. */
  readonly atMs: number
  readonly topics: readonly TopicPositions[]
}

/** The part of a partition that a copy has. */
export interface Extent {
  /** Exclusive end offset. */
  readonly end: number
  /** The starts of the copy's leader epochs, ascending. */
  readonly lineage: readonly { readonly epoch: number; readonly start: number }[]
}

/** Returns the extent of a partition, or null if its topic no longer exists. */
export type ExtentOf = (topicId: string, partition: number) => Extent | null

/** Whether the copy has all records up to the position, and not a gap or others in their place. */
export function holds({ end, lineage }: Extent, position: Position): boolean {
  assert(position.stable <= position.end, 'The stable offset is at most the high watermark')
  if (position.end <= position.start) return true
  const successor = lineage.find(({ epoch }) => epoch > position.epoch)
  return position.end <= Math.min(end, successor?.start ?? end)
}

/** The topics with a partition that passes `counts`, and whose records the copy lacks in part. */
export const lacking = (
  { topics }: Positions,
  extentOf: ExtentOf,
  counts: (position: Position) => boolean = () => true,
): TopicPositions[] =>
  topics.filter(({ id, positions }) =>
    positions.some((position, index) => {
      const extent = position.isCopied && counts(position) ? extentOf(id, index) : null
      return extent !== null && !holds(extent, position)
    }),
  )

/** Whether the copy has every transaction that had committed at the moment. */
export const isCut = (moment: Positions, extentOf: ExtentOf): boolean =>
  lacking(moment, extentOf, ({ isTransactional }) => isTransactional).length === 0

/** Two clocks that are right differ by less than this. Stores round their times down to seconds. */
const SKEW_MS = 2000
const ROUNDING_MS = 1000

/**
 * Returns the times of moments that are in the order of their sequences. The controller's clock was
 * wrong if a moment claims a time after its upload, or before its predecessor's. The store's time
 * of the upload then counts, until the two clocks come closer again. It is late in a copy of the
 * bucket, but never early, so a restore that goes by it keeps nothing from after its time.
 */
export function checkedTimes(
  moments: readonly { readonly atMs: number; readonly storedMs: number }[],
): number[] {
  let [floorMs, behindMs] = [-Infinity, Infinity]
  return moments.map(({ atMs, storedMs }) => {
    const lagMs = storedMs - atMs
    if (atMs < floorMs - SKEW_MS) behindMs = lagMs
    if (storedMs > 0 && (lagMs < -SKEW_MS || lagMs > behindMs - SKEW_MS))
      return Math.floor(storedMs) + ROUNDING_MS
    floorMs = atMs
    behindMs = Infinity
    return atMs
  })
}

/** The distance between two kept moments is at most this part of their age. */
const PRECISION = 0.01

/**
 * Selects the moments to delete, given their times in the order of writing. Recent moments are
 * dense and old ones sparse. The one at index `cut` stays, and the last one before the window.
 */
export function expendable(
  timesMs: readonly number[],
  { windowMs, cut }: { readonly windowMs: number; readonly cut: number },
): number[] {
  const nowMs = timesMs.at(-1) ?? 0
  const found: number[] = []
  let newerMs = nowMs
  for (let at = timesMs.length - 2; at >= 0; at--) {
    const ageMs = nowMs - newerMs
    const gapMs = newerMs - (timesMs[at - 1] ?? -Infinity)
    const isSpare = (ageMs > windowMs && at < cut) || Math.abs(gapMs) <= ageMs * PRECISION
    if (isSpare && at !== cut) found.push(at)
    else newerMs = timesMs[at] ?? newerMs
  }
  return found
}
