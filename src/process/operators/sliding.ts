// Sliding windows, as in KIP-450: one window `[start, start + sizeMs]` for each distinct set of
// records. One ends at each record, and one starts right after it if another record falls into it.
// A record costs time in proportion to its key's records within the size.
import type { Context, Operator } from '../core/graph.ts'
import { freeze, thaw, type Item, type Window } from '../core/record.ts'
import { storable } from '../core/state.ts'
import { folded, resultOf, type Folding } from './aggregate.ts'
import { RecordBuffer } from './buffer.ts'

/** Stands in the buffer for a late record. It counts in no window, but one starts after it. */
const traceOf = (time: number): string => `[${time},null]`

/** Returns the operator. */
export function slidingWindows(
  context: Context,
  { fold, isFinal }: Folding,
  sizeMs: number,
): Operator {
  const { state, emit } = context
  const windowAt = (end: number): Window => ({ start: end - sizeMs, end })
  const windows = context.timeline('w', {
    until: () => context.time() - 1,
    emits: isFinal,
    fire({ time, id, value }) {
      if (isFinal) emit(resultOf(id, value, windowAt(time), time))
    },
  })
  const reachMs = sizeMs + 1
  const records = new RecordBuffer(context, 'r', reachMs)
  const read = ({ timestamp }: Item, id: string) => {
    const all = records.between(id, timestamp - reachMs, timestamp + reachMs)
    const near = all.filter(({ time, frozen }) => frozen !== traceOf(time))
    const ends = new Set([timestamp])
    for (const { time } of all) if (time < timestamp) ends.add(time + reachMs)
    for (const { time } of near) if (time > timestamp) ends.add(time).add(timestamp + reachMs)
    const open = [...ends].filter((end) => end >= context.time()).sort((a, b) => a - b)
    return { near, open: open.map((end) => ({ end, total: state.get(windows.key(end, id)) })) }
  }
  return {
    read,
    accept(item, id) {
      const { timestamp } = item
      const { near, open } = read(item, id)
      const isLate = !open.some(({ end }) => end - sizeMs <= timestamp)
      const frozen = storable(freeze(item))
      const totalBefore = (end: number): string | null =>
        near
          .filter(({ time }) => time >= end - sizeMs && time <= end)
          .reduce<string | null>((sum, one) => folded(fold, sum, thaw(item.key, one.frozen)), null)
      const changed = open.flatMap(({ end, total }) => {
        if (end - sizeMs <= timestamp)
          return { end, total: folded(fold, total ?? totalBefore(end), item) }
        return total === null ? { end, total: totalBefore(end) as string } : []
      })
      if (isLate) context.late(item)
      if (changed.length > 0) records.add(id, timestamp, isLate ? traceOf(timestamp) : frozen)
      for (const { end, total } of changed) {
        windows.set(end, windows.key(end, id), total)
        if (!isFinal) emit(resultOf(id, total, windowAt(end), timestamp, item))
      }
    },
  }
}
