// Locates the records section of a batch and decompresses it if necessary. cursor.ts parses the
// individual records. This file also declares the ports that batch code depends on.
import { FormatError } from '../base/errors.ts'
import type { Compression } from '../ports/compression.ts'
import type { Crypto } from '../ports/crypto.ts'
import {
  HEADER_BYTES,
  MAGIC,
  batchLength,
  codec,
  lastOffsetDelta,
  magic,
  recordCount,
} from './header.ts'

/** The ports needed to build and validate batches. */
export interface RecordTools {
  readonly crypto: Pick<Crypto, 'crc32c'>
  readonly compression: Compression
}

/** The decompressor and its output limit. */
export interface SectionSource {
  readonly compression: Compression
  /** The maximum decompressed size of a section in bytes. */
  readonly decompressedMax: number
}

/** `count` records at `bytes[from, end)`. For an uncompressed batch, `bytes` is borrowed. */
export interface Section {
  readonly bytes: Uint8Array
  readonly from: number
  readonly end: number
  readonly count: number
  /** The batch's last offset, relative to its first. */
  readonly lastDelta: number
  /** Whether bytes may follow the last record. Kafka tolerates some in compressed batches. */
  readonly allowsTrailingBytes: boolean
}

/**
 * Returns the uncompressed records section of the batch at `at`. Throws FormatError if the batch is
 * truncated, has an invalid magic, count or codec, or does not decompress within the limit. Does
 * not verify the CRC.
 */
export function recordsSection(bytes: Uint8Array, at: number, source: SectionSource): Section {
  if (bytes.length - at < HEADER_BYTES) throw new FormatError('A batch header is cut off')
  const length = batchLength(bytes, at)
  if (length < HEADER_BYTES) throw new FormatError('A batch is shorter than its header')
  if (length > bytes.length - at) throw new FormatError('A batch is cut off')
  if (magic(bytes, at) !== MAGIC) throw new FormatError('A batch has a magic other than 2')
  const count = recordCount(bytes, at)
  if (count < 0) throw new FormatError('A batch has a negative record count')
  const from = at + HEADER_BYTES
  const end = at + length
  const name = codec(bytes, at)
  const lastDelta = lastOffsetDelta(bytes, at)
  if (name === 'none' || count === 0)
    return { bytes, from, end, count, lastDelta, allowsTrailingBytes: false }
  const view = bytes.subarray(from, end)
  const plain = source.compression.decompress(name, view, source.decompressedMax)
  return { bytes: plain, from: 0, end: plain.length, count, lastDelta, allowsTrailingBytes: true }
}
