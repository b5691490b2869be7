// Validates a produced batch by the rules of Apache Kafka 4.3 (ProduceRequest.validateRecords,
// UnifiedLog.analyzeAndValidateRecords, LogValidator). Unlike Kafka, it also checks offset deltas
// and record lengths in uncompressed batches.
//
// The result goes into a reusable object, so accepting an uncompressed batch allocates only one
// view. Validation never modifies the batch. The log checks sequences and epochs on append.
import { assert } from '../base/assert.ts'
import { ErrorCode } from '../base/error-codes.ts'
import { FormatError } from '../base/errors.ts'
import { CODECS } from '../ports/compression.ts'
import type { Codec } from '../ports/compression.ts'
import { RecordCursor } from './cursor.ts'
import * as header from './header.ts'
import type { TimestampType } from './header.ts'
import type { RecordTools, Section } from './section.ts'
import { Walk, varintAt, varintSize, walkRecords } from './walk.ts'

/** The topic settings and request context that a batch is validated against. */
export interface BatchRules {
  /** `max.message.bytes`: the maximum size of a batch as received, including its header. */
  readonly maxBytes: number
  /** The maximum decompressed size of a batch's records. */
  readonly decompressedMax: number
  /** `max.decompressed.message.bytes`: the maximum size of a record in a compressed batch. */
  readonly recordBytesMax?: number
  /** Whether `cleanup.policy` includes compact, which requires a key on every record. */
  readonly compacted: boolean
  /** `message.timestamp.type`. With `append`, the timestamp bounds below do not apply. */
  readonly timestampType: TimestampType
  /** `message.timestamp.before.max.ms`; Infinity for no bound. */
  readonly beforeMaxMs: number
  /** `message.timestamp.after.max.ms`; Infinity for no bound. */
  readonly afterMaxMs: number
  /** The broker's wall time in ms. */
  readonly nowMs: number
  /** Version of the Produce request: zstd needs 7 or later (KIP-110). */
  readonly produceVersion: number
}

/** The maximum number of invalid records that a response lists. */
export const BAD_INDEXES_MAX = 100

const NO_INDEXES: readonly number[] = []

/** The reusable result of `validateBatch`. */
export class BatchVerdict {
  /** The error code, or 0 if accepted. After an error only `message` and `badIndexes` are valid. */
  code = 0
  /** The error message for the client, or null if accepted. */
  message: string | null = null
  /** The indexes of up to BAD_INDEXES_MAX invalid records. Empty for a batch-level error. */
  badIndexes: readonly number[] = NO_INDEXES
  /** The last offset minus the base offset. */
  lastOffsetDelta = 0
  codec: Codec = 'none'
  /** The largest record timestamp, or -1 if no record has one. */
  maxTimestamp = -1
  /** The offset delta of the first record with `maxTimestamp`. */
  maxTimestampDelta = 0
  /** True if the header's max timestamp is wrong and must be corrected before the append. */
  maxTimestampDiffers = false
  /** How far the smallest timestamp is before the base timestamp. Infinity if that is unknown. */
  earlyMs: number = Infinity
  /** The idempotent producer's id. If it is -1, ignore `producerEpoch` and `baseSequence`. */
  producerId = -1
  producerEpoch = -1
  baseSequence = -1
  transactional = false
  /** The batch in its topic's codec, if a thread has made that ahead of the append. */
  recompressed: Uint8Array | null = null
  /** Scratch state for `walkRecords`. */
  readonly walk: Walk = new Walk()

  /** Takes the fields that the producer state needs from a header that is known to be valid. */
  ofValid(bytes: Uint8Array): this {
    this.lastOffsetDelta = header.lastOffsetDelta(bytes, 0)
    this.producerId = header.producerId(bytes, 0)
    this.producerEpoch = header.producerEpoch(bytes, 0)
    this.baseSequence = header.baseSequence(bytes, 0)
    this.transactional = header.isTransactional(bytes, 0)
    this.maxTimestamp = header.uncheckedMaxTimestamp(bytes, 0)
    this.earlyMs = Infinity
    return this
  }
}

/**
 * Returns whether `bytes` may be appended, and stores the details in `verdict`. It checks that:
 * - `bytes` is exactly one batch with magic 2 and base offset 0, within the size limit
 * - the CRC and the record count are correct
 * - no broker-only attribute, such as control or LogAppendTime, is set
 * - every record is well formed, with a key and timestamp that satisfy `rules`
 */
