// A gzip decoder (RFC 1952 and 1951) that writes into a fixed-size buffer and stops when it is
// full. It decodes concatenated members and verifies each CRC and size, as zlib does. Trailing
// bytes after the last member are ignored.
import { FormatError } from '../../src/base/errors.ts'
import {
  GZIP_TRAILER_BYTES,
  gzipHeaderEnd,
  gzipMemberFollows,
} from '../../src/base/codecs/gzip-header.ts'
import { copyMatch } from '../../src/base/codecs/lz4.ts'
import { basesOf, type HuffmanTable, type OutputCursor } from './codes.ts'

/** Longest code of a Huffman table. */
const CODE_BITS_MAX = 15
/** Extra bits and base values of the length codes (from 257) and distance codes (from 0). */
const LENGTH_BITS = [
  0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 5, 5, 0,
]
const LENGTHS = basesOf(LENGTH_BITS, 3).with(28, 258)
const DISTANCE_BITS = [0, 0, 0, 0, ...Array.from({ length: 26 }, (_, i) => (i >> 1) + 1)]
const DISTANCES = basesOf(DISTANCE_BITS, 1)
/** Order of the code length alphabet in a dynamic block header. */
const LENGTH_ORDER = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15]

const END_OF_BLOCK = 256

/**
 * Decompresses all gzip members into `out`. Returns the bytes written, or -1 if `out` is too small.
 * Throws FormatError for malformed input.
 */
export function gunzipInto(bytes: Uint8Array, out: Uint8Array): number {
  let at = 0
  let to = 0
  do {
    const from = to
    const input = new BitInput(bytes, gzipHeaderEnd(bytes, at, crc32))
    to = inflate(input, out, from)
    if (to < 0) return -1
    at = input.align()
    if (bytes.length - at < GZIP_TRAILER_BYTES) throw new FormatError('A gzip member is cut off')
    const view = new DataView(bytes.buffer, bytes.byteOffset + at, GZIP_TRAILER_BYTES)
    const isWhole = view.getUint32(4, true) === (to - from) >>> 0
    if (!isWhole || view.getUint32(0, true) !== crc32(out, from, to)) {
      throw new FormatError('Gzip content has a wrong checksum or size')
    }
    at += GZIP_TRAILER_BYTES
  } while (gzipMemberFollows(bytes, at, crc32))
  return to
}

