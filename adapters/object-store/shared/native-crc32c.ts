// Loads the hardware-accelerated CRC-32C add-on, with a JavaScript fallback.
import { crc32c as fallback } from '../../../src/base/crc32c.ts'

/** CRC-32C of bytes, continued from `seed`. */
export type Crc32c = (bytes: Uint8Array, seed: number) => number

/** Returns the fastest available implementation. */
export async function nativeCrc32c(): Promise<Crc32c> {
  try {
    const { crc32c } = await import('@node-rs/crc32')
    return (bytes, seed) => crc32c(bytes, seed)
  } catch {
    return fallback
  }
}
