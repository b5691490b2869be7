// The stored form of a row. It is one blob, so a get reads one column and crosses to the main
// thread without being decoded. SQLite has no checksums, so each body has one over itself and its
// key. Integers are big-endian.
//
//   CRC-32C u32 · flags u8 · revision f64 · timestamp f64 · [expiry f64]
//   · [content type length u8, ASCII] · [causal length u32, bytes] · value
import { OperatingError } from '../../../../base/errors.ts'
import { KiB } from '../../../../base/units.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import { int32At } from '../../../../record/header.ts'
import type { Row } from '../../ports/table-index.ts'
import { keyId } from '../record.ts'

const Flag = { value: 1, expiry: 2, contentType: 4, causal: 8 } as const
const FLAGS_AT = 4
const REVISION_AT = 5
const TIMESTAMP_AT = 13
const FIXED_BYTES = 21

/** Computes a CRC-32C. */
export type Checksum = Crypto['crc32c']

const scratch = new Uint8Array(16 * KiB)
const number = new DataView(new ArrayBuffer(8))
const numberBytes = new Uint8Array(number.buffer)

/** The error for damage that SQLite has not noticed. */
export const damaged = (what: string): OperatingError =>
  new OperatingError('corrupt', `Cannot read the index of a table: ${what}`)

/** Encodes a row. The result is a view that is valid until the next call. */
export function encodeBody(row: Row, checksum: Checksum): Uint8Array {
  const { expiresMs, contentType, causal, value } = row
  const size =
    FIXED_BYTES +
    (expiresMs === null ? 0 : 8) +
    (contentType === null ? 0 : 1 + contentType.length) +
    (causal === null ? 0 : 4 + causal.length) +
    (value?.length ?? 0)
  const body = size <= scratch.length ? scratch.subarray(0, size) : new Uint8Array(size)
  let flags = value === null ? 0 : Flag.value
  putFloat(body, REVISION_AT, row.revision)
  let at = putFloat(body, TIMESTAMP_AT, row.timestampMs)
  if (expiresMs !== null) {
    flags |= Flag.expiry
    at = putFloat(body, at, expiresMs)
  }
  if (contentType !== null) {
    flags |= Flag.contentType
    body[at++] = contentType.length
    for (let i = 0; i < contentType.length; i++) body[at++] = contentType.charCodeAt(i)
  }
  if (causal !== null) {
    flags |= Flag.causal
    body.set(causal, putInt32(body, at, causal.length))
    at += 4 + causal.length
  }
  if (value !== null) body.set(value, at)
  body[FLAGS_AT] = flags
  putInt32(body, 0, checksum(body.subarray(FLAGS_AT), checksum(row.key)))
  return body
}

/** Returns `body`, or throws `corrupt` if it is not the intact body of `key`. */
export function verifyBody(key: unknown, body: unknown, checksum: Checksum): Uint8Array {
  if (key instanceof Uint8Array && body instanceof Uint8Array && body.length >= FIXED_BYTES) {
    if (checksum(body.subarray(FLAGS_AT), checksum(key)) === int32At(body, 0) >>> 0) return body
  }
  throw damaged('a row has a wrong checksum')
}

/** Decodes a verified body. The row borrows its bytes. */
export function decodeBody(key: Uint8Array, body: Uint8Array): Row {
  const flags = body[FLAGS_AT] as number
  let at = FIXED_BYTES
  const take = (length: number): Uint8Array => body.subarray(at, (at += length))
  return {
    key,
    revision: floatAt(body, REVISION_AT),
    timestampMs: floatAt(body, TIMESTAMP_AT),
    expiresMs: flags & Flag.expiry ? floatAt(take(8), 0) : null,
    contentType: flags & Flag.contentType ? keyId(take(body[at++] as number)) : null,
    causal: flags & Flag.causal ? take(int32At(take(4), 0)) : null,
    value: flags & Flag.value ? body.subarray(at) : null,
  }
}

function putFloat(bytes: Uint8Array, at: number, value: number): number {
  number.setFloat64(0, value)
  for (let i = 0; i < 8; i++) bytes[at + i] = numberBytes[i] as number
  return at + 8
}

function floatAt(bytes: Uint8Array, at: number): number {
  for (let i = 0; i < 8; i++) numberBytes[i] = bytes[at + i] as number
  return number.getFloat64(0)
}

function putInt32(bytes: Uint8Array, at: number, value: number): number {
  for (let i = 0; i < 4; i++) bytes[at + i] = value >>> (24 - 8 * i)
  return at + 4
}
