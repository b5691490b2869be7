// Implements the Cipher port with node:crypto. It is deterministic, so the simulator uses it too.
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { TAG_BYTES, type SyncCipher } from '../ports/cipher.ts'

const ALGORITHM = 'aes-256-gcm'
const OPTIONS = { authTagLength: TAG_BYTES }

/** Creates the Cipher of Node, Deno and Bun. */
export const createCipher = (): SyncCipher => ({
  encrypt({ key, nonce, aad }, plain, into) {
    const cipher = createCipheriv(ALGORITHM, key, nonce, OPTIONS)
    cipher.setAAD(aad)
    const body = cipher.update(plain)
    into.set(body)
    into.set(cipher.final(), body.length)
    into.set(cipher.getAuthTag(), plain.length)
  },
  decrypt({ key, nonce, aad }, sealed, into) {
    const length = sealed.length - TAG_BYTES
    if (length < 0) return false
    const decipher = createDecipheriv(ALGORITHM, key, nonce, OPTIONS)
    decipher.setAAD(aad)
    decipher.setAuthTag(sealed.subarray(length))
    const body = decipher.update(sealed.subarray(0, length))
    let rest: Uint8Array
    try {
      rest = decipher.final()
    } catch {
      return false
    }
    into.set(body)
    into.set(rest, body.length)
    return true
  },
  derive: (key, info) => new Uint8Array(createHmac('sha256', key).update(info).digest()),
})
