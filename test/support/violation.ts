// The error by which every simulation tells a finding from a fault of its own.

/** A broken invariant. The message starts with its id, if it has one. */
export class Violation extends Error {
  override name = 'Violation'
}
