// Checks the structure of a produced batch's uncompressed records and finds their timestamp range.
// validate.ts applies the topic's rules to the result. This code runs for every produced record, so
// it does not allocate or copy, and its fast path uses only 32-bit arithmetic.
//
// Each field is checked against the end of its record, and each record against the end of the
// section. Lengths and offset deltas of 2^27 or more are rejected, since no request is that large.
//
// Record layout (a length of -1 means null):
//   varint length, int8 attributes, varlong timestamp delta, varint offset delta,
//   varint key length, key, varint value length, value, varint header count,
//   and per header: varint key length, key, varint value length, value
import { assert } from '../base/assert.ts'

/** The smallest body a record can have: six fields of one byte. */
const BODY_BYTES_MIN = 6

const LONG = 'A record is longer than its batch'
const SHORT = 'A record is shorter than its fields'
const NUMBER = 'A record has a malformed number'
const NEGATIVE = 'A record has a negative length'

/** Why a section is malformed. */
export type WalkFault =
  | null
  | 'A record is longer than its batch'
  | 'A record is shorter than its fields'
  | 'A record is longer than its fields'
  | 'A record has a malformed number'
  | 'A record has a negative length'
  | 'A record is out of order'
  | 'A batch has more bytes than its records'

/** The reusable result of `walkRecords`. Timestamps are relative to the base timestamp. */
export class Walk {
  /** The timestamp delta of the last record parsed by `walkRecord`. */
  delta = 0
  /** Whether that record's key is null. */
  keyIsNull = false
  /** Null if the section is well formed. Otherwise only `faultIndex` is also valid. */
  fault: WalkFault = null
  /** Index of the record at fault; the record count for trailing bytes. */
  faultIndex = -1
  /** Smallest timestamp delta in ms; 0 without records. */
  minDelta = 0
  /** Largest timestamp delta in ms; 0 without records. */
  maxDelta = 0
  /** Index of the first record that has the largest delta; -1 without records. */
  maxIndex = -1
  /** Index of the first record whose key is null; -1 when all have keys. */
  nullKeyIndex = -1
}

/**
 * Checks `count` records in `bytes[from, end)`, stores the result in `walk`, and returns whether
 * they are well formed. Offset deltas must be 0, 1, 2, … and the last record must end at `end`.
 *
 * The fast path handles records with one- or two-byte varints and no headers. Any other record goes
 * to `walkRecord`, which decides whether it is malformed. The loop is inlined by hand, because
 * calls or redundant checks double its run time.
 */
