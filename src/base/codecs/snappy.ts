// Decompresses raw Snappy (format_description.txt) and the xerial framing of Java clients. That
// framing is "\x82SNAPPY\0", two int32 versions, then raw chunks with int32 length prefixes.
// Declared sizes are checked against the limit and the maximum expansion ratio before the output is
// allocated. This file also writes the framing, but the caller supplies the compressor.
import { FormatError } from '../errors.ts'
import { copyMatch } from './lz4.ts'

const XERIAL_MAGIC = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0)
const XERIAL_HEADER_BYTES = 16
/** The value of both header fields: the format version and the minimum compatible version. */
const XERIAL_VERSION = 1
/** The uncompressed chunk size that Java clients use. */
const XERIAL_CHUNK_BYTES = 32 * 1024
/** Kafka's reader ignores trailing bytes that are too few to hold a chunk length. */
const TAIL_BYTES_MAX = 3
/** An upper bound on the expansion ratio. The densest element expands 3 bytes to 64. */
const EXPANSION_MAX = 22

/**
 * Decompresses raw or xerial-framed Snappy into a new buffer. Throws FormatError if the input is
 * malformed or truncated, or the output would exceed `limit` bytes.
 */
export function snappyDecompress(bytes: Uint8Array, limit: number): Uint8Array {
  return decompressFramed(bytes, limit, false)
}

/** Like `snappyDecompress`, but rejects the framings that Kafka's Java reader rejects. */
export function snappyDecompressProduced(bytes: Uint8Array, limit: number): Uint8Array {
  return decompressFramed(bytes, limit, true)
}

function decompressFramed(bytes: Uint8Array, limit: number, strict: boolean): Uint8Array {
  let total = 0
  for (const { size } of snappyChunks(bytes, strict)) {
    total += size
    if (total > limit) throw new FormatError('Snappy content is larger than allowed')
  }
  const out = new Uint8Array(total)
  let to = 0
  for (const { from, end, size } of snappyChunks(bytes, strict)) {
    fillRaw(bytes, from, end, out, to, to + size)
    to += size
  }
  return out
}

/** Builds a xerial stream, calling `compress` to turn each 32 KiB chunk into raw Snappy. */
export function xerialFrame(
  bytes: Uint8Array,
  compress: (chunk: Uint8Array) => Uint8Array,
): Uint8Array {
  const chunks: Uint8Array[] = []
  let size = XERIAL_HEADER_BYTES
  for (let at = 0; at < bytes.length; at += XERIAL_CHUNK_BYTES) {
    const chunk = compress(bytes.subarray(at, at + XERIAL_CHUNK_BYTES))
    chunks.push(chunk)
    size += 4 + chunk.length
  }
  const out = new Uint8Array(size)
  const view = new DataView(out.buffer)
  out.set(XERIAL_MAGIC)
  view.setInt32(8, XERIAL_VERSION)
  view.setInt32(12, XERIAL_VERSION)
  let at = XERIAL_HEADER_BYTES
  for (const chunk of chunks) {
    view.setInt32(at, chunk.length)
    out.set(chunk, at + 4)
    at += 4 + chunk.length
  }
  return out
}

function isXerial(bytes: Uint8Array, at: number): boolean {
  if (bytes.length - at < XERIAL_MAGIC.length) return false
  return XERIAL_MAGIC.every((byte, i) => bytes[at + i] === byte)
}

/** Raw Snappy that declares `size` bytes, with its elements at `[from, end)`. */
export interface SnappyChunk {
  readonly from: number
  readonly end: number
  readonly size: number
}

/**
 * Yields the raw input, or each chunk of its xerial streams. Like Kafka's reader, `strict` rejects
 * empty chunks, and versions below 1 in any header but the first. Throws FormatError.
 */
