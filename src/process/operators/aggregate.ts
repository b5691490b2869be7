// Folds the records of each key into one value, for ever or in windows of a fixed size.
// All operators call the user's functions first and write afterwards, so a throw changes nothing.
import { settled } from '../core/error.ts'
import type { Context, Operator } from '../core/graph.ts'
import { Item, NO_ORIGIN, type Origin, type Window } from '../core/record.ts'
import { storable, unescapeKey } from '../core/state.ts'
import type { Timeline } from '../core/time/timeline.ts'
import { checkNumbers, pack, unpack } from '../core/values.ts'

/** How records become a total. */
export interface Fold {
  add(total: unknown, item: Item): unknown
  subtract?: ((total: unknown, item: Item) => unknown) | undefined
  /** The packed start of each total, if it has one. Otherwise the first value is the start. */
  initial?(): string
  /** Combines the totals of two sessions, the earlier one first. */
  merge(a: unknown, b: unknown): unknown
}

/** The options that all windows have. */
export interface Folding {
  readonly fold: Fold
  readonly isFinal: boolean
}

/** Returns a total as it is stored, which was `before`. Throws if it cannot be. */
export function packTotal(total: unknown, before: string): string {
  if (total === undefined) throw new TypeError('The function must return the new total')
  return storable(checkNumbers(pack(settled(total)), before))
}

/** Returns the stored total after one more record. */
export function folded(fold: Fold, total: string | null, item: Item): string {
  const before = total ?? fold.initial?.()
  if (before === undefined) return packTotal(item.value, '')
  return packTotal(fold.add(unpack(before), item), before)
}

/** Returns the result of a window. */
export function resultOf(
  id: string,
  total: string | null,
  window: Window,
  timestamp: number,
  origin: Origin = NO_ORIGIN,
): Item {
  const item = new Item(unescapeKey(id), total === null ? null : unpack(total), timestamp, origin)
  item.window = window
  return item
}

/** Emits a key's total after each record. */
export function runningTotal({ state, prefix, emit }: Context, fold: Fold): Operator {
  return {
    read: (_, id) => state.get(prefix + id),
    accept(item, id) {
      const key = prefix + id
      const total = folded(fold, state.get(key), item)
      state.set(key, total)
      emit(new Item(item.key, unpack(total), item.timestamp, item))
    },
  }
}

/** Windows `[start, start + sizeMs)` that start at each multiple of `everyMs`. */
export function hoppingWindows(
  context: Context,
  { fold, isFinal }: Folding,
  { sizeMs, everyMs }: { readonly sizeMs: number; readonly everyMs: number },
): Operator {
  const { state, emit } = context
  const windowAt = (end: number): Window => ({ start: end - sizeMs, end })
  const windows: Timeline = context.timeline('w', {
    until: context.time,
    emits: isFinal,
    fire({ time, id, value }) {
      if (isFinal) emit(resultOf(id, value, windowAt(time), time - 1))
    },
  })
  const read = ({ timestamp }: Item, id: string) => {
    const open: { end: number; key: string; total: string | null }[] = []
    const after = Math.max(timestamp, context.time())
    const first = Math.max(0, Math.floor((after - sizeMs) / everyMs) + 1) * everyMs
    for (let start = first; start <= timestamp; start += everyMs) {
      const key = windows.key(start + sizeMs, id)
      open.push({ end: start + sizeMs, key, total: state.get(key) })
    }
    return open
  }
  return {
    read,
    accept(item, id) {
      const open = read(item, id)
      if (open.length === 0) context.late(item)
      for (const window of open) window.total = folded(fold, window.total, item)
      for (const { end, key, total } of open) {
        windows.set(end, key, total as string)
        if (!isFinal) emit(resultOf(id, total, windowAt(end), item.timestamp, item))
      }
    },
  }
}
