// The Hashing port provides the primitives of password authentication. It is separate from the
// Crypto port because only brokers and the command line check passwords.
//
// Implemented by platform/hashing.ts. The RFC vectors in test/security/sasl are its contract.

/** A hash function. No mechanism uses SHA-1: it exists for the test vector of RFC 5802. */
export type HashName = 'sha1' | 'sha256' | 'sha512'

/** The inputs of PBKDF2 other than the password. */
export interface Salting {
  readonly salt: Uint8Array
  readonly iterations: number
}

/** Computes hashes, HMACs and password-based keys. */
export interface Hashing {
  hash(name: HashName, bytes: Uint8Array): Uint8Array
  hmac(name: HashName, key: Uint8Array, bytes: Uint8Array): Uint8Array
  /** Derives a key of the hash's size (RFC 8018) without blocking the event loop. */
  pbkdf2(name: HashName, password: Uint8Array, salting: Salting): Promise<Uint8Array>
  /** Compares in a time that depends only on the lengths. */
  equal(a: Uint8Array, b: Uint8Array): boolean
}
