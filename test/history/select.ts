// Selects and groups the operations of a history for the checks.
import type { Action, Operation } from './history.ts'

/** An operation of one kind. */
export type OfKind<Kind> = Operation<Extract<Action, { kind: Kind }>>

/** Whether an operation has succeeded. */
export const isOk = ({ outcome }: Operation): boolean => outcome === 'ok'

/** Returns the operations of one kind. */
export const ofKind = <Kind extends Action['kind']>(
  all: readonly Operation[],
  kind: Kind,
): OfKind<Kind>[] => all.filter((one) => one.kind === kind) as OfKind<Kind>[]

/** Groups items by a key, and keeps their order. */
export function groupBy<T, Key>(items: readonly T[], keyOf: (item: T) => Key): Map<Key, T[]> {
  const groups = new Map<Key, T[]>()
  for (const item of items) {
    const group = groups.get(keyOf(item))
    if (group === undefined) groups.set(keyOf(item), [item])
    else group.push(item)
  }
  return groups
}

/** Returns the length of the prefix for which `holds` is true, by binary search. */
export function countWhile<T>(items: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(items[middle] as T)) low = middle + 1
    else high = middle
  }
  return low
}
