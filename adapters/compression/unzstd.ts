// A zstd decoder (RFC 8878) that writes into a fixed-size buffer and stops when it is full. The
// caller has already validated frame and block boundaries; this file decodes literals and
// sequences. Frame checksums are not verified, because record batches have their own CRC.
import { FormatError } from '../../src/base/errors.ts'
import { copyMatch } from '../../src/base/codecs/lz4.ts'
import type { ZstdFrame } from '../../src/base/codecs/zstd-frames.ts'
import { basesOf, type HuffmanTable, type OutputCursor } from './codes.ts'
import {
  BackwardBits,
  constantTable,
  fseTable,
  readFseTable,
  readHuffman,
  readHuffmanTable,
  type FseTable,
} from './entropy.ts'

const BLOCK_BYTES_MAX = 128 * 1024
const BLOCK_HEADER_BYTES = 3

/** Parameters of one sequence field: literal length, offset or match length. */
interface Code {
  readonly accuracyMax: number
  readonly symbolMax: number
  /** The table for Predefined_Mode. */
  readonly predefined: FseTable
}

const ones = (count: number): number[] => Array<number>(count).fill(1)
const twos = (count: number): number[] => Array<number>(count).fill(2)
const rare = (count: number): number[] => Array<number>(count).fill(-1)

const LITERALS: Code = {
  accuracyMax: 9,
  symbolMax: 35,
  predefined: fseTable(
    [4, 3, ...twos(11), ...ones(3), ...twos(9), 3, 2, ...ones(5), ...rare(4)],
    6,
  ),
}
const OFFSETS: Code = {
  accuracyMax: 8,
  symbolMax: 31,
  predefined: fseTable([...ones(6), ...twos(3), ...ones(15), ...rare(5)], 5),
}
const MATCHES: Code = {
  accuracyMax: 9,
  symbolMax: 52,
  predefined: fseTable([1, 4, 3, ...twos(6), ...ones(37), ...rare(7)], 6),
}

/** Extra bits and base values of the length codes. */
const LITERAL_BITS = [...Array<number>(16).fill(0), 1, 1, 1, 1, 2, 2, 3, 3, 4].concat([
  6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16,
])
const LITERAL_BASES = basesOf(LITERAL_BITS, 0)
const MATCH_BITS = [...Array<number>(32).fill(0), 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5].concat([
  7, 8, 9, 10, 11, 12, 13, 14, 15, 16,
])
const MATCH_BASES = basesOf(MATCH_BITS, 3)

/** Decoder state that carries over between the blocks of a frame. */
interface FrameContext {
  huffman: HuffmanTable | null
  readonly tables: [FseTable | null, FseTable | null, FseTable | null]
  /** The repeat offsets, most recent first. */
  readonly recent: [number, number, number]
}

/** A block's decoded literals. Its sequences section starts at `end`. */
interface Literals {
  readonly bytes: Uint8Array
  readonly end: number
}

/**
 * Decompresses `frame` into `out` at `start`. Returns the end position, or -1 if `out` is too
 * small. Throws FormatError for malformed input.
 */
export function unzstdInto(
  bytes: Uint8Array,
  frame: ZstdFrame,
  out: Uint8Array,
  start: number,
): number {
  const context: FrameContext = { huffman: null, tables: [null, null, null], recent: [1, 4, 8] }
  let to = start
  let at = frame.blocksAt
  for (let last = false; !last;) {
    const word = uint24(bytes, at)
    last = (word & 1) === 1
    const kind = (word >>> 1) & 3
    const size = word >>> 3
    at += BLOCK_HEADER_BYTES
    if (kind === 2) {
      to = decodeBlock(bytes.subarray(at, at + size), context, { out, start, to })
      if (to < 0) return -1
    } else {
      if (size > out.length - to) return -1
      if (kind === 0) out.set(bytes.subarray(at, at + size), to)
      else out.fill(bytes[at] as number, to, to + size)
      to += size
    }
    at += kind === 1 ? 1 : size
  }
  return to
}

