// Per-principal rate limits, implemented as token buckets for requests and bytes. A request over
// the limit is rejected with Retry-After before any work is done. Refilled buckets are evicted when
// the table is full. Gateways can share their counters, and fall back to local counters while the
// shared store is unavailable.
import type { Clock } from '../../src/ports/clock.ts'
import type { SharedQuotas } from '../../src/ports/shared-cache.ts'
import { quotaExceeded } from '../problems.ts'

/** The rate limits of one principal. Infinity means unlimited. */
export interface QuotaLimits {
  readonly requestsPerSecond: number
  /** Counts request bodies as received, before decompression. */
  readonly bytesPerSecond: number
  /** Bucket capacity, in seconds of the rate. */
  readonly burstSeconds: number
  /** Maximum number of tracked principals. Further principals share one bucket. */
  readonly principalsMax: number
}

/** Replaces Infinity, which would produce NaN in the bucket arithmetic. */
const UNLIMITED = 1e12

interface Bucket {
  requests: number
  bytes: number
  atMs: number
}

/** It has been refilling for ever. */
const fullBucket = (): Bucket => ({ requests: 0, bytes: 0, atMs: -Infinity })

/** Enforces the quotas of all principals. */
export class Quotas {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limits: QuotaLimits
  readonly #shared: SharedQuotas | null
  readonly #buckets = new Map<string, Bucket>()
  /** The bucket of all principals that the table has no room for. */
  readonly #overflow: Bucket = fullBucket()
  /** Bytes to charge to each principal's next request. */
  readonly #owed = new Map<string, number>()

  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    limits: QuotaLimits,
    shared: SharedQuotas | null = null,
  ) {
    this.#clock = clock
    this.#limits = {
      ...limits,
      requestsPerSecond: Math.min(limits.requestsPerSecond, UNLIMITED),
      bytesPerSecond: Math.min(limits.bytesPerSecond, UNLIMITED),
    }
    this.#shared = shared
  }

  /** The number of principals tracked locally. */
  get size(): number {
    return this.#buckets.size
  }

  /**
   * Charges one request of `bytes` to `name`, or throws a 429 problem. The byte balance may go
   * negative, so a body larger than the burst is accepted and delays later requests.
   */
  async spend(name: string, bytes: number): Promise<void> {
    const owed = this.#owed.get(name) ?? 0
    this.#owed.delete(name)
    const total = bytes + owed
    const wait =
      (await this.#shared?.spend(name, total, this.#limits)) ?? this.#spendLocally(name, total)
    if (wait === 0) return
    this.owe(name, owed)
    throw quotaExceeded(wait)
  }

  /** Defers `bytes` to the next request. The size of a chunked body is known only afterwards. */
  owe(name: string, bytes: number): void {
    if (this.#owed.size >= this.#limits.principalsMax) this.#owed.clear()
    if (bytes > 0) this.#owed.set(name, (this.#owed.get(name) ?? 0) + bytes)
  }

  /** Charges the local bucket. Returns 0 on success, otherwise the seconds to wait. */
  #spendLocally(name: string, bytes: number): number {
    const bucket = this.#bucket(name)
    const { requestsPerSecond, bytesPerSecond } = this.#limits
    const waits = [(1 - bucket.requests) / requestsPerSecond, -bucket.bytes / bytesPerSecond]
    const seconds = Math.max(...waits)
    if (seconds > 0) return seconds
    bucket.requests -= 1
    bucket.bytes -= bytes
    return 0
  }

  #bucket(name: string): Bucket {
    const { requestsPerSecond, bytesPerSecond, burstSeconds, principalsMax } = this.#limits
    const nowMs = this.#clock.monotonicMs()
    if (!this.#buckets.has(name)) {
      if (this.#buckets.size >= principalsMax) this.#evictFull(nowMs)
      if (this.#buckets.size < principalsMax) this.#buckets.set(name, fullBucket())
    }
    const bucket = this.#buckets.get(name) ?? this.#overflow
    const seconds = (nowMs - bucket.atMs) / 1000
    bucket.atMs = nowMs
    const fill = (tokens: number, perSecond: number, capacityMin: number): number =>
      Math.min(tokens + perSecond * seconds, Math.max(perSecond * burstSeconds, capacityMin))
    bucket.requests = fill(bucket.requests, requestsPerSecond, 1)
    bucket.bytes = fill(bucket.bytes, bytesPerSecond, 0)
    return bucket
  }

  /** Evicts the buckets that have refilled completely. */
  #evictFull(nowMs: number): void {
    const { burstSeconds, bytesPerSecond } = this.#limits
    for (const [name, { bytes, atMs }] of this.#buckets) {
      const seconds = burstSeconds + Math.max(-bytes / bytesPerSecond, 0)
      if (nowMs - atMs > seconds * 1000) this.#buckets.delete(name)
    }
  }
}
