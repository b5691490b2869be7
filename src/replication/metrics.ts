// The counters and the histogram that the replicas of one broker share.
import type { Counter, Histogram, Telemetry } from '../ports/telemetry.ts'
import { LATENCY_BUCKETS_S } from '../ports/telemetry.ts'

/** Metrics of replication. */
export interface ReplicationMetrics {
  readonly sentBytes: Counter
  readonly truncations: Counter
  readonly losses: Counter
  readonly lag: Histogram
}

/** Registers the metrics. */
export const replicationMetrics = (telemetry: Telemetry): ReplicationMetrics => ({
  sentBytes: telemetry.counter(
    'stratalog_replication_sent_bytes_total',
    'Bytes of batches sent to other replicas.',
  ),
  truncations: telemetry.counter(
    'stratalog_replication_truncations_total',
    'Logs that were truncated to match a new leader.',
  ),
  losses: telemetry.counter(
    'stratalog_replication_possible_losses_total',
    'Epochs that started with too few whole replicas.',
  ),
  lag: telemetry.histogram(
    'stratalog_replication_lag_seconds',
    "Time from a sampled append to each follower's acknowledgement.",
    LATENCY_BUCKETS_S,
  ),
})
