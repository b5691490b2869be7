// Realigns buffers to batch boundaries. Reads from the write cache or the archive return buffers
// that may split a batch. Sockets accept that, but decoders need each batch to be contiguous. Only
// batches that span a boundary are copied.
import { assert, must } from '../base/assert.ts'
import { HEADER_BYTES, LOG_OVERHEAD_BYTES, batchLength } from './header.ts'

/** Returns the same bytes with no batch split across parts. The input must not end mid-batch. */
export function wholeBatches(buffers: readonly Uint8Array[]): readonly Uint8Array[] {
  const parts = mergeAdjacent(buffers)
  if (parts.length <= 1) return parts
  const whole: Uint8Array[] = []
  let index = 0
  let at = 0
  while (index < parts.length) {
    const part = must(parts[index], 'part')
    const end = completeBatchesEnd(part, at)
    if (end > at) whole.push(part.subarray(at, end))
    at = end
    if (end < part.length) {
      const length = batchLength(copyAcross(parts, index, at, LOG_OVERHEAD_BYTES), 0)
      assert(length >= HEADER_BYTES, 'A batch in the log has a header')
      whole.push(copyAcross(parts, index, at, length))
      at += length
    }
    for (let size = part.length; index < parts.length && at >= size;) {
      at -= size
      index++
      size = parts[index]?.length ?? 0
    }
  }
  return whole
}

/** Merges views that are adjacent in the same buffer, such as the blocks of one read. */
function mergeAdjacent(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const runs: Uint8Array[] = []
  for (const part of parts) {
    const last = runs.at(-1)
    if (last?.buffer === part.buffer && last.byteOffset + last.length === part.byteOffset) {
      const length = last.length + part.length
      runs[runs.length - 1] = new Uint8Array(part.buffer, last.byteOffset, length)
    } else runs.push(part)
  }
  return runs
}

/** Returns the end of the last complete batch in `part`, scanning from the batch at `at`. */
function completeBatchesEnd(part: Uint8Array, at: number): number {
  let end = at
  while (part.length - end >= LOG_OVERHEAD_BYTES) {
    const next = end + batchLength(part, end)
    assert(next > end, 'A batch in the log has a length')
    if (next > part.length) break
    end = next
  }
  return end
}

/** Copies `count` bytes, starting at `parts[index][at]`. */
function copyAcross(
  parts: readonly Uint8Array[],
  index: number,
  at: number,
  count: number,
): Uint8Array {
  const bytes = new Uint8Array(count)
  let from = at
  for (let filled = 0, i = index; filled < count; i++) {
    const piece = must(parts[i], 'part').subarray(from, from + count - filled)
    bytes.set(piece, filled)
    filled += piece.length
    from = 0
  }
  return bytes
}
