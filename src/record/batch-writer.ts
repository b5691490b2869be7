// Builds an uncompressed batch incrementally in a reusable buffer. The gateway uses it to combine
// records from many requests. Values are passed as ranges of a larger buffer, so the lines of a
// request body need no allocation each. The output is byte-identical to that of `buildBatch`.
import { assert } from '../base/assert.ts'
import type { Crypto } from '../ports/crypto.ts'
import { putHeader, putChecksum } from './builder.ts'
import type { BatchOptions } from './builder.ts'
import type { RecordHeader } from './cursor.ts'
import { HEADER_BYTES, NONE } from './header.ts'
import { fieldBytes, varlongBytes } from './sizes.ts'

/** The input of `BatchWriter.put`. The caller may reuse the object for the next record. */
export interface RecordParts {
  /** Milliseconds since 1970, or -1 for none. */
  timestampMs: number
  key: Uint8Array | null
  /** The buffer that contains the value, or null for a null value. */
  bytes: Uint8Array | null
  /** The value is `bytes[from, end)`. */
  from: number
  end: number
  headers: readonly RecordHeader[]
}

/** The producer id, epoch and sequence by which the log deduplicates a batch. */
export type ProducerFields = Pick<BatchOptions, 'producerId' | 'producerEpoch' | 'baseSequence'>

/** An upper bound on a record's size excluding its key, value and headers. */
export const RECORD_OVERHEAD_BYTES: number = 1 + 5 * 5 + 10
/** Up to this size, a loop copies faster than `set`. */
const LOOP_BYTES_MAX = 32
const INITIAL_CAPACITY = 4096

/** Accumulates records into one batch. */
export class BatchWriter {
  readonly #crypto: Pick<Crypto, 'crc32c'>
  #bytes: Uint8Array = new Uint8Array(INITIAL_CAPACITY)
  #at = HEADER_BYTES
  #count = 0
  #baseTimestamp = NONE
  #maxTimestamp = NONE

  constructor(crypto: Pick<Crypto, 'crc32c'>) {
    this.#crypto = crypto
  }

  /** The number of records added. */
  get count(): number {
    return this.#count
  }

  /** The current batch size in bytes, including the header. */
  get size(): number {
    return this.#at
  }

  /** The size of the underlying buffer in bytes. */
  get capacity(): number {
    return this.#bytes.length
  }

  /** Starts a new batch in the same buffer. Invalidates the view returned by `finish`. */
  reset(): void {
    this.#at = HEADER_BYTES
    this.#count = 0
    this.#maxTimestamp = NONE
  }

  /** Appends a record. */
  put(record: RecordParts): void {
    const { timestampMs, key, bytes, headers } = record
    if (this.#count === 0) this.#baseTimestamp = timestampMs
    if (timestampMs > this.#maxTimestamp) this.#maxTimestamp = timestampMs
    const delta = timestampMs - this.#baseTimestamp
    const valueBytes = record.end - record.from
    assert(valueBytes >= 0, 'A value ends before it begins')
    let size = 2 + varlongBytes(delta) + varlongBytes(this.#count) + fieldBytes(key)
    size += bytes === null ? 0 : varlongBytes(valueBytes) + valueBytes - 1
    size += headers.length === 0 ? 1 : headersBytes(headers)
    this.#reserve(size + 5)
    this.#varlong(size)
    const from = this.#at
    this.#bytes[this.#at++] = 0
    this.#varlong(delta)
    this.#varlong(this.#count++)
    this.#field(key)
    if (bytes === null) this.#varlong(-1)
    else {
      this.#varlong(valueBytes)
      this.#copy(bytes, record.from, record.end)
    }
    this.#varlong(headers.length)
    for (const header of headers) {
      this.#field(header.key)
      this.#field(header.value)
    }
    assert(this.#at - from === size, 'A record does not match its computed size')
  }

  /** Writes the header and checksum. Returns a view of the batch, valid until `reset`. */
  finish(producer: ProducerFields = {}): Uint8Array {
    assert(this.#count > 0, 'A batch has records')
    const batch = this.#bytes.subarray(0, this.#at)
    putHeader(batch, {
      ...producer,
      attributes: 0,
      lastOffsetDelta: this.#count - 1,
      baseTimestamp: this.#baseTimestamp,
      maxTimestamp: this.#maxTimestamp,
      recordCount: this.#count,
    })
    putChecksum(batch, this.#crypto)
    return batch
  }

  #reserve(count: number): void {
    const required = this.#at + count
    if (required <= this.#bytes.length) return
    const grown = new Uint8Array(Math.max(required, this.#bytes.length * 2))
    grown.set(this.#bytes.subarray(0, this.#at))
    this.#bytes = grown
  }

  /** Writes a safe integer as a zigzag varint. */
  #varlong(value: number): void {
    const bytes = this.#bytes
    let rest = value < 0 ? -value * 2 - 1 : value * 2
    while (rest > 0x7fffffff) {
      bytes[this.#at++] = (rest % 128) | 0x80
      rest = Math.floor(rest / 128)
    }
    while (rest > 0x7f) {
      bytes[this.#at++] = rest | 0x80
      rest >>>= 7
    }
    bytes[this.#at++] = rest
  }

  #field(field: Uint8Array | null): void {
    this.#varlong(field === null ? -1 : field.length)
    if (field !== null) this.#copy(field, 0, field.length)
  }

  #copy(from: Uint8Array, start: number, end: number): void {
    const bytes = this.#bytes
    let at = this.#at
    if (end - start > LOOP_BYTES_MAX) {
      bytes.set(start === 0 && end === from.length ? from : from.subarray(start, end), at)
      at += end - start
    } else for (let i = start; i < end; i++) bytes[at++] = from[i] as number
    this.#at = at
  }
}

function headersBytes(headers: readonly RecordHeader[]): number {
  let size = varlongBytes(headers.length)
  for (const { key, value } of headers) size += fieldBytes(key) + fieldBytes(value)
  return size
}