/** Reads a bit stream, least significant bit first. */
class BitInput {
  readonly #bytes: Uint8Array
  #at: number
  #buffer = 0
  #count = 0

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes
    this.#at = at
  }

  /** Consumes the next `count` bits, at most 16. */
  take(count: number): number {
    this.#fill(count)
    if (this.#count < count) throw new FormatError('A gzip member is cut off')
    const value = this.#buffer & ((1 << count) - 1)
    this.#buffer >>>= count
    this.#count -= count
    return value
  }

  /** Decodes one Huffman symbol. */
  symbol({ bits, table }: HuffmanTable): number {
    this.#fill(bits)
    const entry = table[this.#buffer & ((1 << bits) - 1)] as number
    const length = entry & 15
    if (length === 0 || length > this.#count) throw new FormatError('Gzip has an unknown code')
    this.#buffer >>>= length
    this.#count -= length
    return entry >>> 4
  }

  /** Skips to the next byte boundary and returns its position. */
  align(): number {
    this.#at -= this.#count >>> 3
    this.#buffer = 0
    this.#count = 0
    return this.#at
  }

  /** Returns a view of `length` bytes from the next byte boundary. */
  raw(length: number): Uint8Array {
    const from = this.align()
    if (length > this.#bytes.length - from) throw new FormatError('A gzip member is cut off')
    this.#at += length
    return this.#bytes.subarray(from, from + length)
  }

  #fill(count: number): void {
    while (this.#count < count && this.#at < this.#bytes.length) {
      this.#buffer |= (this.#bytes[this.#at++] as number) << this.#count
      this.#count += 8
    }
  }
}

/** Inflates one stream into `out` at `start`. Returns the end position, or -1 on overflow. */
function inflate(input: BitInput, out: Uint8Array, start: number): number {
  let to = start
  for (let last = false; !last && to >= 0;) {
    last = input.take(1) === 1
    const kind = input.take(2)
    if (kind === 3) throw new FormatError('A gzip block has an unknown kind')
    if (kind === 0) to = copyStoredBlock(input, out, to)
    else {
      const [symbols, distances] = kind === 1 ? FIXED : readCodes(input)
      to = decodeBlock(input, symbols, distances, { out, start, to })
    }
  }
  return to
}

function copyStoredBlock(input: BitInput, out: Uint8Array, to: number): number {
  const sizes = input.raw(4)
  const length = (sizes[0] as number) | ((sizes[1] as number) << 8)
  const check = (sizes[2] as number) | ((sizes[3] as number) << 8)
  if ((length ^ check) !== 0xffff) throw new FormatError('A gzip block has an invalid length')
  const bytes = input.raw(length)
  if (length > out.length - to) return -1
  out.set(bytes, to)
  return to + length
}

/** Decodes one compressed block. Returns the end position in `out`, or -1 on overflow. */
function decodeBlock(
  input: BitInput,
  symbols: HuffmanTable,
  distances: HuffmanTable,
  { out, start, to: from }: OutputCursor,
): number {
  let to = from
  for (;;) {
    const symbol = input.symbol(symbols)
    if (symbol === END_OF_BLOCK) return to
    if (symbol < END_OF_BLOCK) {
      if (to === out.length) return -1
      out[to++] = symbol
      continue
    }
    const bits = LENGTH_BITS[symbol - 257]
    if (bits === undefined) throw new FormatError('Gzip has an unknown length')
    const length = (LENGTHS[symbol - 257] as number) + input.take(bits)
    const code = input.symbol(distances)
    const more = DISTANCE_BITS[code]
    if (more === undefined) throw new FormatError('Gzip has an unknown distance')
    const distance = (DISTANCES[code] as number) + input.take(more)
    if (distance > to - start) throw new FormatError('A gzip match reaches too far back')
    if (length > out.length - to) return -1
    to = copyMatch(out, to, distance, length)
  }
}

/** Reads the literal/length and distance tables of a dynamic block. */
function readCodes(input: BitInput): readonly [HuffmanTable, HuffmanTable] {
  const symbols = input.take(5) + 257
  const distances = input.take(5) + 1
  const count = input.take(4) + 4
  const ofLengths = new Uint8Array(19)
  for (const symbol of LENGTH_ORDER.slice(0, count)) ofLengths[symbol] = input.take(3)
  const codes = codesOf(ofLengths)
  const lengths = new Uint8Array(symbols + distances)
  for (let at = 0; at < lengths.length;) {
    const symbol = input.symbol(codes)
    if (symbol < 16) {
      lengths[at++] = symbol
      continue
    }
    if (symbol === 16 && at === 0) throw new FormatError('Gzip repeats a length that is not there')
    const value = symbol === 16 ? (lengths[at - 1] as number) : 0
    const times = symbol === 18 ? input.take(7) + 11 : input.take(symbol === 16 ? 2 : 3) + 3
    if (times > lengths.length - at) throw new FormatError('Gzip has too many code lengths')
    lengths.fill(value, at, at + times)
    at += times
  }
  return [codesOf(lengths.subarray(0, symbols)), codesOf(lengths.subarray(symbols))]
}

/** Builds a canonical Huffman table from code lengths. Length 0 marks an unused symbol. */
function codesOf(lengths: Uint8Array): HuffmanTable {
  const counts = new Uint16Array(CODE_BITS_MAX + 2)
  for (const length of lengths)
    if (length > 0) counts[length + 1] = (counts[length + 1] as number) + 1
  let bits = CODE_BITS_MAX
  while (bits > 1 && counts[bits + 1] === 0) bits--
  const next = new Uint32Array(CODE_BITS_MAX + 2)
  for (let i = 1; i <= bits + 1; i++) {
    next[i] = ((next[i - 1] as number) + (counts[i] as number)) << 1
  }
  // Reject an over-subscribed code.
  if ((next[bits + 1] as number) > 2 << bits) throw new FormatError('Gzip has too many codes')
  const table = new Uint16Array(1 << bits)
  lengths.forEach((length, symbol) => {
    if (length === 0) return
    const code = next[length] as number
    next[length] = code + 1
    for (let at = reversed(code, length); at < table.length; at += 1 << length) {
      table[at] = symbol * 16 + length
    }
  })
  return { bits, table }
}

function reversed(code: number, length: number): number {
  let result = 0
  for (let i = 0; i < length; i++) result |= ((code >>> i) & 1) << (length - 1 - i)
  return result
}

const FIXED = [
  codesOf(
    Uint8Array.from({ length: 288 }, (_, i) => (i < 144 ? 8 : i < 256 ? 9 : i < 280 ? 7 : 8)),
  ),
  codesOf(new Uint8Array(30).fill(5)),
] as const

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let i = 0; i < 8; i++) crc = crc & 1 ? (crc >>> 1) ^ 0xedb88320 : crc >>> 1
  return crc
})

function crc32(bytes: Uint8Array, from: number, to: number): number {
  let crc = 0xffffffff
  for (let i = from; i < to; i++) {
    crc = (CRC_TABLE[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8)
  }
  return ~crc >>> 0
}
