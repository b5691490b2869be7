// Produce and fetch counters, shared by the Kafka listener and the gateway. Background work watches
// the produce counter to yield to producers on either port.
import type { Counter, Histogram, Telemetry } from '../../ports/telemetry.ts'
import { LATENCY_BUCKETS_S } from '../../ports/telemetry.ts'

/** Request and byte counters of one path. */
export interface PathMetrics {
  readonly requests: Counter
  readonly bytes: Counter
}

/** Returns a path's counters. Repeated calls return the same counters. */
export const pathMetrics = (telemetry: Telemetry, path: 'produce' | 'fetch'): PathMetrics => ({
  requests: telemetry.counter('stratalog_requests_total', 'Produce and fetch requests.', { path }),
  bytes: telemetry.counter('stratalog_bytes_total', 'Batch bytes produced and fetched.', { path }),
})

/** Returns the produce counters, including requests with a rejected partition. */
export const produceMetrics = (
  telemetry: Telemetry,
): PathMetrics & { readonly refused: Counter } => ({
  ...pathMetrics(telemetry, 'produce'),
  refused: telemetry.counter(
    'stratalog_produce_refused_total',
    'Produce requests with a refused partition.',
  ),
})

/** Returns the latency histogram of a Kafka API. */
export const requestLatency = (telemetry: Telemetry, apiKey: number): Histogram =>
  telemetry.histogram(
    'stratalog_request_seconds',
    'Request latency by API key. Produce (0) omits acks=0; Fetch (1) includes its wait.',
    LATENCY_BUCKETS_S,
    { api: String(apiKey) },
  )

/** Returns the counter of calls that the gateway forwards to other brokers. */
export const forwardedMetric = (telemetry: Telemetry): Counter =>
  telemetry.counter('stratalog_gateway_forwarded_total', 'Gateway calls sent to other brokers.')
