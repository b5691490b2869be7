// Dotted version vectors (Preguiça et al., 2010) for one key. Each value has a dot, which names the
// write that made it. The vector sums up all writes that the state has seen, kept or replaced.
//
// A dot counts in log offsets, so it is never reused, even after a key's tombstone is gone. A
// restore or a declared loss continues at a later multiple of a billion. Each billion offsets of a
// table therefore count as another writer, and a new write never claims to have seen a lost one.
import { assert } from '../../../../base/assert.ts'

/** Part of the format. Every offset gap ends at a multiple of it. */
const WRITER_OFFSETS = 1_000_000_000

/** One write. In a vector, it also stands for its writer's earlier writes. */
export interface Dot {
  /** The topic id of the table that took the write. */
  readonly origin: string
  readonly offset: number
}

/** The newest dot of each writer, in the order of `compare`. */
export type Vector = readonly Dot[]

/** The state of a key. The vector covers every sibling, and siblings are in the order of dots. */
export interface Causal<V> {
  readonly vector: Vector
  readonly siblings: readonly { readonly dot: Dot; readonly value: V }[]
}

/** The state of a key that was never written. */
export const UNWRITTEN: Causal<never> = { vector: [], siblings: [] }

/** Whether two dots have the same writer. */
export const isSameWriter = (a: Dot, b: Dot): boolean =>
  a.origin === b.origin &&
  Math.floor(a.offset / WRITER_OFFSETS) === Math.floor(b.offset / WRITER_OFFSETS)

/** Orders dots by origin and then by offset. */
export const compare = (a: Dot, b: Dot): number =>
  a.origin === b.origin ? a.offset - b.offset : a.origin < b.origin ? -1 : 1

/** Whether a vector has seen a write. */
export const covers = (vector: Vector, dot: Dot): boolean =>
  vector.some((newest) => isSameWriter(newest, dot) && newest.offset >= dot.offset)

/** Returns the vector that has seen all of these dots. */
export const join = (...dots: readonly Dot[]): Vector =>
  dots.toSorted(compare).filter((dot, index, all) => {
    const next = all[index + 1]
    return next === undefined || !isSameWriter(dot, next)
  })

/** Removes the siblings that `context` has seen, and adds `value` unless it is null. */
export function write<V>(state: Causal<V>, context: Vector, dot: Dot, value: V | null): Causal<V> {
  assert(!covers(state.vector, dot), 'A dot is new to its key')
  assert(!covers(context, dot), 'A context is older than its write')
  const siblings = state.siblings.filter((sibling) => !covers(context, sibling.dot))
  if (value !== null) siblings.push({ dot, value })
  return { vector: join(...state.vector, ...context, dot), siblings: siblings.sort(byDot) }
}

/**
 * Combines the states of two clusters. A sibling stays unless one side has seen and removed it. The
 * merge is commutative, associative and idempotent.
 */
export function merge<V>(a: Causal<V>, b: Causal<V>): Causal<V> {
  const isInB = (dot: Dot): boolean => b.siblings.some((other) => compare(other.dot, dot) === 0)
  const siblings = [
    ...a.siblings.filter(({ dot }) => isInB(dot) || !covers(b.vector, dot)),
    ...b.siblings.filter(({ dot }) => !covers(a.vector, dot)),
  ]
  return { vector: join(...a.vector, ...b.vector), siblings: siblings.sort(byDot) }
}

/**
 * Shortens the vector towards `writersMax`. It forgets writers without a sibling, lowest offsets
 * first, but never the writer of `newest`. That loses no value. At worst, a later merge brings a
 * replaced one back as a sibling.
 */
export function prune<V>(state: Causal<V>, newest: Dot, writersMax: number): Causal<V> {
  const { vector, siblings } = state
  if (vector.length <= writersMax) return state
  const needed = [newest, ...siblings.map(({ dot }) => dot)]
  const forgotten = vector
    .filter((writer) => !needed.some((dot) => isSameWriter(writer, dot)))
    .sort((a, b) => a.offset - b.offset)
    .slice(0, vector.length - writersMax)
  return { vector: vector.filter((writer) => !forgotten.includes(writer)), siblings }
}

const byDot = (a: { readonly dot: Dot }, b: { readonly dot: Dot }): number => compare(a.dot, b.dot)