/** Decodes one compressed block. Returns the end position in `out`, or -1 on overflow. */
function decodeBlock(
  block: Uint8Array,
  context: FrameContext,
  { out, start, to: from }: OutputCursor,
): number {
  const literals = readLiterals(block, context)
  let at = literals.end
  let count = block[at++] ?? 0
  if (count === 255) {
    count = (block[at] ?? 0) + (block[at + 1] ?? 0) * 256 + 0x7f00
    at += 2
  } else if (count > 127) count = (count - 128) * 256 + (block[at++] ?? 0)
  let to = from
  let used = 0
  const room = Math.min(out.length, from + BLOCK_BYTES_MAX)
  const sequences = count > 0 ? new Sequences(block, at, context) : null
  for (let left = count; sequences !== null && left > 0; left--) {
    sequences.next(left === 1)
    const { literal, match, back } = sequences
    if (literal > literals.bytes.length - used) throw new FormatError('Zstd lacks literals')
    if (literal + match > room - to) return tooLong(room, out)
    if (literal > 32) out.set(literals.bytes.subarray(used, used + literal), to)
    else for (let i = 0; i < literal; i++) out[to + i] = literals.bytes[used + i] as number
    used += literal
    to += literal
    if (back === 0 || back > to - start) {
      throw new FormatError('A zstd match reaches too far back')
    }
    to = copyMatch(out, to, back, match)
  }
  const rest = literals.bytes.subarray(used)
  if (rest.length > room - to) return tooLong(room, out)
  out.set(rest, to)
  return to + rest.length
}

/** Returns -1 if `out` is full. Otherwise the block exceeds the format's limit, which throws. */
function tooLong(room: number, out: Uint8Array): number {
  if (room === out.length) return -1
  throw new FormatError('A zstd block is above its maximum')
}

function readLiterals(block: Uint8Array, context: FrameContext): Literals {
  const head = block[0] ?? 0
  const kind = head & 3
  const form = (head >>> 2) & 3
  if (kind < 2) {
    const headBytes = form === 1 ? 2 : form === 3 ? 3 : 1
    const size = uint24(block, 0) >>> (headBytes === 1 ? 3 : 4)
    const length = headBytes === 1 ? size & 31 : headBytes === 2 ? size & 4095 : size
    const end = headBytes + (kind === 0 ? length : 1)
    if (end > block.length) throw new FormatError('Zstd literals are cut off')
    if (length > BLOCK_BYTES_MAX) throw new FormatError('A zstd block is above its maximum')
    if (kind === 0) return { bytes: block.subarray(headBytes, end), end }
    return { bytes: new Uint8Array(length).fill(block[headBytes] as number), end }
  }
  const headBytes = form < 2 ? 3 : form + 2
  const sizeBits = form < 2 ? 10 : form === 2 ? 14 : 18
  const sizes = Math.floor((uint24(block, 0) + uint24(block, 3) * 2 ** 24) / 16)
  const length = sizes % 2 ** sizeBits
  const packed = Math.floor(sizes / 2 ** sizeBits) % 2 ** sizeBits
  const end = headBytes + packed
  if (end > block.length) throw new FormatError('Zstd literals are cut off')
  if (length > BLOCK_BYTES_MAX) throw new FormatError('A zstd block is above its maximum')
  let at = headBytes
  if (kind === 2) {
    const read = readHuffmanTable(block.subarray(0, end), at)
    context.huffman = read.table
    at = read.end
  }
  if (context.huffman === null) throw new FormatError('Zstd literals lack their codes')
  const bytes = new Uint8Array(length)
  readStreams(context.huffman, block.subarray(at, end), bytes, form !== 0)
  return { bytes, end }
}

/** Decodes one literal stream, or four streams preceded by the sizes of the first three. */
function readStreams(
  huffman: HuffmanTable,
  bytes: Uint8Array,
  out: Uint8Array,
  inFour: boolean,
): void {
  if (!inFour) {
    readHuffman(huffman, bytes, out)
    return
  }
  const quarter = Math.ceil(out.length / 4)
  let at = 6
  for (let i = 0; i < 4; i++) {
    const size = (bytes[i * 2] ?? 0) + (bytes[i * 2 + 1] ?? 0) * 256
    const end = i === 3 ? bytes.length : at + size
    if (end > bytes.length) throw new FormatError('Zstd literals are cut off')
    readHuffman(huffman, bytes.subarray(at, end), out.subarray(i * quarter, (i + 1) * quarter))
    at = end
  }
}

