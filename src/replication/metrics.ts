// The counters and the histogram that the replicas of one broker share.
import type { Counter, Histogram, Telemetry } from '../ports/telemetry.ts'
import { LATENCY_BUCKETS_S } from '../ports/telemetry.ts'

/** Metrics of replication. */
export interface ReplicationMetrics {
  readonly sentBytes: Counter
  readonly truncations: Counter
  readonly losses: Counter
  readonly lag: Histogram
  /** Returns a topic's counters, which its replicas share. */
  trafficOf(topic: string): TopicTraffic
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
    'Epochs that started with too few whole replicas, and truncations of available topics.',
  ),
  lag: telemetry.histogram(
    'stratalog_replication_lag_seconds',
    "Time from a sampled append to each follower's acknowledgement.",
    LATENCY_BUCKETS_S,
  ),
  trafficOf: (topic) => topicTraffic(telemetry, topic),
})

/** The client traffic of one topic on this broker. */
export interface TopicTraffic {
  readonly producedBytes: Counter
  readonly producedRecords: Counter
  readonly fetchedBytes: Counter
}

function topicTraffic(telemetry: Telemetry, topic: string): TopicTraffic {
  const counter = (name: string, help: string): Counter => telemetry.counter(name, help, { topic })
  return {
    producedBytes: counter(
      'stratalog_topic_produced_bytes_total',
      'Batch bytes appended, by topic.',
    ),
    producedRecords: counter(
      'stratalog_topic_produced_records_total',
      'Records appended, by topic.',
    ),
    fetchedBytes: counter('stratalog_topic_fetched_bytes_total', 'Batch bytes read, by topic.'),
  }
}
