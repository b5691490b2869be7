// Reads and writes uncompressed Kafka record batches, straight from and to text. The broker checks
// stored batches and computes the checksums of new ones.
import { ProcessorError } from '../core/error.ts'
import type { Written } from '../core/graph.ts'
import { NO_HEADERS, type Headers } from '../core/record.ts'
import type { Stored } from '../core/task.ts'
import { decodeText, encodeText } from '../core/values.ts'

const HEADER_BYTES = 61
const LENGTH_END = 12
const CODEC_BITS = 7
const APPEND_TIME_BIT = 8
/** Up to this length a loop copies ASCII faster than the encoder. */
const LOOP_LENGTH_MAX = 256
const NOT_ASCII = /[\u0080-\uffff]/

/** A cursor over the records of a response. */
export class Page implements Stored {
  readonly topic: string
  readonly partition: number
  /** The offset after the page. */
  readonly end: number
  offset = -1
  timestamp = -1
  readonly #bytes: Uint8Array
  readonly #view: DataView
  #at = 0
  #recordEnd = 0
  #batchEnd = 0
  #left = 0
  #baseOffset = 0
  #baseTime = 0
  #isAppendTime = false
  #keyAt = 0

  constructor(place: Pick<Stored, 'topic' | 'partition'>, bytes: Uint8Array, end: number) {
    this.topic = place.topic
    this.partition = place.partition
    this.end = end
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset)
  }

  /** Moves to the next record. Returns false at the end. */
  next(): boolean {
    while (this.#left === 0) {
      if (this.#batchEnd >= this.#bytes.length) return false
      this.#openBatch(this.#batchEnd)
    }
    this.#left--
    this.#at = this.#recordEnd
    this.#recordEnd = this.#varint() + this.#at++
    const delta = this.#varint()
    this.timestamp = this.#baseTime + (this.#isAppendTime ? 0 : delta)
    this.offset = this.#baseOffset + this.#varint()
    this.#keyAt = this.#at
    return true
  }

  key(): string | null {
    this.#seek(0)
    return this.#text()
  }

  text(): string | null {
    this.#seek(1)
    return this.#text()
  }

  bytes(): Uint8Array | null {
    const view = this.fieldView(1)
    return view && new Uint8Array(view)
  }

  /** Returns the bytes of the key (0) or the value (1) within the page. */
  fieldView(field: 0 | 1): Uint8Array | null {
    this.#seek(field)
    const length = this.#varint()
    return length < 0 ? null : this.#bytes.subarray(this.#at, this.#at + length)
  }

  headers(): Headers {
    this.#seek(2)
    const length = this.#varint()
    if (length === 0) return NO_HEADERS
    return Array.from({ length }, () => [this.#text() ?? '', this.#text()])
  }

  #openBatch(at: number): void {
    const view = this.#view
    const attributes = view.getInt16(at + 21)
    this.#isAppendTime = (attributes & APPEND_TIME_BIT) !== 0
    this.#baseOffset = Number(view.getBigInt64(at))
    this.#baseTime = Number(view.getBigInt64(at + (this.#isAppendTime ? 35 : 27)))
    this.#left = view.getInt32(at + 57)
    this.#recordEnd = at + HEADER_BYTES
    this.#batchEnd = at + LENGTH_END + view.getInt32(at + 8)
    if (this.#left > 0 && (attributes & CODEC_BITS) !== 0)
      throw new ProcessorError(`The gateway cannot decompress '${this.topic}': upgrade it`)
  }

  /** Moves to the key, the value or the headers. */
  #seek(field: number): void {
    this.#at = this.#keyAt
    while (field-- > 0) this.#at = Math.max(0, this.#varint()) + this.#at
  }

  #text(): string | null {
    const length = this.#varint()
    return length < 0 ? null : decodeText(this.#bytes, this.#at, (this.#at += length))
  }

  #varint(): number {
    let byte = this.#bytes[this.#at++] as number
    const isNegative = (byte & 1) === 1
    let value = (byte & 127) >> 1
    for (let scale = 64; byte >= 128; scale *= 128) {
      byte = this.#bytes[this.#at++] as number
      value += (byte & 127) * scale
    }
    return isNegative ? -value - 1 : value
  }
}

