// Counters of the two hot paths, whichever port their requests come in by: what a gateway appends
// is produced like any other, and whoever gives way to producers listens to one number.
import type { Counter, Telemetry } from '../../ports/telemetry.ts'

/** Requests of one path and the bytes that they moved. */
export interface PathMetrics {
  readonly requests: Counter
  readonly bytes: Counter
}

/** The counters of `produce` or `fetch`; the same ones when asked again. */
export const pathMetrics = (telemetry: Telemetry, path: 'produce' | 'fetch'): PathMetrics => ({
  requests: telemetry.counter('stratalog_requests_total', 'Requests by path.', { path }),
  bytes: telemetry.counter('stratalog_bytes_total', 'Bytes by path.', { path }),
})

/** The counters of `produce` and how many of its requests had a refused partition. */
export const produceMetrics = (
  telemetry: Telemetry,
): PathMetrics & { readonly refused: Counter } => ({
  ...pathMetrics(telemetry, 'produce'),
  refused: telemetry.counter(
    'stratalog_produce_refused_total',
    'Produce requests with a refused partition.',
  ),
})
