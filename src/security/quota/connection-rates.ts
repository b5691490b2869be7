// Limits how fast each IP address opens connections (KIP-612). As in client-quotas.ts, a token
// bucket is the time at which it is full again. A refused connection takes no token, so a client
// that keeps retrying still gets its quota.
import type { Clock } from '../../ports/clock.ts'
import { BUCKETS_MAX } from './client-quotas.ts'

const SWEEP_INTERVAL_MS = 10_000
const SHARED_BUCKET = ''

/** Dependencies of ConnectionRates. */
export interface ConnectionRatesDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** An idle address may use the quota of this period at once. */
  readonly burstMs: number
  /** Connections per second for a canonical address. The empty address selects the default. */
  rateOf(address: string): number | undefined
}

/** The connection rates of one broker. */
export class ConnectionRates {
  readonly #deps: ConnectionRatesDeps
  readonly #fullMs = new Map<string, number>()
  #sweptMs = -Infinity

  constructor(deps: ConnectionRatesDeps) {
    this.#deps = deps
  }

  /** Returns true and counts the connection if it is within the quota of its address. */
  admits(address: string): boolean {
    const own = this.#deps.rateOf(address)
    const rate = own ?? this.#deps.rateOf('')
    if (rate === undefined) return true
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#sweptMs >= SWEEP_INTERVAL_MS) {
      this.#sweptMs = nowMs
      for (const [name, fullMs] of this.#fullMs) if (fullMs <= nowMs) this.#fullMs.delete(name)
    }
    const fits = own !== undefined || this.#fullMs.size < BUCKETS_MAX || this.#fullMs.has(address)
    const name = fits ? address : SHARED_BUCKET
    const usedMs = Math.max(0, (this.#fullMs.get(name) ?? nowMs) - nowMs)
    if (usedMs > 0 && usedMs >= this.#deps.burstMs) return false
    this.#fullMs.set(name, nowMs + usedMs + 1000 / rate)
    return true
  }
}
