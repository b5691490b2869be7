// The rule by which a change is merged into the state of a share partition. The state only moves
// forward, so a write that is repeated or overtaken undoes nothing.
import type { ShareState, StateBatch } from '../ports/share-state.ts'

/** Returns `state` after `change`. The caller has checked the epochs. */
export function merged(state: ShareState, change: ShareState): ShareState {
  const startOffset = Math.max(state.startOffset, change.startOffset)
  // A count refers to its own start offset.
  const isOvertaken = change.startOffset !== -1 && change.startOffset < startOffset
  return {
    stateEpoch: state.stateEpoch,
    leaderEpoch: Math.max(state.leaderEpoch, change.leaderEpoch),
    startOffset,
    deliveryCompleteCount: (isOvertaken ? state : change).deliveryCompleteCount,
    stateBatches: overlay(state.stateBatches, flattened(change.stateBatches), startOffset),
  }
}

/** Sorts batches and resolves their overlaps. */
function flattened(batches: readonly StateBatch[]): readonly StateBatch[] {
  if (batches.length < 2) return batches
  const middle = batches.length >> 1
  return overlay(flattened(batches.slice(0, middle)), flattened(batches.slice(middle)), 0)
}

const rank = (batch: StateBatch): number => batch.deliveryState * 0x10000 + batch.deliveryCount

/** Merges two ascending lists from offset `from` on, and joins equal neighbours. */
function overlay(a: readonly StateBatch[], b: readonly StateBatch[], from: number): StateBatch[] {
  const result: StateBatch[] = []
  for (let at = from, i = 0, j = 0; ;) {
    while ((a[i]?.lastOffset ?? Infinity) < at) i++
    while ((b[j]?.lastOffset ?? Infinity) < at) j++
    const next = [a[i], b[j]].filter((batch) => batch !== undefined)
    if (next.length === 0) return result
    const first = Math.max(at, Math.min(...next.map(({ firstOffset }) => firstOffset)))
    const last = Math.min(
      ...next.map((one) => (one.firstOffset > first ? one.firstOffset - 1 : one.lastOffset)),
    )
    const winner = next
      .filter(({ firstOffset }) => firstOffset <= first)
      .reduce((best, one) => (rank(one) > rank(best) ? one : best))
    const previous = result.at(-1)
    const joins = previous?.lastOffset === first - 1 && rank(previous) === rank(winner)
    if (joins) result.pop()
    result.push({ ...winner, firstOffset: joins ? previous.firstOffset : first, lastOffset: last })
    at = last + 1
  }
}
