// The records of one request for one partition. They are either a list of records or the lines of a
// body, which need no object per line. Both can be read from any cursor, so a request can span
// several batches, share a batch, or be retried after its batch is rejected.
import { RECORD_OVERHEAD_BYTES } from '../../src/record/batch-writer.ts'
import type { BatchWriter, RecordParts } from '../../src/record/batch-writer.ts'
import type { NewRecord } from '../../src/record/builder.ts'
import { LineCursor, type JsonLines } from '../json/json-lines.ts'

/** Maximum records per batch. Bounds the memory that a reader needs for one batch. */
const BATCH_RECORDS_MAX = 100_000

/** Records to append to one partition, addressed by an opaque numeric cursor. */
export interface Records {
  readonly count: number
  /** Approximate memory use. */
  readonly bytes: number
  /** Upper bound on the encoded size of the largest record. */
  readonly bytesMax: number
  /** The cursor after the last record. The first record is at 0. */
  readonly end: number
  /**
   * Adds records from the cursor `at` while `batch` stays within `batchBytesMax`. An empty batch
   * always takes one record. Returns the cursor of the first record not added.
   */
  fill(batch: BatchWriter, at: number, batchBytesMax: number): number
}

/** Whether a record of at most `bytes` fits in the batch. */
const hasRoom = (batch: BatchWriter, bytes: number, batchBytesMax: number): boolean =>
  batch.count === 0 || (batch.size + bytes <= batchBytesMax && batch.count < BATCH_RECORDS_MAX)

/** A list of parsed records. The cursor is an index. */
export class RecordList implements Records {
  readonly count: number
  readonly end: number
  readonly bytes: number
  readonly bytesMax: number
  readonly #records: readonly NewRecord[]

  constructor(records: readonly NewRecord[]) {
    this.#records = records
    this.count = records.length
    this.end = records.length
    let bytes = 0
    let largest = 0
    for (const record of records) {
      const size = sizeOf(record)
      bytes += size
      if (size > largest) largest = size
    }
    this.bytes = bytes
    this.bytesMax = largest
  }

  fill(batch: BatchWriter, at: number, batchBytesMax: number): number {
    for (let index = at; index < this.end; index++) {
      const record = this.#records[index] as NewRecord
      if (!hasRoom(batch, sizeOf(record), batchBytesMax)) return index
      const { timestampMs, key, value: bytes, headers = [] } = record
      batch.put({ timestampMs, key, bytes, from: 0, end: bytes?.length ?? 0, headers })
    }
    return this.end
  }
}

function sizeOf({ key, value, headers }: NewRecord): number {
  let size = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  if (headers === undefined) return size
  for (const header of headers) size += 10 + header.key.length + (header.value?.length ?? 0)
  return size
}

/** The lines of a body. Each line is one value. The cursor is a byte position. */
export class Lines implements Records {
  readonly count: number
  readonly end: number
  readonly bytes: number
  readonly bytesMax: number
  readonly #text: Uint8Array
  readonly #parts: RecordParts

  /** All lines have the same key and time. The text must not change until they are appended. */
  constructor(lines: JsonLines, key: Uint8Array | null, timestampMs: number) {
    const { text } = lines
    this.#text = text
    this.#parts = { timestampMs, key, bytes: text, from: 0, end: 0, headers: [] }
    this.count = lines.count
    this.end = text.length
    this.bytes = text.length
    this.bytesMax = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + lines.lineBytesMax
  }

  fill(batch: BatchWriter, at: number, batchBytesMax: number): number {
    const parts = this.#parts
    const overhead = RECORD_OVERHEAD_BYTES + (parts.key?.length ?? 0)
    for (const line = new LineCursor(this.#text, at); line.next();) {
      const { from, end } = line
      if (!hasRoom(batch, overhead + end - from, batchBytesMax)) return from
      parts.from = from
      parts.end = end
      batch.put(parts)
    }
    return this.end
  }
}
