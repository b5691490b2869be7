// The authenticated client of one request. Routes ask it for decisions, which it audits, and report
// their traffic, which it charges to the cluster's quotas. It remembers the rights that the request
// has used, so a long response can end when one of them is revoked.
import { sleep } from '../../src/flow/backoff.ts'
import { LogLimiter } from '../../src/flow/log-limiter.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Authorizer } from '../../src/security/acl/authorizer.ts'
import { shortened } from '../../src/security/acl/denial-log.ts'
import { resourceText } from '../../src/security/acl/names.ts'
import { NO_AUDIT, type Audit } from '../../src/security/audit/audit-event.ts'
import {
  RESERVED_NAME,
  type ClusterSecurity,
  type Policy,
} from '../../src/security/gateway-policy.ts'
import { certificatesOf, principalName, type Identity } from '../../src/security/identity.ts'
import type { QuotaKind } from '../../src/security/quota/quota.ts'
import { forbidden, quotaExceeded, unauthenticated } from '../problems.ts'
import { attemptOf, hasRight, isInScope, phraseOf, type Need } from './needs.ts'
import type { Principal } from './permissions.ts'

/** The time charged for a request. Asynchronous handlers cannot measure their own CPU time. */
const REQUEST_MS = 0.2
/** A throttled download checks its rights and its quota at this interval. */
const PAUSE_MS_MAX = 1_000

/** The logins that each audit log has had in this minute. */
const LOGINS = new WeakMap<Audit, LogLimiter>()
const LOGIN_LIMITS = { linesMax: 50_000, senderLinesMax: 2000 }

/** The gateway's services and the facts of one request. */
export interface CallerDeps {
  readonly cluster: ClusterSecurity | null
  readonly clock: Clock
  readonly principal: Principal
  readonly identity: Identity
  /** The method and the route pattern. */
  readonly action: string
  /** Selects quotas, like Kafka's `client.id`. */
  readonly clientId: string
  /** Whether the auth settings still accept the client, or the gateway that acts for it. */
  isUpheld(): boolean
}

/** Returns the reason why a secured cluster refuses a credential at this time, or null. */
export function refusalOf(principal: Principal, policy: Policy, wallMs: number): string | null {
  const { user, alias, issuer, certificateKey, stamp = null, expiresAtMs, isUnbound } = principal
  if (isUnbound === true) return 'it names no valid user'
  if (wallMs >= (expiresAtMs ?? Infinity)) return 'it has expired'
  if ('denyStamp' in principal && principal.denyStamp !== policy.guard.authorizer.denyStamp)
    return 'the denied roles have changed'
  if (stamp !== null) return policy.hasStamp(stamp) ? null : 'its password or token has ended'
  if (policy.isRevoked(user) || (alias && policy.isRevoked(alias))) return 'its user is revoked'
  if (
    certificateKey &&
    (policy.isRevoked(certificateKey) || policy.isRevoked(certificatesOf(user)))
  )
    return 'its certificate is revoked'
  return issuer !== undefined && policy.reserved.includes(user) ? RESERVED_NAME : null
}

/** Decides and meters for one request. Its methods throw if the policy is out of date. */
export class Caller {
  readonly principal: Principal
  readonly identity: Identity
  readonly clientId: string
  /** The rights that the request has used, by need and resource. */
  readonly #used = new Map<string, readonly [Need, string]>()
  readonly #deps: CallerDeps
  /** Kept from the start, so that a slow change is audited even if the policy has expired. */
  readonly #audit: Audit
  /** The rules under which `#used` was last verified. */
  #verified: { readonly policy: Policy; readonly version: number } | null = null

  constructor(deps: CallerDeps) {
    this.#deps = deps
    this.principal = deps.principal
    this.identity = deps.identity
    this.clientId = deps.clientId
    this.#audit = this.policy?.audit ?? NO_AUDIT
  }

  /** Null if the cluster is not secured. */
  get policy(): Policy | null {
    return this.#deps.cluster?.policy() ?? null
  }

  /** Null if the cluster enforces no ACLs. */
  get authorizer(): Authorizer | null {
    const authorizer = this.policy?.guard.authorizer
    return authorizer?.isEnabled === true ? authorizer : null
  }

  /** Decides without recording. Use it to filter a response. */
  may(need: Need, name: string): boolean {
    return hasRight(this.authorizer, this, need, name)
  }

