// The entropy decoders of zstd: Finite State Entropy (FSE) and Huffman (RFC 8878, sections 4.1 and
// 4.2). Both read their bit streams backwards. Block structure is handled in unzstd.ts.
import { FormatError } from '../../src/base/errors.ts'
import type { HuffmanTable } from './codes.ts'

/** Reads a bit stream backwards. The highest set bit of the last byte is an end mark, not data. */
export class BackwardBits {
  readonly #bytes: Uint8Array
  /** Remaining bits. Negative after an overrun; the missing bits read as zeros. */
  left: number

  constructor(bytes: Uint8Array) {
    const last = bytes.at(-1) ?? 0
    if (last === 0) throw new FormatError('A zstd bit stream has no end mark')
    this.#bytes = bytes
    this.left = bytes.length * 8 - 1 - Math.clz32(last << 24)
  }

  /** Returns the next `count` bits, at most 16, without consuming them. */
  peek(count: number): number {
    const from = this.left - count
    if (from < 0) return from <= -16 ? 0 : (this.#at(0) << -from) & ((1 << count) - 1)
    return (this.#at(from >>> 3) >>> (from & 7)) & ((1 << count) - 1)
  }

  /** Consumes the next `count` bits, at most 32. */
  take(count: number): number {
    if (count > 16) return this.take(count - 16) * 65536 + this.take(16)
    const value = this.peek(count)
    this.left -= count
    return value
  }

  #at(i: number): number {
    const bytes = this.#bytes
    return (bytes[i] ?? 0) | ((bytes[i + 1] ?? 0) << 8) | ((bytes[i + 2] ?? 0) << 16)
  }
}

/** An FSE decoding table, indexed by state. The next state is the base plus `bits` input bits. */
export interface FseTable {
  /** The accuracy log, which is the bit width of the initial state. */
  readonly accuracy: number
  readonly symbols: Uint8Array
  readonly bits: Uint8Array
  readonly bases: Uint16Array
}

/** Builds a table from probabilities that sum to `2 ** accuracy`. -1 means "less than one". */
export function fseTable(probabilities: readonly number[], accuracy: number): FseTable {
  const size = 1 << accuracy
  const symbols = new Uint8Array(size)
  const bits = new Uint8Array(size)
  const bases = new Uint16Array(size)
  const next = probabilities.map((probability) => Math.abs(probability))
  let high = size
  probabilities.forEach((probability, symbol) => {
    if (probability === -1) symbols[--high] = symbol
  })
  const step = (size >> 1) + (size >> 3) + 3
  let at = 0
  probabilities.forEach((probability, symbol) => {
    for (let i = 0; i < probability; i++) {
      symbols[at] = symbol
      do at = (at + step) & (size - 1)
      while (at >= high)
    }
  })
  for (let state = 0; state < size; state++) {
    const symbol = symbols[state] as number
    const count = next[symbol] as number
    next[symbol] = count + 1
    const more = accuracy - 31 + Math.clz32(count)
    bits[state] = more
    bases[state] = (count << more) - size
  }
  return { accuracy, symbols, bits, bases }
}

/** Builds the table for RLE mode: a single symbol that consumes no bits. */
export const constantTable = (symbol: number): FseTable => ({
  accuracy: 0,
  symbols: Uint8Array.of(symbol),
  bits: new Uint8Array(1),
  bases: new Uint16Array(1),
})

/** Parses the FSE table description at `from`. Returns the table and the end position. */
export function readFseTable(
  bytes: Uint8Array,
  from: number,
  { accuracyMax, symbolMax }: { readonly accuracyMax: number; readonly symbolMax: number },
): { readonly table: FseTable; readonly end: number } {
  let bit = from * 8
  const peek = (count: number): number => {
    const at = bit >>> 3
    const held = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16)
    return (held >>> (bit & 7)) & ((1 << count) - 1)
  }
  const accuracy = peek(4) + 5
  bit += 4
  if (accuracy > accuracyMax) throw new FormatError('A zstd table has too large an accuracy log')
  const probabilities: number[] = []
  for (let left = 1 << accuracy; left > 0;) {
    if (probabilities.length > symbolMax) throw new FormatError('A zstd table has too many symbols')
    // Values in [0, left + 1] take `width` bits. The smallest take one bit less.
    const width = 32 - Math.clz32(left + 1)
    const spare = (1 << width) - 2 - left
    const short = peek(width - 1)
    const long = peek(width)
    const value = short < spare ? short : long < 1 << (width - 1) ? long : long - spare
    bit += short < spare ? width - 1 : width
    left -= Math.abs(value - 1)
    probabilities.push(value - 1)
    if (value !== 1) continue
    for (let more = 3; more === 3;) {
      more = peek(2)
      bit += 2
      for (let i = 0; i < more; i++) probabilities.push(0)
      if (probabilities.length > symbolMax + 1)
        throw new FormatError('A zstd table has too many symbols')
    }
  }
  const end = Math.ceil(bit / 8)
  const total = probabilities.reduce((sum, probability) => sum + Math.abs(probability), 0)
  if (total !== 1 << accuracy) throw new FormatError('A zstd table has invalid probabilities')
  if (end > bytes.length) throw new FormatError('A zstd table is cut off')
  return { table: fseTable(probabilities, accuracy), end }
}

