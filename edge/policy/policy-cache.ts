// A standalone gateway's copy of the cluster's policy. The brokers are the first source, and the
// bucket's snapshot is the second. The gateway serves nothing once neither has confirmed the copy
// for STALE_MS. It never returns to older rules, or from a secured cluster to an open one.
//
// One request reloads a copy that is due, while the others keep using it. After an idle period
// they all wait, because the copy may lack a revocation.
import { equalBytes } from '../../src/base/bytes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { Call } from '../../src/ports/upstream.ts'
import { Authorizer } from '../../src/security/acl/authorizer.ts'
import { Guard } from '../../src/security/acl/guard.ts'
import { NO_AUDIT, type Audit } from '../../src/security/audit/audit-event.ts'
import type { Policy } from '../../src/security/gateway-policy.ts'
import { ClientQuotas, type QuotaSet } from '../../src/security/quota/client-quotas.ts'
import type { StoredPolicy } from '../bucket/directory.ts'
import { isUnavailable } from '../bucket/tiered-upstream.ts'
import type { Brokers } from '../upstream/brokers.ts'
import { responseOfError } from '../upstream/responses.ts'
import { GATEWAY_PATHS, POLICY, parseMessage } from './messages.ts'

/** The interval between reloads. */
export const REFRESH_MS = 2_000
/** The age at which an unconfirmed copy stops being used. */
export const STALE_MS = 15_000
/** Time limit of each source. Both together stay below STALE_MS. */
const SOURCE_MS = 5_000

/** The sources of the policy and the ports. */
export interface PolicyCacheDeps {
  readonly brokers: Pick<Brokers, 'send'> | null
  readonly bucket: { policy(call: Call): Promise<StoredPolicy> } | null
  /** The maximum age of a snapshot whose policy counts as current. */
  readonly snapshotAgeMsMax: () => number
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly audit: Audit & { start(): Promise<void> }
  readonly log: Telemetry['log']
  /** Whether requests must not await each other's I/O. */
  readonly isolated: boolean
}

const refused = (reason: string): OperatingError => new OperatingError('refused', reason)

/** Keeps the policy current. */
export class PolicyCache {
  readonly #deps: PolicyCacheDeps
  readonly #quotas: ClientQuotas
  #quotaSet: QuotaSet = new Set()
  #held: { readonly policy: Policy; readonly bytes: Uint8Array; tag: string | null } | null = null
  /** The wall time at which the cluster is known to have had the held rules. */
  #knownAtMs = -Infinity
  /** The monotonic start times of the last successful reload and of the last attempt. */
  #confirmedMs = -Infinity
  #attemptedMs = -Infinity
  /** The end of the last attempt. */
  #endedMs = -Infinity
  #pending: Promise<void> | null = null
  #isFailing = false

  constructor(deps: PolicyCacheDeps) {
    this.#deps = deps
    this.#quotas = new ClientQuotas({ clock: deps.clock, quotas: () => this.#quotaSet })
  }