export function validateBatch(
  bytes: Uint8Array,
  rules: BatchRules,
  tools: RecordTools,
  verdict: BatchVerdict,
): boolean {
  return (
    checkFrame(bytes, rules, verdict) &&
    checkChecksum(bytes, tools, verdict) &&
    checkHeader(bytes, verdict) &&
    checkRecords(bytes, rules, tools, verdict)
  )
}

function reject(
  verdict: BatchVerdict,
  code: ErrorCode,
  message: string,
  badIndexes: readonly number[] = NO_INDEXES,
): false {
  assert(code !== ErrorCode.NONE, 'A batch is refused without an error')
  verdict.code = code
  verdict.message = message
  verdict.badIndexes = badIndexes
  return false
}

/** The bytes up to and including the magic, which has the same position in all formats. */
const TO_MAGIC_BYTES = header.Field.magic + 1
/** Smallest value of the length field in any format. */
const LENGTH_MIN = 14

/** Checks length, magic, codec and base offset, before the checksum is verified. */
function checkFrame(bytes: Uint8Array, rules: BatchRules, verdict: BatchVerdict): boolean {
  if (bytes.length < TO_MAGIC_BYTES) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Partition entry holds no record batch')
  }
  const length = header.batchLength(bytes, 0)
  if (length < LENGTH_MIN + header.LOG_OVERHEAD_BYTES) {
    return reject(verdict, ErrorCode.CORRUPT_MESSAGE, 'Batch length is too small')
  }
  const magic = header.magic(bytes, 0)
  if (magic < 0 || magic > header.MAGIC) {
    return reject(verdict, ErrorCode.CORRUPT_MESSAGE, 'Batch magic is unknown')
  }
  if (length > bytes.length) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Record batch is cut off')
  }
  if (magic !== header.MAGIC) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Record batch must have magic 2')
  }
  if (length < header.HEADER_BYTES) {
    return reject(verdict, ErrorCode.CORRUPT_MESSAGE, 'Batch is shorter than its header')
  }
  const codec = CODECS[header.codecNumber(bytes, 0)]
  if (codec === undefined) {
    return reject(verdict, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, 'Codec is unknown')
  }
  if (codec === 'zstd' && rules.produceVersion < 7) {
    return reject(
      verdict,
      ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
      'Produce requests below version 7 may not use zstd',
    )
  }
  if (length < bytes.length) {
    return reject(
      verdict,
      ErrorCode.INVALID_RECORD,
      'Partition entry must hold exactly one record batch',
    )
  }
  if (header.int32At(bytes, 0) !== 0 || header.int32At(bytes, 4) !== 0) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Base offset of a produced batch must be 0')
  }
  if (length > rules.maxBytes) {
    return reject(verdict, ErrorCode.MESSAGE_TOO_LARGE, 'Batch exceeds max.message.bytes')
  }
  verdict.codec = codec
  return true
}

function checkChecksum(bytes: Uint8Array, tools: RecordTools, verdict: BatchVerdict): boolean {
  const covered = bytes.subarray(header.Field.attributes)
  if (tools.crypto.crc32c(covered) === header.crc(bytes, 0)) return true
  return reject(verdict, ErrorCode.CORRUPT_MESSAGE, 'Batch checksum does not match its bytes')
}

/** Checks the record count, attributes and producer fields. */
function checkHeader(bytes: Uint8Array, verdict: BatchVerdict): boolean {
  const lastOffsetDelta = header.lastOffsetDelta(bytes, 0)
  const count = header.recordCount(bytes, 0)
  if (count <= 0 || lastOffsetDelta !== count - 1) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Record count does not match offset range')
  }
  const attributes = header.attributes(bytes, 0)
  if (attributes & header.Attribute.control) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Clients may not write control records')
  }
  if (attributes & header.Attribute.deleteHorizon) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Clients may not set a delete horizon')
  }
  if (attributes & header.Attribute.logAppendTime) {
    return reject(verdict, ErrorCode.INVALID_TIMESTAMP, 'Clients may not set LogAppendTime')
  }
  if (!header.isSafeInt64At(bytes, header.Field.producerId)) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Producer id is out of range')
  }
  if (!header.isSafeInt64At(bytes, header.Field.baseTimestamp)) {
    return reject(verdict, ErrorCode.INVALID_TIMESTAMP, 'Base timestamp is out of range')
  }
  verdict.ofValid(bytes)
  if (verdict.producerId < 0) {
    if (!verdict.transactional) return true
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Transactional batch has no producer id')
  }
  if (verdict.baseSequence < 0 || verdict.producerEpoch < 0) {
    return reject(verdict, ErrorCode.INVALID_RECORD, 'Producer epoch or sequence is negative')
  }
  return true
}

