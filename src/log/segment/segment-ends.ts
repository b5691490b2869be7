// Helpers that recovery uses to inspect the end of a segment: its footer, its last partial block,
// and the end offset of a run of batches.
import { assert } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import { alignDown } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { DiskFile } from '../../ports/disk.ts'
import { DIRECT_ALIGNMENT, pageAlignedPiece } from '../../ports/disk.ts'
import * as header from '../../record/header.ts'
import type { SegmentFooter } from './segment-format.ts'
import { decodeFooter, looksSealed } from './segment-format.ts'

/** Returns the exclusive end offset of `payload`, which holds whole batches. */
export function endOfBatches(payload: Uint8Array): number {
  let end = 0
  for (let at = 0; at < payload.length; at += header.batchLength(payload, at)) {
    end = header.uncheckedNextOffset(payload, at)
  }
  return end
}

/** Decodes the footer in a file's last bytes. Returns null if it is missing or torn. */
export function tryDecodeFooter(
  crypto: Crypto,
  end: Uint8Array,
  size: number,
): SegmentFooter | null {
  if (!looksSealed(end)) return null
  try {
    return decodeFooter(crypto, end, size)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

/** Reads the last 4 KiB of a file, or fewer if it is smaller or they include damage. */
export async function readEnd(file: DiskFile, size: number): Promise<Uint8Array> {
  const from = alignDown(Math.max(0, size - DIRECT_ALIGNMENT), DIRECT_ALIGNMENT)
  const memory = pageAlignedPiece(2 * DIRECT_ALIGNMENT)
  let intactFrom = 0
  const bytesRead = await file.read(from, memory, ({ to }) => {
    intactFrom = to - from
  })
  const length = Math.min(bytesRead, size - from)
  return memory.subarray(Math.max(intactFrom, length - DIRECT_ALIGNMENT), length)
}

/** Reads the last partial block of `length` bytes of data. Returns null if `length` is aligned. */
export async function readPartialBlock(file: DiskFile, length: number): Promise<Uint8Array | null> {
  const from = alignDown(length, DIRECT_ALIGNMENT)
  if (from === length) return null
  const memory = pageAlignedPiece(DIRECT_ALIGNMENT)
  const bytesRead = await file.read(from, file.direct ? memory : memory.subarray(0, length - from))
  assert(bytesRead >= length - from, 'A partial block is in the file')
  return new Uint8Array(memory.subarray(0, length - from))
}