  /** See `ClusterSecurity.policy`. The error omits the cause, because any client can get it. */
  policy(): Policy | null {
    if (this.#ageMs() < STALE_MS) return this.#held?.policy ?? null
    const text = "The gateway cannot confirm the cluster's access rules: its log says why"
    throw new OperatingError('retry', text)
  }

  /** See `ClusterSecurity.refresh`. */
  refresh(call: Call = {}): Promise<void> | null {
    const { clock, isolated } = this.#deps
    const isDue = clock.monotonicMs() - this.#attemptedMs >= REFRESH_MS
    const wasIdle = this.#attemptedMs - this.#endedMs > 2 * REFRESH_MS
    const isUsable = !wasIdle && this.#ageMs() < STALE_MS - REFRESH_MS
    if (this.#pending !== null) return isUsable ? null : this.#pending
    if (isolated) return isDue || !(isUsable || this.#isFailing) ? this.reload(call) : null
    if (!isDue) return null
    this.#pending = this.reload(call).finally(() => (this.#pending = null))
    return this.#pending
  }

  /** Reloads the policy now. A failure is logged once, and `policy` reports its effect. */
  async reload({ next }: Call = {}): Promise<void> {
    const { clock, log, audit } = this.#deps
    const startMs = clock.monotonicMs()
    this.#attemptedMs = startMs
    // Other requests depend on the result, so the client's own deadline must not apply.
    const call = (): Call => ({
      ...(next && { next }),
      deadlineMs: clock.monotonicMs() + SOURCE_MS,
    })
    try {
      if (!(await this.#fromBrokers(call(), startMs))) await this.#fromBucket(call())
      else if (this.#held?.policy.audit === audit) await audit.start()
      this.#confirmedMs = Math.max(this.#confirmedMs, startMs)
      if (this.#isFailing) log('info', 'access rules are available again', {})
      this.#isFailing = false
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      if (!this.#isFailing) log('error', 'cannot load the access rules', { error: error.message })
      this.#isFailing = true
    }
    this.#endedMs = clock.monotonicMs()
  }

  /** Returns false if the bucket must stand in. It does not if a broker refuses this gateway. */
  async #fromBrokers(call: Call, startMs: number): Promise<boolean> {
    const { brokers, bucket, clock } = this.#deps
    if (brokers === null) return false
    const wallMs = clock.wallMs()
    const tag = this.#held?.tag ?? null
    const headers = tag === null ? {} : { 'if-none-match': tag }
    try {
      const response = await brokers.send({
        method: 'GET',
        path: GATEWAY_PATHS.policy,
        headers,
        call,
      })
      // A reload that started later has already finished.
      if (startMs < this.#confirmedMs) return true
      if (response.status !== 304 || tag === null) {
        this.#adopt(response.body, response.headers.get('etag'))
      }
      this.#knownAtMs = wallMs
    } catch (error) {
      if (bucket !== null && isUnavailable(error)) return false
      // Only a secured broker has this route.
      if (!(error instanceof KafkaError) || responseOfError(error)?.status !== 404) throw error
      this.#checkNeverSecured()
    }
    return true
  }

  async #fromBucket(call: Call): Promise<void> {
    const { brokers, bucket, clock, snapshotAgeMsMax } = this.#deps
    const { bytes = null, madeMs = 0 } = (await bucket?.policy(call)) ?? {}
    if (bytes === null) {
      if (brokers === null) {
        this.#checkNeverSecured()
        return
      }
      throw refused("No broker answers, and the bucket's snapshot has no access rules")
    }
    if (clock.wallMs() - Math.max(madeMs, this.#knownAtMs) > snapshotAgeMsMax()) {
      throw refused(
        "The access rules in the bucket's snapshot are too old: start a broker, or raise " +
          'policyAgeSecondsMax in the auth settings',
      )
    }
    if (madeMs <= this.#knownAtMs) return
    this.#adopt(bytes, null)
    this.#knownAtMs = madeMs
  }

  #checkNeverSecured(): void {
    if (this.#held === null) return
    throw refused('The cluster is no longer secured: restart the gateway if that is intended')
  }

  #adopt(bytes: Uint8Array, tag: string | null): void {
    if (this.#held !== null && equalBytes(this.#held.bytes, bytes)) {
      this.#held.tag = tag
      return
    }
    const document = parseMessage(POLICY, bytes)
    if (document === null) {
      throw refused("The access rules have an unknown format: run the brokers' version here")
    }
    const { clock, log } = this.#deps
    const audit = document.isAudited ? this.#deps.audit : NO_AUDIT
    const guard = new Guard({
      authorizer: new Authorizer(document.access, () => document),
      audit,
      // A standalone gateway counts refusals only by their HTTP status.
      telemetry: { log, counter: () => ({ value: 0 }) },
      clock,
    })
    const stamps = new Set(document.stamps)
    const revoked = new Set(document.revoked)
    const isRevoked = (subject: string): boolean => revoked.has(subject)
    const { allowsAnonymous, reserved = [], issuers = [] } = document
    const hasStamp = (stamp: string): boolean => stamps.has(stamp)
    this.#quotaSet = new Set(document.quotas)
    const policy = {
      guard,
      audit,
      quotas: this.#quotas,
      allowsAnonymous,
      hasStamp,
      isRevoked,
      reserved,
      issuers,
    }
    this.#held = { policy, bytes, tag }
  }

  #ageMs(): number {
    return this.#deps.clock.monotonicMs() - this.#confirmedMs
  }
}
