// Encodes uncompressed Kafka record batches (magic 2), which a gateway stores as they are. A batch
// carries its producer's id and sequence, so the log itself rejects duplicates and reordering.
import { bytesOfData, type Data, type NewRecord } from '../records.ts'

/** A record whose fields are copied and encoded, except those that depend on its batch. */
export interface EncodedRecord {
  readonly timestampMs: number
  /** Key, value and headers. */
  readonly fields: Uint8Array
}

/** The place of a batch in its producer's sequence. */
export interface Stamp {
  readonly producerId: number
  readonly sequence: number
}

/** Upper bound on the bytes that a batch adds to a record's fields. */
export const RECORD_OVERHEAD_BYTES = 20
const HEADER_BYTES = 61
const VARINT_BYTES_MAX = 8
const CHECKSUM_FROM = 21

/** Encodes a record with the bytes of its key. Throws TypeError for an invalid record. */
export function encodeRecord(record: NewRecord, key: Uint8Array | null): EncodedRecord {
  const { value, headers = [], timestamp = Date.now() } = record
  // Data or a list in place of a record would be stored as a record without a value.
  if (key === null && value === undefined)
    throw new TypeError('A record must have a key or a value')
  const pairs = (Array.isArray(headers) ? headers : Object.entries(headers)) as [string, Data][]
  const parts = [key, bytesOfData(value), ...pairs.flatMap((pair) => pair.map(bytesOfData))]
  const size = parts.reduce((sum, part) => sum + VARINT_BYTES_MAX + (part?.length ?? 0), 0)
  const bytes = new Uint8Array(size + VARINT_BYTES_MAX)
  let at = 0
  for (const [index, part] of parts.entries()) {
    at = putVarint(bytes, at, part?.length ?? -1)
    if (part !== null) bytes.set(part, at)
    at += part?.length ?? 0
    if (index === 1) at = putVarint(bytes, at, pairs.length)
  }
  return { timestampMs: timeOf(timestamp), fields: bytes.subarray(0, at) }
}

function timeOf(timestamp: number | string): number {
  // Date.parse would read a time without a zone as local time.
  const hasZone = /^\d{4}-\d\d-\d\d([T ].+(Z|UTC|[+-]\d\d:?\d\d))?$/.test(String(timestamp))
  const ms = hasZone ? Date.parse(String(timestamp)) : Number(timestamp)
  if (Number.isInteger(ms) && ms >= 0 && ms < 2 ** 51) return ms
  throw new TypeError('A timestamp must be Unix ms or a time like 2026-01-01T00:00:00Z')
}

/** Encodes at least one record as a batch. */
export function encodeBatch(
  records: readonly EncodedRecord[],
  { producerId, sequence }: Stamp,
): Uint8Array<ArrayBuffer> {
  const size = records.reduce((sum, { fields }) => sum + RECORD_OVERHEAD_BYTES + fields.length, 0)
  const bytes = new Uint8Array(HEADER_BYTES + size)
  const prefix = new Uint8Array(RECORD_OVERHEAD_BYTES)
  const baseMs = records[0]?.timestampMs ?? 0
  let maxMs = baseMs
  let at = HEADER_BYTES
  for (const [index, { timestampMs, fields }] of records.entries()) {
    // The first byte holds the record's attributes, which are 0.
    const length = putVarint(prefix, putVarint(prefix, 1, timestampMs - baseMs), index)
    at = putVarint(bytes, at, length + fields.length)
    bytes.set(prefix.subarray(0, length), at)
    bytes.set(fields, at + length)
    at += length + fields.length
    maxMs = Math.max(maxMs, timestampMs)
  }
  const view = new DataView(bytes.buffer)
  view.setInt32(8, at - 12) // length
  view.setInt32(12, -1) // leader epoch
  view.setInt8(16, 2) // magic
  view.setInt32(23, records.length - 1) // last offset delta
  view.setBigInt64(27, BigInt(baseMs))
  view.setBigInt64(35, BigInt(maxMs))
  view.setBigInt64(43, BigInt(producerId))
  view.setInt32(53, sequence)
  view.setInt32(57, records.length)
  view.setInt32(17, crc32c(bytes.subarray(CHECKSUM_FROM, at)))
  return bytes.subarray(0, at)
}

/** States that brokers have acknowledged all earlier batches. See record/named-producers.ts. */
export function markFollowsLog(batch: Uint8Array): void {
  batch[15] = 0xfe // a leader epoch of -2
}

/** Writes a zigzag varint and returns the position after it. */
function putVarint(bytes: Uint8Array, at: number, value: number): number {
  let rest = value < 0 ? -2 * value - 1 : 2 * value
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes[at++] = (rest % 128) + 128
  bytes[at] = rest
  return at + 1
}

let crcTable: Int32Array | undefined

function crc32c(bytes: Uint8Array): number {
  const table = (crcTable ??= Int32Array.from({ length: 256 }, (_, entry) => {
    for (let bit = 0; bit < 8; bit++) entry = (entry >>> 1) ^ (entry & 1 ? 0x82f63b78 : 0)
    return entry
  }))
  let crc = -1
  for (let at = 0; at < bytes.length; at++) {
    crc = (table[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8)
  }
  return ~crc
}
