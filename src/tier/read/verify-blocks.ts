// Verifies blocks of an archived segment against the length and SHA-256 in the manifest. Callers
// must verify bytes from a store before using them.
import type { Crypto } from '../../ports/crypto.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import type { SegmentEntry } from '../manifest/entry.ts'

/** Whether `bytes` are block `i` of the segment of `entry`. */
export async function isValidBlock(
  crypto: Crypto,
  { blocks, dataLength }: SegmentEntry,
  i: number,
  bytes: Uint8Array,
): Promise<boolean> {
  if (bytes.length !== Math.min(BLOCK_BYTES, dataLength - i * BLOCK_BYTES)) return false
  return blocks.matchesHash(i, await crypto.digest(bytes))
}

/**
 * Verifies the blocks in `bytes`, which start at the block-aligned position `from` of the object.
 * Trailer bytes are ignored.
 */
export async function areValidBlocks(
  crypto: Crypto,
  entry: SegmentEntry,
  from: number,
  bytes: Uint8Array,
): Promise<boolean> {
  const to = Math.min(from + bytes.length, entry.dataLength)
  for (let at = from; at < to; at += BLOCK_BYTES) {
    const block = bytes.subarray(at - from, Math.min(at + BLOCK_BYTES, to) - from)
    if (!(await isValidBlock(crypto, entry, at / BLOCK_BYTES, block))) return false
  }
  return true
}
