// The records of one request for one partition. They are either a list of records or the lines of a
// body, which need no object per line. Both can be read from any cursor, so a request can span
// several batches, share a batch, or be retried after its batch is rejected.
import { bomLength } from '../../src/base/text.ts'
import { RECORD_OVERHEAD_BYTES } from '../../src/record/batch-writer.ts'
import type { BatchWriter, RecordParts } from '../../src/record/batch-writer.ts'
import type { NewRecord } from '../../src/record/builder.ts'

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

const NEWLINE = 10
const RETURN = 13

/**
 * The lines of a UTF-8 body. Each non-empty line, without its LF or CR LF, is one value. The cursor
 * is a byte position.
 */
export class Lines implements Records {
  readonly count: number
  readonly end: number
  readonly bytesMax: number
  readonly #body: Uint8Array
  /** The position after the byte order mark, if any. */
  readonly #start: number
  readonly #parts: RecordParts

  /** All lines have the same key and time. The body must not change until they are appended. */
  constructor(body: Uint8Array, key: Uint8Array | null, timestampMs: number) {
    this.#body = body
    this.#parts = { timestampMs, key, bytes: body, from: 0, end: 0, headers: [] }
    let count = 0
    let largest = 0
    this.#start = bomLength(body)
    for (let from = this.#start; from < body.length;) {
      const newline = newlineAt(body, from)
      const size = lineEnd(body, from, newline) - from
      if (size > 0) count++
      if (size > largest) largest = size
      from = newline + 1
    }
    this.count = count
    this.end = body.length
    this.bytesMax = RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + largest
  }

  get bytes(): number {
    return this.#body.length
  }

  fill(batch: BatchWriter, at: number, batchBytesMax: number): number {
    const body = this.#body
    const parts = this.#parts
    const overhead = RECORD_OVERHEAD_BYTES + (parts.key?.length ?? 0)
    for (let from = Math.max(at, this.#start); from < body.length;) {
      const newline = newlineAt(body, from)
      const end = lineEnd(body, from, newline)
      if (end > from) {
        if (!hasRoom(batch, overhead + end - from, batchBytesMax)) return from
        parts.from = from
        parts.end = end
        batch.put(parts)
      }
      from = newline + 1
    }
    return this.end
  }
}

function newlineAt(body: Uint8Array, from: number): number {
  const at = body.indexOf(NEWLINE, from)
  return at < 0 ? body.length : at
}

/** Returns the end of the line `[from, newline)`, excluding a trailing carriage return. */
function lineEnd(body: Uint8Array, from: number, newline: number): number {
  return newline > from && body[newline - 1] === RETURN ? newline - 1 : newline
}
