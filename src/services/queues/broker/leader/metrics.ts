// The metrics of queue partitions. They exist from a broker's first queue request on.
import type { Counter, Labels, Telemetry } from '../../../../ports/telemetry.ts'
import { isFinal } from '../../core/spans.ts'
import type { QueueLeaderDeps } from './context.ts'
import type { Active, QueuePartition, QueuePartitionDeps } from './partition.ts'

/** Creates the counters of records. */
export function recordCounts(telemetry: Telemetry): QueuePartitionDeps['counts'] {
  const counter = (event: string): Counter =>
    telemetry.counter('stratalog_share_records_total', 'Records of share groups, by event.', {
      event,
    })
  return {
    delivered: counter('delivered'),
    accepted: counter('accepted'),
    released: counter('released'),
    rejected: counter('rejected'),
    timedOut: counter('timed_out'),
    exhausted: counter('exhausted'),
    deleted: counter('deleted'),
    discarded: counter('discarded'),
    deadLettered: counter('dead_lettered'),
  }
}

/** Registers the gauges of sessions and of the loaded queue partitions. */
export function registerGauges(
  { ports: { telemetry }, settings }: QueueLeaderDeps,
  queues: () => Iterable<QueuePartition>,
  sessions: () => number,
): void {
  const each = (read: (active: Active, endOffset: number) => number) =>
    function* (): Generator<[Labels, number]> {
      let left = settings.broker.metricsSeriesMax
      for (const { key, active, endOffset } of queues()) {
        const value = active === null ? 0 : read(active, endOffset)
        if (active === null || value <= 0 || left-- <= 0) continue
        const partition = String(key.partition)
        yield [{ group: key.groupId, topic: active.leader.topic, partition }, value]
      }
    }
  telemetry.gauge('stratalog_share_sessions', 'Open share sessions.', sessions)
  telemetry.gauge(
    'stratalog_share_lag',
    'Unsettled offsets of a share group, by group, topic and partition. Absent while 0.',
    each(
      ({ leader, window }, endOffset) =>
        Math.min(leader.offsets.highWatermark, endOffset) - window.start - window.count(isFinal),
    ),
  )
  telemetry.gauge(
    'stratalog_share_locked_records',
    'Records that consumers hold, by group, topic and partition. Absent while 0.',
    each(({ window }) => window.count(({ state }) => state === 'acquired')),
  )
  telemetry.gauge(
    'stratalog_share_delayed_records',
    'Jobs that wait for their next delivery, by group, topic and partition. Absent while 0.',
    each(({ window }) => window.count(({ state }) => state === 'delayed')),
  )
  telemetry.gauge(
    'stratalog_share_dead_letters_waiting',
    'Dead jobs and letters not yet written, by group, topic and partition. Absent while 0.',
    each(({ window }) => window.count(({ state }) => state === 'archiving')),
  )
}
