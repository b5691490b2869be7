// Counts and logs the connections that a listener closes before authentication. Clients retry in a
// loop and strangers can connect at any rate, so each cause is logged once a minute per listener.
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { RejectionReporter } from '../../ports/tls.ts'

const PERIOD_MS = 60_000
/** The maximum number of lines in a period. */
const LINES_MAX = 64

/** Logs rejected connections at a limited rate. */
export class RejectionLog implements RejectionReporter {
  readonly #telemetry: Pick<Telemetry, 'log' | 'counter'>
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #logged = new Set<string>()
  #periodEndMs = -Infinity

  constructor(telemetry: Pick<Telemetry, 'log' | 'counter'>, clock: Pick<Clock, 'monotonicMs'>) {
    this.#telemetry = telemetry
    this.#clock = clock
  }

  rejected(
    from: { readonly listener: string; readonly host: string },
    reason: string,
    level: 'info' | 'warn' = 'warn',
  ): void {
    const { listener, host } = from
    this.#telemetry.counter(
      'stratalog_handshakes_failed_total',
      'Connections closed because TLS failed or SASL did not complete.',
      { listener },
    ).value++
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#periodEndMs) {
      this.#logged.clear()
      this.#periodEndMs = nowMs + PERIOD_MS
    }
    const key = `${listener} ${reason}`
    if (this.#logged.has(key) || this.#logged.size >= LINES_MAX) return
    this.#logged.add(key)
    this.#telemetry.log(level, 'connection rejected', { listener, from: host, reason })
  }
}
