// Issues and checks delegation tokens (KIP-48). A token's password is the HMAC of its id under
// `delegation.token.secret.key`, so the metadata holds no secret. Kafka clients present it through
// SCRAM, where an unknown id goes through the same derivation as a known one.
import { assert } from '../../base/assert.ts'
import { toBase64 } from '../../base/base64.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { StoredToken } from '../../cluster/security/security-records.ts'
import type { TokenOutcome } from '../../cluster/security/tokens.ts'
import { hasExpired } from '../../cluster/security/tokens.ts'
import type { SettingReader } from '../../config/security/table.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Audit, AuditEvent } from '../../security/audit/audit-event.ts'
import type { Identity } from '../../security/identity.ts'
import { ANONYMOUS } from '../../security/identity.ts'
import type { Verdict } from '../../security/sasl/authenticator.ts'
import { rejected } from '../../security/sasl/authenticator.ts'
import type { ScramAccount } from '../../security/sasl/mechanisms.ts'
import type { ScramMechanism } from '../../security/sasl/scram.ts'
import { ITERATIONS_MIN, credentialOf, saltPassword, utf8 } from '../../security/sasl/scram.ts'
import { orKafkaError } from '../admin/request-error.ts'
import type { UsersDeps } from './users.ts'

const SECRET_KEY = 'delegation.token.secret.key'

/** The dependencies of DelegationTokens. */
export interface TokenDeps extends UsersDeps {
  readonly audit: Audit
  readonly clock: Clock
  readonly crypto: Crypto
  readonly member: Pick<ClusterMember, 'controller' | 'controllerFor'>
  readonly settings: SettingReader
}

type Requester = Pick<AuditEvent, 'identity' | 'action'>

/** Limits a requested period. A period that is not positive selects the limit. */
const capped = (requestedMs: number, limitMs: number): number =>
  requestedMs > 0 ? Math.min(requestedMs, limitMs) : limitMs

/** The delegation tokens of the cluster, as one broker sees them. */
export class DelegationTokens {
  readonly #deps: TokenDeps
  readonly #secret: Uint8Array
  readonly #hmacs = new WeakMap<StoredToken, Uint8Array>()

  constructor(deps: TokenDeps) {
    this.#deps = deps
    this.#secret = utf8(deps.settings.text(SECRET_KEY) ?? '')
  }

  get isEnabled(): boolean {
    return this.#secret.length > 0
  }

  /** Returns the error code if a client may not use the token APIs, otherwise null. */
  refusal({ principal, tokenId }: Identity): number | null {
    if (principal === ANONYMOUS || tokenId !== null) {
      return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    }
    return this.isEnabled ? null : ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
  }

  hmacOf(token: StoredToken): Uint8Array {
    const hmac = this.#hmacs.get(token) ?? this.#sign(token.tokenId)
    this.#hmacs.set(token, hmac)
    return hmac
  }

  /** Stores a new token. Returns it, or an error code. */
  async create(
    by: Requester,
    principals: Pick<StoredToken, 'owner' | 'requester' | 'renewers'>,
    lifetimeMs: number,
  ): Promise<StoredToken | number> {
    const { clock, crypto, member, settings } = this.#deps
    const issueMs = Math.floor(clock.wallMs())
    const limitMs = settings.number('delegation.token.max.lifetime.ms')
    const maxMs = Math.min(issueMs + capped(lifetimeMs, limitMs), Number.MAX_SAFE_INTEGER)
    const expiryMs = Math.min(maxMs, issueMs + settings.number('delegation.token.expiry.time.ms'))
    const token = { ...principals, tokenId: crypto.uuid(), issueMs, expiryMs, maxMs }
    const { code } = await orKafkaError(member.controllerFor(by).createToken(token))
    return code === 0 ? token : code
  }

  /** Extends a token by at most `delegation.token.expiry.time.ms` from now. */
  renew(by: Requester, hmac: Uint8Array, periodMs: number): Promise<TokenOutcome> {
    const limitMs = this.#deps.settings.number('delegation.token.expiry.time.ms')
    return this.#setExpiry(by, hmac, capped(periodMs, limitMs))
  }

