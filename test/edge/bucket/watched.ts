// A store wrapper for tests. It records requests, can fail or alter reads, and ignores `close`.
import type { ObjectBytes, ObjectStore } from '../../../src/ports/object-store.ts'

/** A store with a log of its requests. */
export interface Watched extends ObjectStore {
  /** Reads and listings since it was last emptied: `get KEY [FROM, TO)`, `list PREFIX`. */
  readonly requests: string[]
  /** Bytes of the largest range that was ever read. */
  readonly largestRange: number
}

/** Wraps `inner`. `intercept` may alter the result of a read or throw. */
export function watched(
  inner: ObjectStore,
  intercept: (key: string, found: ObjectBytes | null) => ObjectBytes | null = (_, found) => found,
): Watched {
  const requests: string[] = []
  let largestRange = 0
  return {
    requests,
    get largestRange() {
      return largestRange
    },
    traits: inner.traits,
    put: (key, body, options) => inner.put(key, body, options),
    get: async (key, options) => {
      const { from, to } = options?.range ?? { from: 0, to: 0 }
      largestRange = Math.max(largestRange, to - from)
      requests.push(`get ${key}${to > 0 ? ` [${String(from)}, ${String(to)})` : ''}`)
      return intercept(key, await inner.get(key, options))
    },
    head: (key, call) => {
      requests.push(`head ${key}`)
      return inner.head(key, call)
    },
    list: (options) => {
      requests.push(`list ${options.prefix}`)
      return inner.list(options)
    },
    delete: (keys, call) => inner.delete(keys, call),
    close: () => Promise.resolve(),
  }
}
