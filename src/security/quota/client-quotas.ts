// Meters clients against their quotas and computes throttle times. Callers enforce the throttle.
//
// Each group of clients that shares a quota has a token bucket that may go into debt. The bucket is
// one number: the time at which it is full again (the generic cell rate algorithm). A full bucket
// needs no state, so idle clients cost no memory.
import type { Clock } from '../../ports/clock.ts'
import type { Quota, QuotaKind } from './quota.ts'
import { QUOTA_KEYS } from './quota.ts'

/** Maximum buckets. Further clients of a default quota share one bucket. */
export const BUCKETS_MAX = 50_000
/** The longest throttle. Debt beyond it is forgiven. */
export const THROTTLE_MS_MAX = 600_000
/** As in Kafka, a garbage collection inside one request must not cause a long throttle. */
const REQUEST_THROTTLE_MS_MAX = 1000
/** Names that agree in this many characters share the bucket of a default quota. */
const NAME_LENGTH_MAX = 200
const SWEEP_INTERVAL_MS = 10_000
const SHARED_BUCKET = ''

/** All quotas. The object must be replaced when they change. */
export interface QuotaSet {
  readonly size: number
  values(): Iterable<Quota>
}

/** Dependencies of ClientQuotas. */
export interface ClientQuotasDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** An idle client may use the quota of this period at once. The default is Kafka's 10 s. */
  readonly burstMs?: number
  quotas(): QuotaSet
  onThrottle?(kind: QuotaKind, throttleMs: number, user: string, clientId: string): void
}

interface Rule {
  readonly quota: Quota
  /** The time at which each bucket is full again. */
  readonly buckets: Map<string, number>
}

/** A name, null for the default, or undefined if the entity lacks this part. */
type Name = string | null | undefined
/** Rules by user, then by client id. */
type Rules = Map<Name, Map<Name, Rule>>

const matchClient = (rules: Map<Name, Rule> | undefined, clientId: string): Rule | undefined =>
  rules?.get(clientId) ?? rules?.get(null) ?? rules?.get(undefined)

/** A default quota gives each name its own bucket. */
function bucketName({ entity }: Quota, user: string, clientId: string): string {
  if (entity.user !== null && entity.clientId !== null) return SHARED_BUCKET
  return JSON.stringify([
    entity.user === null ? user.slice(0, NAME_LENGTH_MAX) : '',
    entity.clientId === null ? clientId.slice(0, NAME_LENGTH_MAX) : '',
  ])
}

/** The quota usage of one broker or gateway. `user` is a principal's name without `User:`. */
export class ClientQuotas {
  readonly #deps: ClientQuotasDeps
  readonly #burstMs: number
  #indexed: QuotaSet | null = null
  #byKey = new Map<string, Rules>()
  #rules: Rule[] = []
  #bucketCount = 0
  #sweptMs = -Infinity

  constructor(deps: ClientQuotasDeps) {
    this.#deps = deps
    this.#burstMs = deps.burstMs ?? 10_000
  }

  /** Whether any quota exists. */
  get isActive(): boolean {
    return this.#deps.quotas().size > 0
  }

  /** The number of buckets in memory. */
  get bucketCount(): number {
    return this.#bucketCount
  }

  /** Returns the value of the quota that applies to a client, or Infinity. */
  limit(kind: QuotaKind, user: string, clientId: string): number {
    return this.#match(kind, user, clientId)?.quota.value ?? Infinity
  }

  /**
   * Charges bytes, or milliseconds for `request`. Returns the whole milliseconds that the client
   * must now wait. An amount of 0 only reads that time.
   */
  charge(kind: QuotaKind, user: string, clientId: string, amount: number): number {
    const rule = this.#match(kind, user, clientId)
    if (rule === undefined) return 0
    const { quota, buckets } = rule
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#sweptMs >= SWEEP_INTERVAL_MS) this.#sweep(nowMs)
    let name = bucketName(quota, user, clientId)
    if (this.#bucketCount >= BUCKETS_MAX && !buckets.has(name)) name = SHARED_BUCKET
    const fullMs = buckets.get(name)
    const costMs = (amount * (kind === 'request' ? 100 : 1000)) / quota.value
    const usedMs = Math.min(
      Math.max(0, (fullMs ?? nowMs) - nowMs) + costMs,
      this.#burstMs + THROTTLE_MS_MAX,
    )
    const debtMs = Math.max(0, Math.floor(usedMs - this.#burstMs))
    const throttleMs = kind === 'request' ? Math.min(debtMs, REQUEST_THROTTLE_MS_MAX) : debtMs
    if (amount === 0) return throttleMs
    if (fullMs === undefined) this.#bucketCount += 1
    buckets.set(name, nowMs + usedMs)
    if (throttleMs > 0) this.#deps.onThrottle?.(kind, throttleMs, user, clientId)
    return throttleMs
  }

  /** Kafka's precedence: the name, then the default, then no name. The user is compared first. */
  #match(kind: QuotaKind, user: string, clientId: string): Rule | undefined {
    const quotas = this.#deps.quotas()
    if (quotas !== this.#indexed) this.#index(quotas)
    const rules = this.#byKey.get(QUOTA_KEYS[kind])
    if (rules === undefined) return undefined
    return (
      matchClient(rules.get(user), clientId) ??
      matchClient(rules.get(null), clientId) ??
      matchClient(rules.get(undefined), clientId)
    )
  }

  /** Unchanged quotas keep their buckets. A changed quota starts with full ones. */
  #index(quotas: QuotaSet): void {
    const before = this.#byKey
    this.#indexed = quotas
    this.#byKey = new Map()
    this.#rules = []
    for (const quota of quotas.values()) {
      const { user, clientId } = quota.entity
      const old = before.get(quota.key)?.get(user)?.get(clientId)
      const rule: Rule = old?.quota.value === quota.value ? old : { quota, buckets: new Map() }
      const byUser = this.#byKey.get(quota.key) ?? new Map<Name, Map<Name, Rule>>()
      const byClient = byUser.get(user) ?? new Map<Name, Rule>()
      this.#byKey.set(quota.key, byUser.set(user, byClient.set(clientId, rule)))
      this.#rules.push(rule)
    }
    this.#sweep(this.#deps.clock.monotonicMs())
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs
    this.#bucketCount = 0
    for (const { buckets } of this.#rules) {
      for (const [name, fullMs] of buckets) if (fullMs <= nowMs) buckets.delete(name)
      this.#bucketCount += buckets.size
    }
  }
}