  /** Lets a token expire `periodMs` from now. A negative period removes it. */
  expire(
    by: Requester,
    hmac: Uint8Array,
    periodMs: number,
    asOwner = false,
  ): Promise<TokenOutcome> {
    return this.#setExpiry(by, hmac, periodMs, asOwner)
  }

  async #setExpiry(
    by: Requester,
    hmac: Uint8Array,
    periodMs: number,
    asOwner = false,
  ): Promise<TokenOutcome> {
    const { identity, action } = by
    const { audit, clock, member, hashing, security } = this.#deps
    const refusal = this.refusal(identity)
    if (refusal !== null) return { code: refusal, expiryMs: -1 }
    const tokens = [...security().tokens.values()]
    const token = tokens.find((one) => hashing.equal(this.hmacOf(one), hmac))
    if (token === undefined) return { code: ErrorCode.DELEGATION_TOKEN_NOT_FOUND, expiryMs: -1 }
    const nowMs = Math.floor(clock.wallMs())
    const { tokenId, owner } = token
    const change = { tokenId, principal: asOwner ? owner : identity.principal, nowMs, periodMs }
    const result = await orKafkaError(member.controllerFor(by).setTokenExpiry(change))
    const { code } = result
    const expiryMs = result instanceof KafkaError ? -1 : result.expiryMs
    const event = { identity, action, resource: `DelegationToken:${tokenId}` }
    if (code !== 0) audit.record({ ...event, outcome: 'refused', detail: `errorCode=${code}` })
    else
      audit.record({ ...event, outcome: 'allowed', detail: `expiryMs=${expiryMs}`, isChange: true })
    return { code, expiryMs }
  }

  /** Removes expired tokens from the metadata. They are rejected even before that. */
  async sweep(): Promise<void> {
    const { clock, member, security } = this.#deps
    const nowMs = clock.wallMs()
    const isDue = [...security().tokens.values()].some((token) => hasExpired(token, nowMs))
    // The next sweep repeats a failed call.
    if (isDue) await orKafkaError(member.controller.removeExpiredTokens(nowMs))
  }

  /** Returns the SCRAM credential of a token id. `host` is the client's address. */
  account(tokenId: string, mechanism: ScramMechanism, host: string): ScramAccount {
    const { hashing, queue } = this.#deps
    // The password has 512 random bits, so a predictable salt is harmless.
    const salting = { salt: hashing.hash('sha256', utf8(tokenId)), iterations: ITERATIONS_MIN }
    return {
      ...salting,
      keys: async () => {
        const password = this.isEnabled ? toBase64(this.#sign(tokenId)) : tokenId
        const salted = await queue.run(host, () =>
          saltPassword(hashing, mechanism, password, salting),
        )
        return credentialOf(hashing, mechanism, salted, salting)
      },
      verdict: (isValid) => this.#verdict(tokenId, isValid),
    }
  }

  /** Checks the base64 HMAC that an HTTP client sends. Returns null if no token has this id. */
  check(tokenId: string, password: string): Verdict | null {
    const { hashing, security } = this.#deps
    const token = security().tokens.get(tokenId)
    if (token === undefined || !this.isEnabled) return null
    const digestOf = (text: string): Uint8Array => hashing.hash('sha256', utf8(text))
    const isValid = hashing.equal(digestOf(password), digestOf(toBase64(this.hmacOf(token))))
    return this.#verdict(tokenId, isValid)
  }

  #verdict(tokenId: string, isValid: boolean): Verdict {
    if (!this.isEnabled) return rejected(`delegation tokens are disabled; set ${SECRET_KEY}`)
    const token = this.#deps.security().tokens.get(tokenId)
    if (token === undefined) return rejected('the delegation token is unknown; create a new one')
    const { owner, expiryMs } = token
    if (!isValid) return rejected(`the HMAC is wrong, or ${SECRET_KEY} differs on brokers`, owner)
    if (hasExpired(token, this.#deps.clock.wallMs())) {
      return rejected('the delegation token has expired; create a new one', owner)
    }
    return { kind: 'accepted', principal: owner, tokenId, expiresAtMs: expiryMs }
  }

  #sign(tokenId: string): Uint8Array {
    assert(this.isEnabled, 'Tokens are signed only with a secret key')
    return this.#deps.hashing.hmac('sha512', this.#secret, utf8(tokenId))
  }
}