function checkRecords(
  bytes: Uint8Array,
  rules: BatchRules,
  tools: RecordTools,
  verdict: BatchVerdict,
): boolean {
  let plain = bytes
  let from: number = header.HEADER_BYTES
  if (verdict.codec !== 'none') {
    const decompressed = decompress(bytes, verdict.codec, rules, tools)
    if (decompressed === null) {
      return reject(
        verdict,
        ErrorCode.INVALID_RECORD,
        'Records do not decompress within the limit for their codec',
      )
    }
    plain = decompressed
    from = 0
  }
  const walk = verdict.walk
  const count = verdict.lastOffsetDelta + 1
  if (!walkRecords(plain, from, plain.length, count, walk)) {
    const indexes = walk.faultIndex < count ? [walk.faultIndex] : NO_INDEXES
    return reject(verdict, ErrorCode.INVALID_RECORD, walk.fault ?? 'Records are malformed', indexes)
  }
  const large = verdict.codec === 'none' ? -1 : firstAbove(plain, rules.recordBytesMax ?? Infinity)
  if (large >= 0) {
    const text = 'Record exceeds max.decompressed.message.bytes'
    return reject(verdict, ErrorCode.INVALID_RECORD, text, [large])
  }
  const base = header.baseTimestamp(bytes, 0)
  const max = base + walk.maxDelta
  if (!Number.isSafeInteger(max) || !Number.isSafeInteger(base + walk.minDelta)) {
    return reject(verdict, ErrorCode.INVALID_TIMESTAMP, 'Timestamp of a record is out of range')
  }
  const keyless = rules.compacted && walk.nullKeyIndex >= 0
  if (keyless || !timestampsInRange(base + walk.minDelta, max, rules)) {
    const records = { bytes: plain, from, end: plain.length, count }
    const section = { ...records, lastDelta: count - 1, allowsTrailingBytes: false }
    if (!checkEach(section, base, rules, verdict)) return false
  }
  verdict.maxTimestamp = Math.max(max, header.NONE)
  verdict.maxTimestampDelta = walk.maxIndex
  verdict.earlyMs = Math.max(-walk.minDelta, 0)
  verdict.maxTimestampDiffers =
    !header.isSafeInt64At(bytes, header.Field.maxTimestamp) ||
    header.maxTimestamp(bytes, 0) !== verdict.maxTimestamp
  verdict.code = ErrorCode.NONE
  verdict.message = null
  verdict.badIndexes = NO_INDEXES
  return true
}

/** Returns the index of the first of these well-formed records that exceeds `bytesMax`, or -1. */
function firstAbove(records: Uint8Array, bytesMax: number): number {
  for (let at = 0, index = 0; records.length - at > bytesMax; index++) {
    const size = varintSize(records, at, records.length, 5)
    const length = varintAt(records, at, size)
    if (length > bytesMax) return index
    at += size + length
  }
  return -1
}

/** Whether the timestamp range `[min, max]` is within the topic's bounds. */
function timestampsInRange(min: number, max: number, rules: BatchRules): boolean {
  if (rules.timestampType === 'append') return true
  return rules.nowMs - min <= rules.beforeMaxMs && max - rules.nowMs <= rules.afterMaxMs
}

/** Finds the offending records. This slow path runs only if the first pass suspects a violation. */
function checkEach(
  section: Section,
  base: number,
  rules: BatchRules,
  verdict: BatchVerdict,
): boolean {
  const cursor = new RecordCursor(section)
  const indexes: number[] = []
  let badTime = false
  while (cursor.next() && indexes.length < BAD_INDEXES_MAX) {
    const time = base + cursor.timestampDelta
    const keyless = rules.compacted && cursor.keyLength < 0
    const mistimed = !keyless && time !== header.NONE && !timestampsInRange(time, time, rules)
    if (mistimed) badTime = true
    if (keyless || mistimed) indexes.push(cursor.index)
  }
  if (indexes.length === 0) return true
  if (badTime) {
    return reject(
      verdict,
      ErrorCode.INVALID_TIMESTAMP,
      'Timestamp of a record is out of the range that the topic allows',
      indexes,
    )
  }
  return reject(
    verdict,
    ErrorCode.INVALID_RECORD,
    'Compacted topic cannot accept a record without key',
    indexes,
  )
}

/** Returns a view of the decompressed records, or null if they are malformed or too large. */
function decompress(
  bytes: Uint8Array,
  codec: Codec,
  rules: BatchRules,
  tools: RecordTools,
): Uint8Array | null {
  try {
    const view = bytes.subarray(header.HEADER_BYTES)
    return tools.compression.decompressProduced(codec, view, rules.decompressedMax)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}
