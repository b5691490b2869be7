// Limits the bandwidth and the memory of one link on one broker. A fetcher fetches first and pays
// afterwards, so that a batch of any size passes.
import { MiB } from '../../../../base/units.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { Counter } from '../../../../ports/telemetry.ts'

/** The largest response. One partition copies at most this much in a round trip. */
export const FETCH_BYTES_MAX: number = 32 * MiB
/** The time whose bytes may be saved up, and the longest wait before the rate is read again. */
const BURST_MS = 250

/** A token bucket. */
export class Throttle {
  /** This broker's share of the link's limit, and its number of fetchers. */
  bytesPerSecond = Infinity
  fetchers = 1
  readonly #clock: Clock
  readonly #received: Counter
  /** The responses of all fetchers together. */
  readonly #memoryBytes: number
  #debtBytes = 0
  #paidMs: number

  constructor(clock: Clock, received: Counter, memoryBytes: number) {
    this.#memoryBytes = memoryBytes
    this.#clock = clock
    this.#received = received
    this.#paidMs = clock.monotonicMs()
  }

  /** The size of the next fetch. */
  get fetchBytes(): number {
    const allBytes = Math.min(this.bytesPerSecond, this.#memoryBytes)
    return Math.ceil(Math.min(allBytes / Math.max(this.fetchers, 1), FETCH_BYTES_MAX))
  }

  count(bytes: number): void {
    this.#received.value += bytes
    if (this.bytesPerSecond < Infinity) this.#debtBytes += bytes
  }

  /** Returns 0 if a fetcher may fetch, or else the time after which it should ask again. */
  waitMs(): number {
    if (this.bytesPerSecond === Infinity) return 0
    const nowMs = this.#clock.monotonicMs()
    const perMs = this.bytesPerSecond / 1000
    this.#debtBytes = Math.max(this.#debtBytes - (nowMs - this.#paidMs) * perMs, -BURST_MS * perMs)
    this.#paidMs = nowMs
    return Math.min(Math.max(Math.ceil(this.#debtBytes / perMs), 0), BURST_MS)
  }
}
