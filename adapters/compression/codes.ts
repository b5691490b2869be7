// Types and helpers shared by the gzip and zstd decoders. Both formats use Huffman lookup tables
// and encode lengths as a base value plus extra bits.

/** A Huffman table indexed by the next `bits` bits. An entry is `symbol * 16 + code length`. */
export interface HuffmanTable {
  readonly bits: number
  readonly table: Uint16Array
}

/** A write position in the output buffer. */
export interface OutputCursor {
  readonly out: Uint8Array
  /** Start of the current member or frame. A match must not reach before it. */
  readonly start: number
  readonly to: number
}

/** Computes the base value of each code from its number of extra bits, starting at `first`. */
export function basesOf(bits: readonly number[], first: number): number[] {
  let next = first
  return bits.map((extra) => {
    next += 1 << extra
    return next - (1 << extra)
  })
}
