// Checks passwords against the SCRAM credentials in the metadata. Every check computes the decoy of
// the name, whether or not the user exists, so both cases do the same work.
import { must } from '../../base/assert.ts'
import { fromBase64, toBase64 } from '../../base/base64.ts'
import { DECOY_KEY } from '../../cluster/security/credentials.ts'
import type { SecurityImage } from '../../cluster/security/security-image.ts'
import type { StoredCredential } from '../../cluster/security/security-records.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Hashing } from '../../ports/hashing.ts'
import { userPrincipal } from '../../security/identity.ts'
import type { Verdict } from '../../security/sasl/authenticator.ts'
import { rejected } from '../../security/sasl/authenticator.ts'
import { Styles, decoyOf } from '../../security/sasl/decoys.ts'
import type { DerivationQueue } from '../../security/sasl/derivation-queue.ts'
import type { ScramAccount } from '../../security/sasl/mechanisms.ts'
import type { ScramCredential, ScramMechanism } from '../../security/sasl/scram.ts'
import { SCRAM_MECHANISMS, credentialOf, saltPassword, utf8 } from '../../security/sasl/scram.ts'
import { NO_SECURITY } from '../../cluster/security/security-image.ts'

/** Converts a credential to its form in the metadata. */
export const encodeCredential = (credential: ScramCredential): StoredCredential => ({
  salt: toBase64(credential.salt),
  iterations: credential.iterations,
  storedKey: toBase64(credential.storedKey),
  serverKey: toBase64(credential.serverKey),
})

const bytesOf = (text: string): Uint8Array => must(fromBase64(text), 'Credentials are in base64')

const decodeCredential = (stored: StoredCredential): ScramCredential => ({
  salt: bytesOf(stored.salt),
  iterations: stored.iterations,
  storedKey: bytesOf(stored.storedKey),
  serverKey: bytesOf(stored.serverKey),
})

/** The dependencies of Users. */
export interface UsersDeps {
  readonly hashing: Hashing
  readonly crypto: Pick<Crypto, 'randomBytes'>
  readonly queue: DerivationQueue
  readonly security: () => SecurityImage
}

/** The users of the cluster, as one broker sees them. */
export class Users {
  readonly #deps: UsersDeps
  readonly #styles = new Styles()
  #indexed = NO_SECURITY.credentials
  /** A keyed hash of each user's last valid password. A credential change drops the entry. */
  readonly #verified = new WeakMap<object, Uint8Array>()
  #cacheKey: Uint8Array | null = null

  constructor(deps: UsersDeps) {
    this.#deps = deps
  }

  /** Returns the credential of a user, or a decoy. */
  account(user: string, mechanism: ScramMechanism): ScramAccount {
    const { hashing, security } = this.#deps
    const { credentials, secrets } = security()
    this.#indexStyles(credentials)
    // A cluster without the key has never had a user to hide.
    const key = secrets.get(DECOY_KEY) ?? DECOY_KEY
    const styles = this.#styles.common(mechanism.name)
    const decoy = encodeCredential(decoyOf(hashing, { key, styles }, mechanism, user))
    const stored = credentials.get(user)?.get(mechanism.name) ?? decoy
    const credential = decodeCredential(stored)
    return {
      salt: credential.salt,
      iterations: credential.iterations,
      keys: () => Promise.resolve(credential),
      verdict: (isValid) => {
        const own = security().credentials.get(user)
        const current = own?.get(mechanism.name)
        if (own !== undefined && current === undefined) {
          const reason = `the user has no ${mechanism.name} credential; use the other mechanism`
          return rejected(reason, userPrincipal(user))
        }
        return this.#verdict(user, isValid && current?.storedKey === stored.storedKey)
      },
    }
  }

  /** Checks a password against each credential of a user. Throws `retry` under overload. */
  async checkPassword(user: string, password: string, host: string): Promise<Verdict> {
    const { hashing, crypto, queue, security } = this.#deps
    const cacheKey = (this.#cacheKey ??= crypto.randomBytes(32))
    const digest = hashing.hmac('sha256', cacheKey, utf8(`${user}\0${password}`))
    if (this.#wasVerified(user, digest)) return this.#verdict(user, true)
    return queue.run(host, async () => {
      if (this.#wasVerified(user, digest)) return this.#verdict(user, true)
      for (const mechanism of SCRAM_MECHANISMS) {
        const account = this.account(user, mechanism)
        const expected = await account.keys()
        const salted = await saltPassword(hashing, mechanism, password, account)
        const { storedKey } = credentialOf(hashing, mechanism, salted, account)
        const verdict = account.verdict(hashing.equal(storedKey, expected.storedKey))
        if (verdict.kind === 'rejected') continue
        this.#verified.set(
          must(security().credentials.get(user), 'An accepted user exists'),
          digest,
        )
        return verdict
      }
      return this.#verdict(user, false)
    })
  }

  #wasVerified(user: string, digest: Uint8Array): boolean {
    const own = this.#deps.security().credentials.get(user)
    const known = own && this.#verified.get(own)
    return known !== undefined && this.#deps.hashing.equal(known, digest)
  }

  #verdict(user: string, isValid: boolean): Verdict {
    const principal = userPrincipal(user)
    const { credentials } = this.#deps.security()
    if (credentials.size === 0) return rejected('no user exists; set sasl.initial.credentials.file')
    if (!credentials.has(user)) return rejected('the user is unknown; see "stratalog user list"')
    if (!isValid) return rejected('the password is wrong; correct it in the client', principal)
    return { kind: 'accepted', principal, tokenId: null, expiresAtMs: Infinity }
  }

  #indexStyles(credentials: SecurityImage['credentials']): void {
    const before = this.#indexed
    if (credentials === before) return
    this.#indexed = credentials
    for (const user of credentials.keysChangedSince(before)) {
      for (const [map, change] of [
        [before, -1],
        [credentials, 1],
      ] as const) {
        for (const [mechanism, { salt, iterations }] of map.get(user) ?? []) {
          this.#styles.count(mechanism, { salt: bytesOf(salt), iterations }, change)
        }
      }
    }
  }
}
