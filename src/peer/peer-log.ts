// The warnings about internal connections. Brokers redial several times a second, and strangers can
// connect at any rate, so each warning is logged at most once a minute.
import { LogLimiter } from '../flow/log-limiter.ts'
import type { Clock } from '../ports/clock.ts'
import type { Telemetry } from '../ports/telemetry.ts'

const SKEW_MS_MAX = 60_000

/** Logs rate-limited warnings. */
export class PeerLog {
  readonly #telemetry: Telemetry
  readonly #clock: Clock
  readonly #limiter = new LogLimiter({ linesMax: 128 })

  constructor(telemetry: Telemetry, clock: Clock) {
    this.#telemetry = telemetry
    this.#clock = clock
  }

  /** Reports a failed outbound connection. */
  unreachable(reason: string): void {
    if (this.#isDue(reason)) this.#telemetry.log('warn', 'cannot reach a broker', { reason })
  }

  /** Reports a rejected inbound connection. */
  rejected(from: string, reason: string): void {
    if (!this.#isDue(reason)) return
    this.#telemetry.log('warn', 'internal connection rejected', { from, reason })
  }

  /** Reports a malformed frame from an authenticated peer. */
  malformed(broker: number, reason: string): void {
    if (!this.#isDue(`malformed ${broker}`)) return
    this.#telemetry.log('warn', 'malformed frame from a broker', { broker, reason })
  }

  /** Reports an unexpected error of a method's handler. */
  callFailed(method: string, error: Error): void {
    if (!this.#isDue(`call ${method}`)) return
    this.#telemetry.log('error', 'internal call failed', { method, error: error.stack })
  }

  /** Warns if a peer's wall clock is far from this broker's. */
  checkClock(broker: number, wallMs: number): void {
    const aheadMs = wallMs - this.#clock.wallMs()
    if (Math.abs(aheadMs) <= SKEW_MS_MAX || !this.#isDue(`clock ${broker}`)) return
    const advice =
      `The clock of broker ${broker} is ${Math.round(Math.abs(aheadMs) / 60_000)} min ` +
      `${aheadMs > 0 ? 'ahead of' : 'behind'} this broker's, which distorts timestamps and ` +
      'retention; synchronize the clocks with NTP'
    this.#telemetry.log('warn', 'broker clocks differ', { advice })
  }

  #isDue(key: string): boolean {
    return this.#limiter.admits(this.#clock.monotonicMs(), key)
  }
}
