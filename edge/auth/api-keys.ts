// API keys. The gateway stores only the SHA-256 of each key and looks keys up by that hash. Leaked
// settings therefore reveal no key, and neither does lookup timing. A fast hash is enough because
// keys are generated randomly. Short keys never authenticate.
import { hex } from '../../src/base/bytes.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import { userPrincipal } from '../../src/security/identity.ts'
import type { Grant, Principal } from './permissions.ts'

/** An API key as stored in the settings. */
export interface ApiKey {
  readonly name: string
  /** SHA-256 of the key, 64 hex digits. */
  readonly sha256: string
  readonly grants: readonly Grant[]
}

/** Minimum key length. 22 base64 characters hold at least 128 bits. */
const LENGTH_MIN = 22
const LENGTH_MAX = 256

/** The keys of one gateway. */
export class ApiKeys {
  readonly #crypto: Pick<Crypto, 'sha256'>
  readonly #byHash = new Map<string, Principal>()
  readonly #byStamp = new Map<string, Principal>()

  constructor(crypto: Pick<Crypto, 'sha256'>, keys: readonly ApiKey[]) {
    this.#crypto = crypto
    for (const { name, sha256, grants } of keys) {
      const hash = sha256.toLowerCase()
      const keyStamp = hex(crypto.sha256(new TextEncoder().encode(hash)).subarray(0, 12))
      const principal = { name, user: userPrincipal(name), mechanism: 'api-key', grants, keyStamp }
      this.#byHash.set(hash, principal)
      this.#byStamp.set(keyStamp, principal)
    }
  }

  /** Returns the principal of the key with this stamp, or null. */
  withStamp(keyStamp: string): Principal | null {
    return this.#byStamp.get(keyStamp) ?? null
  }

  /** Returns the key's principal, or null if the key is unknown. */
  find(key: string): Principal | null {
    if (key.length < LENGTH_MIN || key.length > LENGTH_MAX) return null
    const hash = this.#crypto.sha256(new TextEncoder().encode(key))
    return this.#byHash.get(hex(hash)) ?? null
  }
}
