// Decides how much of a segment's file a later segment may overwrite. Performs no I/O.
//
// A batch's CRC leaves out its offset. If a sector ends between the two, a torn write can give an
// old batch a new offset, and recovery would accept it. Such batches are therefore erased before
// their file is reused.
import { KiB, alignDown } from '../../base/units.ts'
import { DIRECT_ALIGNMENT } from '../../ports/disk.ts'
import { CRC_EXCLUDED_BYTES } from '../../record/header.ts'

/** A write can tear at any multiple of this size. */
const SECTOR_BYTES = 512
/** Erasing pays off for this many blocks at first, and for one more in each further interval. */
const ERASED_MIN = 8
const ERASED_INTERVAL_BYTES = 64 * KiB
const ERASED_MAX = 4096

/** The start of one segment's file that is safe to overwrite. */
export class ReusableBytes {
  /** The end of the batches that were examined. It stays 0 for a segment from an earlier run. */
  end = 0
  /** The positions of the blocks to erase. */
  readonly blocks: number[] = []

  /** Examines the batch in the bytes `[from, to)`, unless an earlier one was left out. */
  add(from: number, to: number): void {
    if (from !== this.end) return
    if (from % SECTOR_BYTES > SECTOR_BYTES - CRC_EXCLUDED_BYTES) {
      const blocksMax = Math.min(ERASED_MIN + from / ERASED_INTERVAL_BYTES, ERASED_MAX)
      if (this.blocks.length >= blocksMax) return
      this.blocks.push(alignDown(from + CRC_EXCLUDED_BYTES, DIRECT_ALIGNMENT))
    }
    this.end = to
  }

  /** Releases the memory, and rules out a reuse. */
  forget(): void {
    this.end = this.blocks.length = 0
  }
}
