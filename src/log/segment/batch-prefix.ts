// Verifies the first 21 bytes of a stored batch, which its CRC leaves out. A wrong length or CRC
// field fails the CRC. The magic is constant, and the lineage has the leader epoch. The base offset
// is the end of the previous batch, except in a compacted segment. There only the index can tell a
// hole from a damaged offset: it has a CRC over the prefixes of each interval.
import { crc32cRange } from '../../base/crc32c.ts'
import { offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import type { Lineage } from '../state/lineage.ts'

/** Whether the batch has the magic and the leader epoch that the log gave it. */
export function fitsLineage(bytes: Uint8Array, at: number, lineage: Lineage): boolean {
  if (header.magic(bytes, at) !== header.MAGIC) return false
  // The lineage begins at the log start, which may be inside the batch or after it.
  const epoch =
    lineage.epochAt(header.uncheckedBaseOffset(bytes, at)) ??
    lineage.epochAt(offset(header.uncheckedNextOffset(bytes, at) - 1))
  const stored = header.leaderEpoch(bytes, at)
  return epoch === null
    ? stored >= 0 && stored <= (lineage.latestEpoch ?? stored)
    : stored === epoch
}

/**
 * Returns the CRC over the prefixes of the batches in `bytes[from, to)`, or -1 if their lengths do
 * not add up. Only headers are read. Returns null if one of them is beyond the end of `bytes`.
 */
export function prefixCrc(bytes: Uint8Array, from: number, to: number): number | null {
  let crc = 0
  let at = from
  while (at < to) {
    if (at + header.CRC_EXCLUDED_BYTES > bytes.length) return null
    const length = header.batchLength(bytes, at)
    if (length < header.HEADER_BYTES || length > to - at) return -1
    crc = crc32cRange(bytes, at, at + header.CRC_EXCLUDED_BYTES, crc)
    at += length
  }
  return crc >>> 0
}