export function walkRecords(
  bytes: Uint8Array,
  from: number,
  end: number,
  count: number,
  walk: Walk,
): boolean {
  assert(from >= 0 && from <= end, 'Records begin outside the bytes')
  assert(end <= bytes.length, 'Records end outside the bytes')
  let at = from
  let minDelta = 0
  let maxDelta = 0
  let maxIndex = -1
  let nullKeyIndex = -1
  for (let index = 0; index < count; index++) {
    const recordAt = at
    fastPath: {
      // Length. A body of six bytes makes every read up to the key length's first byte safe.
      if (end - at < 2 + BODY_BYTES_MIN) break fastPath
      let raw = bytes[at++] as number
      if (raw > 0x7f) {
        const second = bytes[at++] as number
        if (second > 0x7f) break fastPath
        raw = (raw & 0x7f) | (second << 7)
      }
      const stop = at + unzigzag(raw)
      if (stop > end || stop - at < BODY_BYTES_MIN) break fastPath
      // Timestamp delta, after the unused attributes byte.
      raw = bytes[at + 1] as number
      at += 2
      if (raw > 0x7f) {
        const second = bytes[at++] as number
        if (second > 0x7f) break fastPath
        raw = (raw & 0x7f) | (second << 7)
      }
      const delta = unzigzag(raw)
      // Offset delta.
      raw = bytes[at++] as number
      if (raw > 0x7f) {
        const second = bytes[at++] as number
        if (second > 0x7f) break fastPath
        raw = (raw & 0x7f) | (second << 7)
      }
      if (raw !== index << 1 || at + 2 >= stop) break fastPath
      // Key.
      raw = bytes[at++] as number
      if (raw > 0x7f) {
        const second = bytes[at++] as number
        if (second > 0x7f) break fastPath
        raw = (raw & 0x7f) | (second << 7)
      }
      const keyIsNull = raw === 1
      if ((raw & 1) === 0) at += raw >>> 1
      else if (!keyIsNull) break fastPath
      // Value.
      if (at + 1 >= stop) break fastPath
      raw = bytes[at++] as number
      if (raw > 0x7f) {
        const second = bytes[at++] as number
        if (second > 0x7f) break fastPath
        raw = (raw & 0x7f) | (second << 7)
      }
      if ((raw & 1) === 0) at += raw >>> 1
      else if (raw !== 1) break fastPath
      // The last byte must be a header count of 0.
      if (at !== stop - 1 || bytes[at] !== 0) break fastPath
      at = stop
      if (keyIsNull && nullKeyIndex < 0) nullKeyIndex = index
      if (index > 0) {
        if (delta > maxDelta) {
          maxDelta = delta
          maxIndex = index
        } else if (delta < minDelta) minDelta = delta
        continue
      }
      minDelta = delta
      maxDelta = delta
      maxIndex = 0
      continue
    }
    at = walkRecord(bytes, recordAt, end, index, walk)
    if (at < 0) return false
    const delta = walk.delta
    if (walk.keyIsNull && nullKeyIndex < 0) nullKeyIndex = index
    if (index === 0 || delta > maxDelta) {
      maxDelta = delta
      maxIndex = index
    }
    if (index === 0 || delta < minDelta) minDelta = delta
  }
  if (at !== end) {
    fail(walk, 'A batch has more bytes than its records', count)
    return false
  }
  walk.fault = null
  walk.minDelta = minDelta
  walk.maxDelta = maxDelta
  walk.maxIndex = maxIndex
  walk.nullKeyIndex = nullKeyIndex
  return true
}

/**
 * The slow path. Parses the record at `from`, sets `walk.delta` and `walk.keyIsNull`, and returns
 * the record's end. If the record is malformed, sets `walk.fault` and returns -1.
 */
function walkRecord(
  bytes: Uint8Array,
  from: number,
  end: number,
  index: number,
  walk: Walk,
): number {
  let at = from
  let field = packedAt(bytes, at, end)
  if (field < 0) return fail(walk, LONG, index)
  at += field & 7
  const stop = at + unzigzag(field >> 3)
  if (stop > end) return fail(walk, LONG, index)
  if (stop - at < BODY_BYTES_MIN) return fail(walk, SHORT, index)

  at++ // Skip the unused attributes byte.
  const size = varintSize(bytes, at, stop, 10)
  if (size < 0) return fail(walk, NUMBER, index)
  walk.delta = size < 5 ? varintAt(bytes, at, size) : varlongAt(bytes, at, size)
  if (!Number.isSafeInteger(walk.delta)) return fail(walk, NUMBER, index)
  at += size

  field = packedAt(bytes, at, stop)
  if (field < 0) return fail(walk, NUMBER, index)
  at += field & 7
  if (unzigzag(field >> 3) !== index) return fail(walk, 'A record is out of order', index)

  for (let keyThenValue = 0; keyThenValue < 2; keyThenValue++) {
    field = packedAt(bytes, at, stop)
    if (field < 0) return fail(walk, at >= stop ? SHORT : NUMBER, index)
    at += field & 7
    const length = unzigzag(field >> 3)
    if (length < -1) return fail(walk, NEGATIVE, index)
    if (length > 0) at += length
    if (keyThenValue === 0) walk.keyIsNull = length < 0
  }
  if (at >= stop) return fail(walk, SHORT, index)
  at = skipHeaders(bytes, at, stop)
  if (at < 0) return fail(walk, headerFaults[-at - 1] ?? SHORT, index)
  if (at !== stop) return fail(walk, 'A record is longer than its fields', index)
  return stop
}

/** Decodes a zigzag value of up to 28 bits. */
function unzigzag(raw: number): number {
  return (raw >>> 1) ^ -(raw & 1)
}

/**
 * Reads the unsigned varint at `at` and returns `value << 3 | size`, which avoids an allocation.
 * Returns -1 if the varint runs past `stop` or is longer than four bytes.
 */
