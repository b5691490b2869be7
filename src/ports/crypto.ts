// The Crypto port provides checksums, hashes and randomness. Hashes are behind a port so that a
// runtime can use native code. Randomness is behind a port so that the simulator can seed it.
//
// Implemented by platform/crypto.ts. Contract: test/contract/crypto.ts.

/** Computes checksums and hashes, and generates random values. */
export interface Crypto {
  /**
   * Returns the unsigned CRC-32C (Castagnoli) of `bytes`. To continue a checksum, pass the CRC of
   * the preceding bytes as `seed`. The default is 0.
   */
  crc32c(bytes: Uint8Array, seed?: number): number
  /** Returns the 32-byte SHA-256 hash of `bytes`. */
  sha256(bytes: Uint8Array): Uint8Array
  /**
   * Computes SHA-256 without stalling the event loop. Use it for large inputs, since hashing takes
   * almost 1 ms per MiB. The caller must not modify `bytes` until the promise settles.
   */
  digest(bytes: Uint8Array): Promise<Uint8Array>
  /** Returns `count` cryptographically secure random bytes. */
  randomBytes(count: number): Uint8Array
  /** Returns a random float in [0, 1) for jitter. It is not cryptographically secure. */
  random(): number
  /** Returns a random (version 4) UUID in the canonical `8-4-4-4-12` form. */
  uuid(): string
}
