// Detects reads that contain only empty batches. Compaction, a restore and a failover leave such
// batches for a range of offsets. A read consists of parts that may split a batch anywhere, even
// inside its header.
//
// KafkaJS repeats a fetch forever if the response has only empty batches. A read therefore skips to
// the next records. If there are none, the view remembers the range. The next fetch there waits,
// and returns the empty batches at its timeout.
import { must } from '../../base/assert.ts'
import { Field, HEADER_BYTES, LOG_OVERHEAD_BYTES, int32At } from '../../record/header.ts'

/** Whether any batch in `parts` contains a record. The first batch almost always does. */
export function hasRecords(parts: readonly Uint8Array[]): boolean {
  let part = 0
  /** Position of the next batch, relative to the start of `part`. */
  let at = 0
  while (part < parts.length) {
    if (int32In(parts, part, at + Field.recordCount) > 0) return true
    const length = int32In(parts, part, at + Field.length) + LOG_OVERHEAD_BYTES
    // Damaged bytes are not an empty batch.
    if (length < HEADER_BYTES) return true
    at += length
    for (; part < parts.length; part++) {
      const size = must(parts[part], 'Part index is out of range').length
      if (at < size) break
      at -= size
    }
  }
  return false
}

/** Reads the int32 at `at`, relative to the start of `part`. It may extend into later parts. */
function int32In(parts: readonly Uint8Array[], part: number, at: number): number {
  const first = must(parts[part], 'Part index is out of range')
  if (at + 4 <= first.length) return int32At(first, at)
  let value = 0
  for (let i = 0; i < 4; i++) value = (value << 8) | byteIn(parts, part, at + i)
  return value
}

function byteIn(parts: readonly Uint8Array[], part: number, at: number): number {
  let rest = at
  for (let i = part; i < parts.length; i++) {
    const bytes = must(parts[i], 'Part index is out of range')
    if (rest < bytes.length) return bytes[rest] as number
    rest -= bytes.length
  }
  return 0
}
