// The Cipher port provides AES-256-GCM and key derivation. Workers encrypt only asynchronously, so
// portable code awaits a `Cipher`. Node, Deno and Bun also offer a `SyncCipher`.
//
// Implemented by platform/cipher.ts and adapters/worker/cipher.ts.
// Contract: test/encryption/cipher.test.ts.

/** The size of a key. */
export const KEY_BYTES = 32
/** The size of a nonce. A nonce must never be used twice with one key. */
export const NONCE_BYTES = 12
/** The size of the authentication tag that follows the ciphertext. */
export const TAG_BYTES = 16

/** The parameters of one message. */
export interface CipherParams {
  /** It must not change after its first use, because a cipher may cache it. */
  readonly key: Uint8Array
  readonly nonce: Uint8Array
  /** Additional data, which is authenticated but neither encrypted nor stored. */
  readonly aad: Uint8Array
}

/** AES-256-GCM. The input and `into` may overlap. */
export interface Cipher {
  /** Writes the ciphertext and then the tag to the start of `into`. */
  encrypt(params: CipherParams, plain: Uint8Array, into: Uint8Array): void | Promise<void>
  /**
   * Verifies ciphertext and tag, and writes the plaintext to the start of `into`. Returns false and
   * writes nothing if authentication fails.
   */
  decrypt(params: CipherParams, sealed: Uint8Array, into: Uint8Array): boolean | Promise<boolean>
  /** Derives an independent key from a uniformly random one, with HMAC-SHA-256. */
  derive(key: Uint8Array, info: Uint8Array): Uint8Array
}

/** A Cipher that finishes before it returns. */
export interface SyncCipher extends Cipher {
  encrypt(params: CipherParams, plain: Uint8Array, into: Uint8Array): void
  decrypt(params: CipherParams, sealed: Uint8Array, into: Uint8Array): boolean
}
