// Compares a retried batch with the stored original. Timestamps are ignored, because gateways and
// some clients stamp each attempt anew. Records that compaction has removed are ignored too, and so
// is the codec, which a broker may change.
import { concatBytes, equalBytes } from '../base/bytes.ts'
import { baseOffset, batchLength, isTransactional, recordCount } from './header.ts'
import { readBatch, type BatchRecord } from './reader.ts'
import type { SectionSource } from './section.ts'

/** With `gone`, retention or compaction has left no record of the original. */
export type Comparison = 'same' | 'different' | 'gone'

/** Compares `sent` with the original at offset `base`. `parts` is the result of a read there. */
export function compareBatch(
  parts: readonly Uint8Array[],
  base: number,
  sent: Uint8Array,
  source: SectionSource,
): Comparison {
  const stored = concatBytes(parts)
  if (stored.length === 0 || baseOffset(stored, 0) !== base) return 'gone'
  if (recordCount(stored, 0) === 0) return 'gone'
  if (isTransactional(stored, 0) !== isTransactional(sent, 0)) return 'different'
  const records = [...readBatch(sent, 0, source)]
  for (const record of readBatch(stored.subarray(0, batchLength(stored, 0)), 0, source)) {
    const other = records[record.offset - base]
    if (other === undefined || !isSameRecord(record, other)) return 'different'
  }
  return 'same'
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