  /** Decides and records. Throws a 403 problem if the right is missing. */
  check(need: Need, name: string): void {
    const { identity, principal, action } = this.#deps
    const attempt = attemptOf(need, name)
    if (this.may(need, name)) {
      this.#used.set(`${need} ${name}`, [need, name])
      // Kafka's listeners do not audit these either, because clients poll with them.
      const isPoll = ['describe', 'list', 'fetchOffsets', 'readSubject'].includes(need)
      if (!isPoll) this.policy?.guard.record(identity, action, attempt, true)
      return
    }
    // The guard logs the ACL that would help, so it gets only the refusals that an ACL can lift.
    if (this.authorizer !== null && isInScope(principal, need, name)) {
      this.policy?.guard.record(identity, action, attempt, false)
    } else this.refused(resourceText(attempt.resourceType, shortened(name)), 'no grant')
    throw forbidden(phraseOf(need))
  }

  /** Audits a login once a minute, since each request has one. The broker audits certificates. */
  loggedIn(): void {
    const { identity } = this
    const { principal, host, mechanism, tokenId } = identity
    if (this.#audit === NO_AUDIT || mechanism === 'none' || mechanism === 'mTLS') return
    let recent = LOGINS.get(this.#audit)
    if (recent === undefined) LOGINS.set(this.#audit, (recent = new LogLimiter(LOGIN_LIMITS)))
    const { issuer: detail = '' } = this.principal
    const key = `${host} ${mechanism} ${tokenId} ${detail}`
    if (!recent.admits(this.#deps.clock.monotonicMs(), key, principal)) return
    const event = { identity, action: 'Authenticate', resource: null, detail }
    this.#audit.record({ ...event, outcome: 'allowed' })
  }

  /** Audits a refusal that no ACL caused. */
  refused(resource: string | null, detail: string): void {
    const { identity, action } = this.#deps
    this.#audit.record({ identity, action, resource, outcome: 'refused', detail })
  }

  /** Audits an allowed action that needs no ACL. */
  allowed(resource: string | null, detail: string): void {
    const { identity, action } = this.#deps
    this.#audit.record({ identity, action, resource, outcome: 'allowed', detail })
  }

  /** Audits a change to the cluster. A broker waits briefly until the entry is durable. */
  async changed(resource: string, detail: string): Promise<void> {
    const { identity, action } = this.#deps
    const event = { identity, action, resource, detail, isChange: true }
    this.#audit.record({ ...event, outcome: 'allowed' })
    await this.#audit.flush?.()
  }

  /** Throws a 401 or 403 problem if the credential has ended or a used right was revoked. */
  verify(): void {
    const { policy } = this
    if (!this.#deps.isUpheld()) throw unauthenticated()
    if (policy === null) return
    const refusal = refusalOf(this.principal, policy, this.#deps.clock.wallMs())
    if (refusal !== null) throw unauthenticated(refusal)
    const { version } = policy.guard.authorizer
    if (this.#verified?.policy === policy && this.#verified.version === version) return
    for (const right of this.#used.values()) if (!this.may(...right)) this.check(...right)
    this.#verified = { policy, version }
  }

  /** Like `verify`, but first reloads the policy if that is due. */
  async confirm(): Promise<void> {
    await this.#deps.cluster?.refresh()
    this.verify()
  }

  /** Charges one request. Throws a 429 problem while it or the quota `kind` is throttled. */
  admit(kind: QuotaKind | null): void {
    const waitMs = Math.max(this.charge('request', 0), kind === null ? 0 : this.charge(kind, 0))
    if (waitMs > 0) throw quotaExceeded(waitMs / 1000)
    this.charge('request', REQUEST_MS)
  }

  /** Charges a quota and returns the throttle in ms. A gateway has already charged its users. */
  charge(kind: QuotaKind, amount: number): number {
    const quotas = this.policy?.quotas
    if (quotas?.isActive !== true || this.principal.isGateway === true) return 0
    return quotas.charge(kind, principalName(this.identity.principal), this.clientId, amount)
  }

  /** Confirms access and charges a response, which may have waited for its records. */
  async respond(bytes: number): Promise<void> {
    await this.confirm()
    this.charge('fetch', bytes)
  }

  /** Like `respond` for a part of a download, but first waits until the throttle has passed. */
  async pace(bytes: number, signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.confirm()
      const waitMs = this.charge('fetch', 0)
      if (waitMs === 0) return void this.charge('fetch', bytes)
      await sleep(this.#deps.clock, Math.min(waitMs, PAUSE_MS_MAX), signal)
    }
  }
}
