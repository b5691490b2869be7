// The Cipher port for Workers, on WebCrypto. Key derivation is synchronous, so it uses JavaScript.
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import type { Cipher, CipherParams } from '../../src/ports/cipher.ts'

type Bytes = Uint8Array<ArrayBuffer>

async function run(
  operation: 'encrypt' | 'decrypt',
  { key, nonce, aad }: CipherParams,
  input: Uint8Array,
): Promise<Uint8Array> {
  const imported = await crypto.subtle.importKey('raw', key as Bytes, 'AES-GCM', false, [operation])
  const algorithm = { name: 'AES-GCM', iv: nonce as Bytes, additionalData: aad as Bytes }
  return new Uint8Array(await crypto.subtle[operation](algorithm, imported, input as Bytes))
}

/** Creates the Cipher of a Worker. */
export const createWebCipher = (): Cipher => ({
  encrypt: async (params, plain, into) => into.set(await run('encrypt', params, plain)),
  decrypt: async (params, sealed, into) => {
    try {
      into.set(await run('decrypt', params, sealed))
      return true
    } catch (error) {
      if (error instanceof Error && error.name === 'OperationError') return false
      throw error
    }
  },
  derive: (key, info) => hmac(sha256, key, info),
})
