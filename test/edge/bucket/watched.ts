// A store that is watched: it remembers what was asked of it, can fail or give other bytes than it
// has, and stays open when who uses it is closed.
import type { ObjectBytes, ObjectStore } from '../../../src/ports/object-store.ts'

/** A store and what was asked of it. */
export interface Watched extends ObjectStore {
  /** Reads and listings since it was last emptied: `get KEY [FROM, TO)`, `list PREFIX`. */
  readonly asked: string[]
  /** Bytes of the largest range that was ever read. */
  readonly largestRange: number
}

/** `inner`, watched; `answer` may change what a read gives, or throw. */
export function watched(
  inner: ObjectStore,
  answer: (key: string, found: ObjectBytes | null) => ObjectBytes | null = (_, found) => found,
): Watched {
  const asked: string[] = []
  let largestRange = 0
  return {
    asked,
    get largestRange() {
      return largestRange
    },
    traits: inner.traits,
    put: (key, body, options) => inner.put(key, body, options),
    get: async (key, options) => {
      const { from, to } = options?.range ?? { from: 0, to: 0 }
      largestRange = Math.max(largestRange, to - from)
      asked.push(`get ${key}${to > 0 ? ` [${String(from)}, ${String(to)})` : ''}`)
      return answer(key, await inner.get(key, options))
    },
    head: (key, call) => {
      asked.push(`head ${key}`)
      return inner.head(key, call)
    },
    list: (options) => {
      asked.push(`list ${options.prefix}`)
      return inner.list(options)
    },
    delete: (keys, call) => inner.delete(keys, call),
    close: () => Promise.resolve(),
  }
}
