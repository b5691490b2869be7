// Generates and compares blocks for cache tests.
import { Prng } from '../../src/base/prng.ts'
import { MiB } from '../../src/base/units.ts'

/** Returns a block whose content is unique to `seed`. */
export const blockOf = (seed: number, length: number = MiB): Uint8Array => {
  const block = new Uint8Array(length).fill(seed & 0xff)
  block.set(new Prng(seed).bytes(Math.min(64, length)))
  return block
}

/** Whether two blocks are the same, without the cost of a deep comparison. */
export const same = (a: Uint8Array | null, b: Uint8Array | null): boolean =>
  a !== null && b !== null && Buffer.compare(a, b) === 0
