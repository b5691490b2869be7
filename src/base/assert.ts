// Assertions detect bugs. Expected failures use the classes in errors.ts instead. A failed
// assertion means that the program's state cannot be trusted, so it must stop the process. Messages
// must be literals, because building a string costs 20-90 ns per call on hot paths.

/** A violated invariant. Only the top-level handler catches it, and then stops the process. */
export class AssertionError extends Error {
  override name = 'AssertionError'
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

/** Marks a branch that the type checker has proved unreachable. */
export function unreachable(value: never): never {
  throw new AssertionError(`Unreachable branch was reached with ${String(value)}`)
}