/** Decodes a block's sequences: copy `literal` literals, then `match` bytes at distance `back`. */
class Sequences {
  readonly #input: BackwardBits
  readonly #tables: readonly [FseTable, FseTable, FseTable]
  readonly #recent: FrameContext['recent']
  #literalState: number
  #offsetState: number
  #matchState: number
  literal = 0
  match = 0
  back = 0

  constructor(block: Uint8Array, from: number, context: FrameContext) {
    const { tables, end } = readTables(block, from, context)
    const input = new BackwardBits(block.subarray(end))
    this.#input = input
    this.#tables = tables
    this.#recent = context.recent
    this.#literalState = input.take(tables[0].accuracy)
    this.#offsetState = input.take(tables[1].accuracy)
    this.#matchState = input.take(tables[2].accuracy)
  }

  /** Decodes the next sequence. The last one must exhaust the bit stream. */
  next(isLast: boolean): void {
    const input = this.#input
    const [literals, offsets, matches] = this.#tables
    const offsetBits = offsets.symbols[this.#offsetState] as number
    const value = 2 ** offsetBits + input.take(offsetBits)
    const match = matches.symbols[this.#matchState] as number
    this.match = (MATCH_BASES[match] as number) + input.take(MATCH_BITS[match] as number)
    const literal = literals.symbols[this.#literalState] as number
    this.literal = (LITERAL_BASES[literal] as number) + input.take(LITERAL_BITS[literal] as number)
    this.back = distance(value, this.literal, this.#recent)
    if (!isLast) {
      this.#literalState = nextState(literals, this.#literalState, input)
      this.#matchState = nextState(matches, this.#matchState, input)
      this.#offsetState = nextState(offsets, this.#offsetState, input)
    }
    if (isLast ? input.left !== 0 : input.left < 0) {
      throw new FormatError('Zstd sequences have the wrong length')
    }
  }
}

const nextState = (table: FseTable, state: number, input: BackwardBits): number =>
  (table.bases[state] as number) + input.take(table.bits[state] as number)

/** Reads the literal length, offset and match length tables. Also returns the end position. */
function readTables(
  block: Uint8Array,
  from: number,
  context: FrameContext,
): { readonly tables: readonly [FseTable, FseTable, FseTable]; readonly end: number } {
  const modes = block[from] ?? 0
  if (modes & 3) throw new FormatError('A zstd block has reserved bits set')
  let end = from + 1
  const read = (code: Code, i: number): FseTable => {
    const mode = (modes >>> (6 - 2 * i)) & 3
    let table = mode === 0 ? code.predefined : (context.tables[i] ?? null)
    if (mode === 1) {
      const symbol = block[end++] ?? 0
      if (symbol > code.symbolMax) throw new FormatError('Zstd has an unknown code')
      table = constantTable(symbol)
    } else if (mode === 2) {
      const found = readFseTable(block, end, code)
      table = found.table
      end = found.end
    }
    if (table === null) throw new FormatError('Zstd repeats a table that is not there')
    context.tables[i] = table
    return table
  }
  return { tables: [read(LITERALS, 0), read(OFFSETS, 1), read(MATCHES, 2)], end }
}

/** Resolves an offset value and updates the repeat offsets. Values 1 to 3 are repeat codes. */
function distance(value: number, literal: number, recent: FrameContext['recent']): number {
  const which = value > 3 ? 3 : literal === 0 ? value : value - 1
  if (which === 0) return recent[0]
  const back = value > 3 ? value - 3 : which === 3 ? recent[0] - 1 : (recent[which] as number)
  if (which !== 1) recent[2] = recent[1]
  recent[1] = recent[0]
  recent[0] = back
  return back
}

const uint24 = (bytes: Uint8Array, at: number): number =>
  (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16)
