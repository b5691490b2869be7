// The limits and the result of a partition read, shared by the write cache and the disk reader. A
// result borrows its memory. The caller must release it exactly once, after sending or dropping the
// bytes.
import type { Offset } from '../../base/units.ts'

/** Whole batches, borrowed until `release`. */
export interface LogRead {
  readonly parts: readonly Uint8Array[]
  readonly bytes: number
  /** Exclusive end offset of the last batch, or the requested offset if the read is empty. */
  readonly nextOffset: Offset
  release(): void
}

/** Bounds on the data that a read returns. */
export interface ReadLimits {
  /** Exclusive end offset. It must be a batch boundary. */
  readonly end: Offset
  readonly maxBytes: number
  /** Return the first batch even if it is larger than `maxBytes`. */
  readonly atLeastOne: boolean
}
