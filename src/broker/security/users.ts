// Checks passwords against the SCRAM credentials in the metadata. Every check computes the decoy of
// the name, whether or not the user exists, so both cases do the same work.
import { must } from '../../base/assert.ts'
import { fromBase64, toBase64 } from '../../base/base64.ts'
import { DECOY_KEY } from '../../cluster/security/credentials.ts'
import { USER_REVOKED, isRevoked } from '../../cluster/security/revoked.ts'
import type { SecurityImage } from '../../cluster/security/security-image.ts'
import { NO_SECURITY } from '../../cluster/security/security-image.ts'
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

/** `join` returns a flat string. V8 takes a microsecond longer to match a concatenated one. */
const keyOf = (mechanism: string, user: string): string => [mechanism, user].join(' ')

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
  readonly #enabled: readonly ScramMechanism[]
  readonly #styles = new Styles()
  /** By mechanism and user. Decoding during a login would take time only for existing users. */
  readonly #decoded = new Map<string, ScramCredential>()
  #indexed = NO_SECURITY.credentials
  /** A keyed hash of each user's last valid password. A credential change drops the entry. */
  readonly #verified = new WeakMap<object, Uint8Array>()
  #cacheKey: Uint8Array | null = null

  /** A user's credential of an `enabled` mechanism overrides her others, which may be older. */
  constructor(deps: UsersDeps, enabled?: readonly string[]) {
    this.#enabled = SCRAM_MECHANISMS.filter(({ name }) => enabled?.includes(name) ?? true)
    this.#deps = deps
  }

  /** Returns the credential of a user, or a decoy. */
  account(user: string, mechanism: ScramMechanism): ScramAccount {
    const { hashing, security } = this.#deps
    const stored = this.#find(user, mechanism)
    // A cluster without the key has never had a user to hide.
    const key = security().secrets.get(DECOY_KEY) ?? DECOY_KEY
    const styles = this.#styles.common(mechanism.name)
    const decoy = decoyOf(hashing, { key, styles }, mechanism, user)
    const credential = stored ?? decoy
    return {
      salt: credential.salt,
      iterations: credential.iterations,
      // Native code reads a new array more slowly than a used one, so both cases get a new one.
      keys: () =>
        Promise.resolve({ ...credential, storedKey: new Uint8Array(credential.storedKey) }),
      verdict: (isValid) => {
        const current = this.#find(user, mechanism)
        const verdict = this.#verdict(user, isValid && current === credential)
        if (!security().credentials.has(user) || current !== undefined) return verdict
        const reason = `the user has no ${mechanism.name} credential; use the other mechanism`
        return rejected(reason, verdict.principal)
      },
    }
  }

  /** Checks a password against the credentials of a user. Throws `retry` under overload. */
  async checkPassword(user: string, password: string, host: string): Promise<Verdict> {
    const { hashing, crypto, queue, security } = this.#deps
    const cacheKey = (this.#cacheKey ??= crypto.randomBytes(32))
    const digest = hashing.hmac('sha256', cacheKey, utf8(`${user}\0${password}`))
    if (this.#wasVerified(user, digest)) return this.#verdict(user, true)
    return queue.run(host, async () => {
      if (this.#wasVerified(user, digest)) return this.#verdict(user, true)
      const hasEnabled = this.#enabled.some((one) => this.#find(user, one) !== undefined)
      for (const mechanism of SCRAM_MECHANISMS) {
        const account = this.account(user, mechanism)
        const expected = await account.keys()
        const salted = await saltPassword(hashing, mechanism, password, account)
        const { storedKey } = credentialOf(hashing, mechanism, salted, account)
        const verdict = account.verdict(hashing.equal(storedKey, expected.storedKey))
        if (verdict.kind === 'rejected' || (hasEnabled && !this.#enabled.includes(mechanism)))
          continue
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
    if (isRevoked(this.#deps.security(), principal) && !credentials.has(user))
      return rejected(USER_REVOKED, principal)
    if (credentials.size === 0) return rejected('no user exists; set sasl.initial.credentials.file')
    if (!credentials.has(user)) return rejected('the user is unknown; see "stratalog user list"')
    if (!isValid) return rejected('the password is wrong; correct it in the client', principal)
    return { kind: 'accepted', principal, tokenId: null, expiresAtMs: Infinity }
  }

  #find(user: string, { name }: ScramMechanism): ScramCredential | undefined {
    const { credentials } = this.#deps.security()
    if (credentials !== this.#indexed) this.#index(credentials)
    return this.#decoded.get(keyOf(name, user))
  }

  #index(credentials: SecurityImage['credentials']): void {
    for (const user of credentials.keysChangedSince(this.#indexed)) {
      for (const { name } of SCRAM_MECHANISMS) {
        const stored = credentials.get(user)?.get(name)
        const before = this.#indexed.get(user)?.get(name)
        // An unchanged credential keeps its identity, so that exchanges in progress can finish.
        if (JSON.stringify(stored) === JSON.stringify(before)) continue
        if (before !== undefined) this.#styles.count(name, decodeCredential(before), -1)
        this.#decoded.delete(keyOf(name, user))
        if (stored === undefined) continue
        const credential = decodeCredential(stored)
        this.#styles.count(name, credential, 1)
        this.#decoded.set(keyOf(name, user), credential)
      }
    }
    this.#indexed = credentials
  }
}
