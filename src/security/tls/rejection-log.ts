// Counts and logs the connections that a listener closes before authentication. Clients retry in a
// loop and strangers can connect at any rate, so each cause is logged once a minute per listener.
import { LogLimiter } from '../../flow/log-limiter.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import type { RejectionReporter } from '../../ports/tls.ts'

/** Logs rejected connections at a limited rate. */
export class RejectionLog implements RejectionReporter {
  readonly #telemetry: Pick<Telemetry, 'log' | 'counter'>
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limiter = new LogLimiter({ linesMax: 64 })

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
    if (!this.#limiter.admits(this.#clock.monotonicMs(), `${listener} ${reason}`)) return
    this.#telemetry.log(level, 'connection rejected', { listener, from: host, reason })
  }
}
