// Logs each unsupported API version once. The total is capped, so clients cannot flood the log.
import { UnservedError } from '../../base/errors.ts'
import type { Telemetry } from '../../ports/telemetry.ts'

/** Maximum distinct API versions logged. */
const REPORTS_MAX = 100

/** Deduplicates warnings about unsupported requests. */
export class UnservedLog {
  /** Entries have the form `key/version`. */
  readonly #logged = new Set<string>()

  /** Logs `error` if it is the first UnservedError for its API version. */
  note(telemetry: Pick<Telemetry, 'log'>, peer: string, error: unknown): void {
    if (!(error instanceof UnservedError)) return
    const key = `${error.apiKey}/${error.apiVersion}`
    if (this.#logged.has(key) || this.#logged.size >= REPORTS_MAX) return
    this.#logged.add(key)
    const event = 'closed a connection: unsupported request'
    telemetry.log('warn', event, { peer, reason: error.message })
  }
}
