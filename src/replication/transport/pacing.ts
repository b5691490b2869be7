// Delays the replication traffic that is not urgent. Backfill to new replicas follows a rate limit.
// A new high watermark waits briefly, because the next records usually carry it for free.
import type { Cancel, Clock } from '../../ports/clock.ts'

const DELAY_MS = 10
/** An idle limit saves up at most this much of its rate. */
const BURST_MS = 100

/** A stream that can be woken later. */
export interface Sleeper {
  wakeNow(): void
}

/** One timer and one rate limit for all streams of a broker. */
export class Pacing {
  readonly #clock: Clock
  readonly #bytesPerSecond: () => number
  #sleepers = new Set<Sleeper>()
  #cancel: Cancel | null = null
  #balance = 0
  #refilledMs = 0

  constructor(clock: Clock, backfillBytesPerSecond: () => number) {
    this.#clock = clock
    this.#bytesPerSecond = backfillBytesPerSecond
  }

  /** Wakes `sleeper` within a few milliseconds. */
  soon(sleeper: Sleeper): void {
    this.#sleepers.add(sleeper)
    this.#cancel ??= this.#clock.after(DELAY_MS, () => {
      const sleepers = this.#sleepers
      this.#sleepers = new Set()
      this.#cancel = null
      for (const one of sleepers) one.wakeNow()
    })
  }

  /** Whether the rate limit allows more backfill now. */
  mayBackfill(): boolean {
    const nowMs = this.#clock.monotonicMs()
    const perMs = Math.min(this.#bytesPerSecond(), Number.MAX_SAFE_INTEGER) / 1000
    this.#balance = Math.min(this.#balance + (nowMs - this.#refilledMs) * perMs, BURST_MS * perMs)
    this.#refilledMs = nowMs
    return this.#balance > 0
  }

  /** Counts bytes against the rate limit. A negative count returns them. */
  backfilled(bytes: number): void {
    this.#balance -= bytes
  }

  close(): void {
    this.#cancel?.()
  }
}
