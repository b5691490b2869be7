// Reads the transaction marker from a stored control batch. Recovery applies every batch in the
// log, so this parser returns null for a malformed record instead of throwing.
import { HEADER_BYTES, int16At, int32At, recordCount } from '../../record/header.ts'

/** The content of a transaction marker (EndTxnMarker.json, ControlRecordType). */
export interface MarkerValue {
  readonly commit: boolean
  readonly coordinatorEpoch: number
}

/**
 * Parses the transaction marker in the control batch `bytes[at, end)`. Returns null for other
 * control records and for a batch that compaction emptied. The caller must verify the CRC first.
 */
export function markerOf(bytes: Uint8Array, at: number, end: number): MarkerValue | null {
  if (recordCount(bytes, at) < 1) return null
  // Skip the length (varint), attributes (one byte), timestamp delta and offset delta (varints).
  let cursor = skipVarint(bytes, at + HEADER_BYTES, end) + 1
  cursor = skipVarint(bytes, cursor, end)
  cursor = skipVarint(bytes, cursor, end)
  // Key: 4 bytes (zigzag 8). Value: int16 version, int32 epoch, perhaps more in later versions.
  if (cursor + 6 > end || bytes[cursor] !== 8) return null
  const type = int16At(bytes, cursor + 3)
  if (type !== 0 && type !== 1) return null
  const value = skipVarint(bytes, cursor + 5, end)
  if (value + 6 > end) return null
  return { commit: type === 1, coordinatorEpoch: int32At(bytes, value + 2) }
}

/** Returns the position after the varint at `at`, or `end` if the varint is truncated. */
function skipVarint(bytes: Uint8Array, at: number, end: number): number {
  let cursor = at
  while (cursor < end && (bytes[cursor] as number) >= 0x80) cursor++
  return Math.min(cursor + 1, end)
}
