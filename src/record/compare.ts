// Compares a retried batch with the stored original. Timestamps are ignored because most default to
// the arrival time of the request. Records that compaction or retention has removed are ignored
// too.
import { equalBytes } from '../base/bytes.ts'
import { baseOffset, batchLength } from './header.ts'
import { readBatch } from './reader.ts'
import type { BatchRecord } from './reader.ts'
import type { SectionSource } from './section.ts'

/**
 * Whether the first batch in `stored` has the same records as `sent`. Also returns true if that
 * batch does not start at the offset `base`, because the original is then gone.
 */
export function isSameBatch(
  stored: Uint8Array | undefined,
  base: number,
  sent: Uint8Array,
  source: SectionSource,
): boolean {
  if (stored === undefined || stored.length === 0 || baseOffset(stored, 0) !== base) return true
  const batch = stored.subarray(0, batchLength(stored, 0))
  const records = [...readBatch(sent, 0, source)]
  for (const record of readBatch(batch, 0, source)) {
    const other = records[record.offset - base]
    if (other === undefined || !isSameRecord(record, other)) return false
  }
  return true
}

function isSameRecord(a: BatchRecord, b: BatchRecord): boolean {
  if (!isSameField(a.key, b.key) || !isSameField(a.value, b.value)) return false
  if (a.headers.length !== b.headers.length) return false
  return a.headers.every(({ key, value }, index) => {
    const header = b.headers[index]
    return header !== undefined && equalBytes(key, header.key) && isSameField(value, header.value)
  })
}

function isSameField(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : equalBytes(a, b)
}