/** Bytes, or text whose length is that of its bytes. */
type Field = string | Uint8Array | null

const fieldOf = (data: Field): Field =>
  typeof data === 'string' && (data.length > LOOP_LENGTH_MAX || NOT_ASCII.test(data))
    ? encodeText(data)
    : data

function varintBytes(value: number): number {
  let bytes = 1
  for (let limit = 64; value >= limit || value < -limit; limit *= 128) bytes++
  return bytes
}

const fieldBytes = (field: Field): number =>
  field === null ? 1 : varintBytes(field.length) + field.length

const NO_FIELDS: readonly Field[] = []

/** The content of a record. */
export type Content = Omit<Written, 'origin'>

/** Returns at least the size of a batch with only this record. */
export const sizeAlone = ({ key, value, headers }: Content): number =>
  [key, value, ...headers.flat()].reduce(
    (sum, field) => sum + fieldBytes(fieldOf(field)),
    HEADER_BYTES + 12,
  )

/** Builds one batch. */
export class BatchBuilder {
  size: number = HEADER_BYTES
  #bytes = new Uint8Array(1024)
  #count = 0
  #baseTime = 0
  #maxTime = 0

  /** Adds a record, unless the batch would exceed `bytesMax`. */
  add(record: Content, bytesMax: number): boolean {
    const { timestamp, headers } = record
    if (this.#count === 0) this.#baseTime = timestamp
    const delta = timestamp - this.#baseTime
    const key = fieldOf(record.key)
    const value = fieldOf(record.value)
    const rest = headers.length === 0 ? NO_FIELDS : headers.flat().map(fieldOf)
    let length = 1 + varintBytes(delta) + varintBytes(this.#count) + varintBytes(headers.length)
    length += fieldBytes(key) + fieldBytes(value)
    for (const field of rest) length += fieldBytes(field)
    const end = this.size + varintBytes(length) + length
    if (end > bytesMax) return false
    if (end > this.#bytes.length) {
      const bytes = new Uint8Array(Math.min(bytesMax, 2 * end))
      bytes.set(this.#bytes)
      this.#bytes = bytes
    }
    this.#varint(length)
    this.size++ // attributes
    this.#varint(delta)
    this.#varint(this.#count++)
    this.#field(key)
    this.#field(value)
    this.#varint(headers.length)
    for (const field of rest) this.#field(field)
    this.#maxTime = Math.max(this.#maxTime, timestamp)
    return true
  }

  /** Returns a view of the batch, without a producer or a checksum. */
  finish(): Uint8Array {
    const view = new DataView(this.#bytes.buffer)
    view.setInt32(8, this.size - LENGTH_END)
    view.setInt8(16, 2) // magic
    view.setInt32(23, this.#count - 1) // last offset delta
    view.setBigInt64(27, BigInt(this.#baseTime))
    view.setBigInt64(35, BigInt(this.#maxTime))
    view.setInt32(57, this.#count)
    return this.#bytes.subarray(0, this.size)
  }

  #field(field: Field): void {
    this.#varint(field === null ? -1 : field.length)
    if (field === null) return
    const bytes = this.#bytes
    const { size } = this
    if (typeof field !== 'string') bytes.set(field, size)
    else for (let at = 0; at < field.length; at++) bytes[size + at] = field.charCodeAt(at)
    this.size += field.length
  }

  #varint(value: number): void {
    let rest = value < 0 ? -2 * value - 1 : 2 * value
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.#bytes[this.size++] = (rest & 127) | 128
    this.#bytes[this.size++] = rest
  }
}