export function* snappyChunks(bytes: Uint8Array, strict: boolean): Generator<SnappyChunk, void> {
  if (!isXerial(bytes, 0)) {
    yield chunkAt(bytes, 0, bytes.length)
    return
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  for (let at = 0; bytes.length - at > TAIL_BYTES_MAX;) {
    if (isXerial(bytes, at)) {
      if (bytes.length - at < XERIAL_HEADER_BYTES) throw new FormatError('A frame is cut off')
      if (strict && at > 0 && view.getInt32(at + 8) < XERIAL_VERSION) {
        throw new FormatError('Snappy framing is of an unknown version')
      }
      at += XERIAL_HEADER_BYTES
      continue
    }
    const size = view.getInt32(at)
    at += 4
    if (size < 0 || size > bytes.length - at) throw new FormatError('A Snappy chunk is cut off')
    if (size > 0) yield chunkAt(bytes, at, at + size)
    else if (strict) throw new FormatError('A Snappy chunk has no bytes')
    at += size
  }
}

/** Reads the size declared by raw Snappy at `bytes[from, end)`. Throws if it is impossible. */
function chunkAt(bytes: Uint8Array, from: number, end: number): SnappyChunk {
  const prefix = prefixBytes(bytes, from, end)
  let size = 0
  for (let i = prefix - 1; i >= 0; i--) size = size * 128 + ((bytes[from + i] as number) & 0x7f)
  if (size > (end - from) * EXPANSION_MAX) throw new FormatError('Snappy declares a false size')
  return { from: from + prefix, end, size }
}

/** Returns the length of the varint that holds the declared size. */
function prefixBytes(bytes: Uint8Array, from: number, end: number): number {
  for (let i = 0; i < 5; i++) {
    if (from + i >= end) break
    if ((bytes[from + i] as number) < 0x80) return i + 1
  }
  throw new FormatError('Snappy has no size')
}

/**
 * Decompresses the elements in `bytes[from, end)` to exactly `out[start, stop)`. They are a list
 * of literals and of copies from earlier output: "ababab" is the literal "ab", then a copy of 4
 * bytes from distance 2. The low two bits of each element's tag byte give its kind:
 *
 *   0     A literal. The upper six bits hold its length - 1. The values 60 to 63 mean that the next
 *         1 to 4 bytes hold it instead.
 *   1     A copy. Three bits hold its length - 4. Three more and the next byte hold the distance.
 *   2, 3  A copy. Six bits hold its length - 1, and the next 2 or 4 bytes hold the distance.
 */
function fillRaw(
  bytes: Uint8Array,
  from: number,
  end: number,
  out: Uint8Array,
  start: number,
  stop: number,
): void {
  let at = from
  let to = start
  while (at < end) {
    const tag = bytes[at++] as number
    const kind = tag & 3
    if (kind === 0) {
      let length = (tag >>> 2) + 1
      if (length > 60) {
        const extra = length - 60
        if (extra > end - at) throw new FormatError('A Snappy literal is cut off')
        length = littleEndian(bytes, at, extra) + 1
        at += extra
      }
      if (length > end - at) throw new FormatError('A Snappy literal is cut off')
      if (length > stop - to) throw new FormatError('Snappy gives more than it declares')
      if (length > 32) out.set(bytes.subarray(at, at + length), to)
      else for (let i = 0; i < length; i++) out[to + i] = bytes[at + i] as number
      at += length
      to += length
      continue
    }
    const extra = kind === 3 ? 4 : kind
    if (extra > end - at) throw new FormatError('A Snappy copy is cut off')
    let length = (tag >>> 2) + 1
    let distance = littleEndian(bytes, at, extra)
    at += extra
    if (kind === 1) {
      length = ((tag >>> 2) & 7) + 4
      distance |= (tag >>> 5) << 8
    }
    if (distance === 0 || distance > to - start)
      throw new FormatError('A Snappy copy reaches too far back')
    if (length > stop - to) throw new FormatError('Snappy gives more than it declares')
    to = copyMatch(out, to, distance, length)
  }
  if (to !== stop) throw new FormatError('Snappy gives less than it declares')
}

function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  let value = 0
  for (let i = count - 1; i >= 0; i--) value = value * 256 + (bytes[at + i] as number)
  return value
}