function packedAt(bytes: Uint8Array, at: number, stop: number): number {
  if (at >= stop) return -1
  const first = bytes[at] as number
  if (first < 0x80) return (first << 3) | 1
  if (at + 1 >= stop) return -1
  const second = bytes[at + 1] as number
  if (second < 0x80) return ((first & 0x7f) << 3) | (second << 10) | 2
  return packedLongAt(bytes, at, stop)
}

function packedLongAt(bytes: Uint8Array, at: number, stop: number): number {
  const size = varintSize(bytes, at, stop, 4)
  if (size < 0) return -1
  let raw = (bytes[at] as number) & 0x7f
  for (let i = 1; i < size; i++) raw |= ((bytes[at + i] as number) & 0x7f) << (7 * i)
  return (raw << 3) | size
}

function fail(walk: Walk, fault: WalkFault, index: number): number {
  walk.fault = fault
  walk.faultIndex = index
  return -1
}

/** The faults for the return values -1, -2 and -3 of `skipHeaders`. */
const headerFaults: readonly WalkFault[] = [
  'A record is shorter than its fields',
  'A record has a malformed number',
  'A record has a negative length',
]

/** Skips the header count and headers at `from`. Returns their end, or a negative fault code. */
function skipHeaders(bytes: Uint8Array, from: number, stop: number): number {
  let at = from
  const countSize = varintSize(bytes, at, stop, 5)
  if (countSize < 0) return -2
  const count = varintAt(bytes, at, countSize)
  if (count < 0) return -3
  at += countSize
  // Each header takes at least two bytes, so an impossible count is rejected before the loop.
  if (count > (stop - at) / 2) return -1
  for (let header = 0; header < count; header++) {
    if (at >= stop) return -1
    const keySize = varintSize(bytes, at, stop, 5)
    if (keySize < 0) return -2
    const keyLength = varintAt(bytes, at, keySize)
    if (keyLength < 0) return -3
    at += keySize + keyLength
    if (at >= stop) return -1
    const valueSize = varintSize(bytes, at, stop, 5)
    if (valueSize < 0) return -2
    const valueLength = varintAt(bytes, at, valueSize)
    if (valueLength < -1) return -3
    at += valueSize + (valueLength > 0 ? valueLength : 0)
  }
  return at > stop ? -1 : at
}

/**
 * Returns the length of the varint at `at`. Returns -1 if it runs past `end`, is longer than
 * `bytesMax` (5 for 32 bits, 10 for 64), or overflows its width.
 */
export function varintSize(bytes: Uint8Array, at: number, end: number, bytesMax: number): number {
  const room = end - at < bytesMax ? end - at : bytesMax
  for (let i = 0; i < room; i++) {
    const byte = bytes[at + i] as number
    if (byte < 0x80) {
      if (i === 4 && bytesMax === 5 && byte > 0x0f) return -1
      if (i === 9 && byte > 1) return -1
      return i + 1
    }
  }
  return -1
}

/** Decodes the 32-bit zigzag varint at `at`. `size` must come from `varintSize`. */
export function varintAt(bytes: Uint8Array, at: number, size: number): number {
  let raw = (bytes[at] as number) & 0x7f
  if (size > 1) raw |= ((bytes[at + 1] as number) & 0x7f) << 7
  if (size > 2) raw |= ((bytes[at + 2] as number) & 0x7f) << 14
  if (size > 3) raw |= ((bytes[at + 3] as number) & 0x7f) << 21
  if (size > 4) raw |= (bytes[at + 4] as number) << 28
  return (raw >>> 1) ^ -(raw & 1)
}

/**
 * Decodes the 64-bit zigzag varint at `at`. `size` must come from `varintSize`. The caller must
 * check the result with `Number.isSafeInteger`.
 */
export function varlongAt(bytes: Uint8Array, at: number, size: number): number {
  const first = bytes[at] as number
  // The magnitude without the sign bit: six bits of the first byte, seven of every other.
  let magnitude = (first & 0x7f) >>> 1
  let scale = 64
  for (let i = 1; i < size; i++) {
    magnitude += ((bytes[at + i] as number) & 0x7f) * scale
    scale *= 128
  }
  return first & 1 ? -magnitude - 1 : magnitude
}
