// Fixed master keys for tests of encrypted buckets.
import { Keyring } from '../../../src/encryption/keyring.ts'
import { createCipher } from '../../../src/platform/cipher.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'

/** Returns a keyring whose keys each repeat one byte. */
export const keyringOf = (...bytes: number[]): Keyring =>
  new Keyring(
    { cipher: createCipher(), crypto: createCrypto() },
    bytes.map((byte) => new Uint8Array(32).fill(byte)),
  )
