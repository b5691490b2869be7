// Encodes and decodes journal frames and journal file headers. Performs no I/O.
//
// A frame's checksum is seeded with a per-run random salt, the file's sequence number and the
// frame's position. Stale frames in a recycled file and misdirected writes therefore fail
// verification. The sequence number alone is not enough: a power failure can keep frames but lose
// their file header, and the next run would then reuse the number.
//
// Payloads are not checksummed twice. Each batch's own CRC covers all but its first 21 bytes. The
// frame's `digest` covers those 21 bytes of every batch, which include the batch's CRC.
import { assert } from '../../base/assert.ts'
import { crc32cRange } from '../../base/crc32c.ts'
import { FormatError } from '../../base/errors.ts'
import { differInOneByte, uuidText } from '../../base/bytes.ts'

/** Size of a frame's header in bytes; the payload follows. */
export const FRAME_HEADER_BYTES = 80
/** Size of a journal file's header in bytes. The first frame follows it. */
export const FILE_HEADER_BYTES = 4096
/** Format of journal files written by this version. */
const JOURNAL_VERSION = 1

const FRAME_MAGIC = 0x5346 // "SF"
const FILE_MAGIC = 0x534c4a31 // "SLJ1"
/** A header ends with its checksum's seed, by which recovery recognizes a damaged one. */
const STAMP_AT = 76
const TWO32 = 4294967296

/** The types of journal frames. */
export const FrameKind = {
  /** Payload: whole batches of one partition, contiguous in its segment. */
  append: 1,
  /** No payload: epoch `epoch` of the partition starts at `baseOffset`. */
  epochStart: 2,
  /** No payload: the segment files were acknowledged up to `baseOffset`, perhaps without a sync. */
  mark: 3,
} as const

/** The fields of a frame's header. */
export interface Frame {
  kind: number
  /** Length of the payload in bytes. */
  length: number
  /** Topic id as UUID text. */
  topicId: string
  partition: number
  /** The log's generation in the ledger. */
  generation: number
  epoch: number
  /** Offset of the first record in the payload, or the epoch's first offset. */
  baseOffset: number
  /** Base offset of the segment that the payload belongs to. */
  segmentBase: number
  /** Position in that segment's file of the payload's first byte. */
  position: number
  /** CRC-32C over the first 21 bytes of each batch in the payload. */
  digest: number
  /** Journal position up to which everything was known durable when this frame was written. */
  durable: number
}

function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / TWO32))
  view.setUint32(at + 4, value >>> 0)
}

function getInt64(view: DataView, at: number): number {
  const value = view.getInt32(at) * TWO32 + view.getUint32(at + 4)
  if (!Number.isSafeInteger(value))
    throw new FormatError('A journal header holds an int64 outside ±2^53')
  return value
}

/** The location of a frame, which seeds its checksum. */
export interface FrameLocation {
  /** Salt of the broker run that activated the file, as a uint32. */
  readonly salt: number
  /** Sequence number of the file. It changes each time the file is reused. */
  readonly fileSequence: number
  /** Position of the frame's header in the file, in bytes. */
  readonly filePosition: number
}

const seedOf = ({ salt, fileSequence, filePosition }: FrameLocation): number =>
  (salt ^ Math.imul(fileSequence, 0x9e3779b1) ^ Math.imul(filePosition, 0x85ebca6b)) >>> 0

/** Writes a frame header at `bytes[at]`. The header is valid only at `location`. */
export function writeFrameHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  frame: Omit<Frame, 'topicId'> & { readonly topicIdBytes: Uint8Array },
  location: FrameLocation,
): void {
  assert(frame.length >= 0, 'A frame has no negative payload')
  assert(frame.topicIdBytes.length === 16, 'A frame names its topic by 16 bytes')
  view.setUint16(at + 4, FRAME_MAGIC)
  view.setUint8(at + 6, JOURNAL_VERSION)
  view.setUint8(at + 7, frame.kind)
  view.setUint32(at + 8, frame.length)
  view.setUint32(at + 12, frame.digest)
  bytes.set(frame.topicIdBytes, at + 16)
  view.setInt32(at + 32, frame.partition)
  view.setInt32(at + 36, frame.epoch)
  setInt64(view, at + 40, frame.baseOffset)
  setInt64(view, at + 48, frame.segmentBase)
  setInt64(view, at + 56, frame.position)
  setInt64(view, at + 64, frame.durable)
  view.setUint32(at + 72, frame.generation)
  const seed = seedOf(location)
  view.setUint32(at + STAMP_AT, seed)
  view.setUint32(at, crc32cRange(bytes, at + 4, at + FRAME_HEADER_BYTES, seed))
}

