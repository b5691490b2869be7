// Assertions detect bugs. Expected failures use the classes in errors.ts instead. A failed
// assertion means that the program's state cannot be trusted, so it halts every broker in the
// process. The brokers hear of it before it is thrown, so no `catch` can hide it. Messages must be
// literals, because building a string costs 20-90 ns per call on hot paths.

const watchers = new Set<(error: AssertionError) => void>()

/** A violated invariant. Creating one calls the watchers. */
export class AssertionError extends Error {
  override name = 'AssertionError'

  constructor(message: string) {
    super(message)
    for (const watcher of watchers) watcher(this)
  }
}

/**
 * Calls `watcher` for each assertion that fails in this thread, until the returned function is
 * called. The watcher runs in the middle of the failed operation, so it should only set a flag.
 */
export function watchAssertions(watcher: (error: AssertionError) => void): () => void {
  watchers.add(watcher)
  return () => void watchers.delete(watcher)
}

/** Throws AssertionError unless `condition` holds. `message` must be a string literal. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/** Returns `value`, asserting that it is neither null nor undefined. */
export function must<T>(value: T | null | undefined, message: string): T {
  if (value === null || value === undefined) throw new AssertionError(message)
  return value
}