const HUFFMAN_BITS_MAX = 11

/** Parses the Huffman table description at `from`. Returns the table and the end position. */
export function readHuffmanTable(
  bytes: Uint8Array,
  from: number,
): { readonly table: HuffmanTable; readonly end: number } {
  const head = bytes[from] ?? 0
  const isPlain = head >= 128
  const end = from + 1 + (isPlain ? (head - 126) >> 1 : head)
  if (end > bytes.length) throw new FormatError('A zstd Huffman table is cut off')
  const view = bytes.subarray(from + 1, end)
  const weights = isPlain
    ? Array.from(
        { length: head - 127 },
        (_, i) => ((view[i >> 1] as number) >> (i & 1 ? 0 : 4)) & 15,
      )
    : readWeights(view)
  return { table: huffmanTable(weights), end }
}

/** Decodes FSE-compressed weights with two interleaved states. */
function readWeights(bytes: Uint8Array): number[] {
  const { table, end } = readFseTable(bytes, 0, { accuracyMax: 6, symbolMax: 255 })
  const input = new BackwardBits(bytes.subarray(end))
  const states = [input.take(table.accuracy), input.take(table.accuracy)]
  const weights: number[] = []
  for (let i = 0; ; i = 1 - i) {
    const state = states[i] as number
    weights.push(table.symbols[state] as number)
    const bits = table.bits[state] as number
    if (input.left < bits) {
      weights.push(table.symbols[states[1 - i] as number] as number)
      break
    }
    if (weights.length > 254) throw new FormatError('A zstd Huffman table has too many symbols')
    states[i] = (table.bases[state] as number) + input.take(bits)
  }
  return weights
}

/** Builds a table from symbol weights. The last symbol's weight is implied. */
function huffmanTable(weights: readonly number[]): HuffmanTable {
  if (weights.some((weight) => weight > HUFFMAN_BITS_MAX)) {
    throw new FormatError('A zstd Huffman table has a code that is too long')
  }
  const sum = weights.reduce((total, weight) => total + (weight > 0 ? 2 ** (weight - 1) : 0), 0)
  const bits = sum === 0 ? 0 : 32 - Math.clz32(sum)
  const rest = 2 ** bits - sum
  if (bits === 0 || bits > HUFFMAN_BITS_MAX || (rest & (rest - 1)) !== 0) {
    throw new FormatError('A zstd Huffman table has invalid weights')
  }
  const all = [...weights, 32 - Math.clz32(rest)]
  const table = new Uint16Array(1 << bits)
  let at = 0
  for (let weight = 1; weight <= bits; weight++) {
    all.forEach((symbolWeight, symbol) => {
      if (symbolWeight !== weight) return
      const next = at + (1 << (weight - 1))
      table.fill(symbol * 16 + bits + 1 - weight, at, next)
      at = next
    })
  }
  return { bits, table }
}

/** Decodes `bytes` to fill `out` exactly. */
export function readHuffman(
  { bits, table }: HuffmanTable,
  bytes: Uint8Array,
  out: Uint8Array,
): void {
  const input = new BackwardBits(bytes)
  for (let i = 0; i < out.length; i++) {
    const entry = table[input.peek(bits)] as number
    input.left -= entry & 15
    out[i] = entry >>> 4
  }
  if (input.left !== 0) throw new FormatError('A zstd Huffman stream has the wrong length')
}