/**
 * Reads the frame header at `bytes[at]`. Returns null if it is not valid for `location`. Does not
 * verify the payload.
 */
export function readFrameHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  location: FrameLocation,
): Frame | null {
  if (at + FRAME_HEADER_BYTES > bytes.length) return null
  if (view.getUint16(at + 4) !== FRAME_MAGIC) return null
  const seed = seedOf(location)
  if (crc32cRange(bytes, at + 4, at + FRAME_HEADER_BYTES, seed) !== view.getUint32(at)) return null
  if (view.getUint8(at + 6) !== JOURNAL_VERSION) return null
  return {
    kind: view.getUint8(at + 7),
    length: view.getUint32(at + 8),
    digest: view.getUint32(at + 12),
    topicId: uuidText(bytes, at + 16),
    partition: view.getInt32(at + 32),
    generation: view.getUint32(at + 72),
    epoch: view.getInt32(at + 36),
    baseOffset: getInt64(view, at + 40),
    segmentBase: getInt64(view, at + 48),
    position: getInt64(view, at + 56),
    durable: getInt64(view, at + 64),
  }
}

/** Whether a frame header was written at `at` for `location`, even if it is damaged now. */
export const hasFrameStamp = (view: DataView, at: number, location: FrameLocation): boolean =>
  at + FRAME_HEADER_BYTES <= view.byteLength &&
  differInOneByte(view.getUint32(at + STAMP_AT), seedOf(location))

/** The fields of a journal file's header. */
export interface FileHeader {
  /** Salt of the broker run that wrote the header, as a uint32. */
  readonly salt: number
  /** Increases with every activated file, also across restarts. */
  readonly fileSequence: number
  /** Journal position of the file's byte 0. */
  readonly basePosition: number
  /** Sequence number of the oldest file still needed when this file was activated. */
  readonly oldestLive: number
  /** Whether the file has been checkpointed and can be reused. */
  readonly free: boolean
}

/** Encodes a file header into a block of FILE_HEADER_BYTES bytes. */
export function encodeFileHeader(header: FileHeader): Uint8Array {
  const bytes = new Uint8Array(FILE_HEADER_BYTES)
  const view = new DataView(bytes.buffer)
  view.setUint32(4, FILE_MAGIC)
  view.setUint32(8, JOURNAL_VERSION)
  setInt64(view, 12, header.fileSequence)
  setInt64(view, 20, header.basePosition)
  setInt64(view, 28, header.oldestLive)
  view.setUint8(36, header.free ? 1 : 0)
  view.setUint32(40, header.salt)
  view.setUint32(0, crc32cRange(bytes, 4, 64, 0))
  return bytes
}

/**
 * Decodes a file header. Returns null if there is no valid header, as in a file that was never
 * used. Throws FormatError if the format version is newer than this code.
 */
export function decodeFileHeader(bytes: Uint8Array): FileHeader | null {
  if (bytes.length < 64) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getUint32(4) !== FILE_MAGIC) return null
  if (crc32cRange(bytes, 4, 64, 0) !== view.getUint32(0)) return null
  const version = view.getUint32(8)
  if (version > JOURNAL_VERSION) {
    throw new FormatError(`A journal file has format ${version}, newer than ${JOURNAL_VERSION}`)
  }
  return {
    fileSequence: getInt64(view, 12),
    basePosition: getInt64(view, 20),
    oldestLive: getInt64(view, 28),
    free: view.getUint8(36) !== 0,
    salt: view.getUint32(40),
  }
}
