// Inputs and comparisons for the differential tests of the decoders.
import { concatBytes } from '../../src/base/bytes.ts'
import type { Prng } from '../../src/base/prng.ts'

/** Compares results, where null is a refusal. */
export const isEqual = (a: Uint8Array | null, b: Uint8Array | null): boolean =>
  a === null || b === null ? a === b : Buffer.compare(a, b) === 0

/** Literals and repetitions of every short length and distance, and some long ones. */
export function content(prng: Prng): Uint8Array {
  const bytes = prng.bytes(1 + prng.below(prng.chance(0.01) ? 200_000 : 1500))
  for (let at = 1; at < bytes.length; at += prng.below(prng.chance(0.1) ? 400 : 20)) {
    const distance = 1 + prng.below(Math.min(at, prng.chance(0.7) ? 40 : 70_000))
    const end = Math.min(bytes.length, at + 4 + prng.below(prng.chance(0.1) ? 700 : 40))
    for (; at < end; at++) bytes[at] = bytes[at - distance] ?? 0
  }
  return bytes
}

/** Truncates, extends or overwrites a copy. */
export function damaged(prng: Prng, bytes: Uint8Array): Uint8Array {
  if (prng.chance(0.1)) return bytes.subarray(0, prng.below(bytes.length))
  if (prng.chance(0.1)) return concatBytes([bytes, prng.chance(0.5) ? bytes : prng.bytes(3)])
  const at = prng.chance(0.3)
    ? Math.max(0, bytes.length - prng.below(24))
    : prng.below(bytes.length)
  const value = [0, 0xff, 0xf0, 0xfc, prng.below(256), prng.below(256)][prng.below(6)] ?? 0
  return new Uint8Array(bytes).fill(value, at, at + (prng.chance(0.7) ? 1 : prng.below(9)))
}

/** Turns a FormatError into null. */
export function attempt(decompress: () => Uint8Array): Uint8Array | null {
  try {
    return decompress()
  } catch (error) {
    if ((error as Error).name !== 'FormatError') throw error
    return null
  }
}
