// Compares the logs of two replicas by their lineages. Only one leader writes in an epoch, so two
// logs that contain the same epoch are equal up to the point where it ends in one of them.
import type { EpochStart, Position } from './messages.ts'

/** A log's epoch starts and its end offset. */
export interface History {
  readonly lineage: readonly EpochStart[]
  readonly end: number
}

/** Orders positions by last epoch, then by end offset. Positive if `a` is newer. */
export const comparePositions = (a: Position, b: Position): number =>
  a.lastEpoch === b.lastEpoch ? a.end - b.end : a.lastEpoch - b.lastEpoch

/**
 * Returns the end of the common prefix, or null if the logs share no epoch. Entries are matched by
 * epoch, because retention trims the lineages of replicas at different times.
 */
export function commonPrefix(a: History, b: History): Position | null {
  let i = a.lineage.length - 1
  let j = b.lineage.length - 1
  for (;;) {
    const left = a.lineage[i]
    const right = b.lineage[j]
    if (left === undefined || right === undefined) return null
    if (left.epoch > right.epoch) i--
    else if (left.epoch < right.epoch) j--
    else return { lastEpoch: left.epoch, end: Math.min(endOfEntry(a, i), endOfEntry(b, j)) }
  }
}

const endOfEntry = ({ lineage, end }: History, index: number): number =>
  lineage[index + 1]?.start ?? end
