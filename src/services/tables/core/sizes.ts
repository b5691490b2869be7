// Upper bounds of the size of a table's records, and the division of a load into batches that fit
// max.message.bytes. A write within these bounds is never refused for its size.
import { HEADER_BYTES } from '../../../record/header.ts'
import type { Change } from '../ports/tables.ts'
import type { NewRow } from './record.ts'

/** An upper bound of a record's lengths, deltas and header names. */
export const RECORD_OVERHEAD_BYTES = 96
/** An upper bound of a codec's framing. */
const FRAME_BYTES = 64

/** An upper bound of the record of a row. */
export const sizeOf = (row: Pick<NewRow, 'key' | 'value' | 'contentType' | 'causal'>): number =>
  RECORD_OVERHEAD_BYTES +
  row.key.length +
  (row.value?.length ?? 0) +
  (row.contentType?.length ?? 0) +
  (row.causal?.length ?? 0)

/** The largest batch that fits after the topic's compression, which can add a sixth. */
export const roomOf = (maxBytes: number, compression: string): number =>
  ['producer', 'none', 'uncompressed'].includes(compression)
    ? maxBytes
    : (maxBytes * 6) / 7 - FRAME_BYTES

/** Divides puts and deletes into batches of `room` bytes. Returns null if one may not fit alone. */
export function divide(changes: readonly Change[], room: number): Change[][] | null {
  const batches: Change[][] = []
  let left = 0
  for (const change of changes) {
    const { bytes: value = null, contentType = null } = change.value ?? {}
    const bytes = sizeOf({ key: change.key, value, contentType, causal: null })
    if (bytes > left) {
      batches.push([])
      left = room - HEADER_BYTES
    }
    if ((left -= bytes) < 0) return null
    batches.at(-1)?.push(change)
  }
  return batches
}
