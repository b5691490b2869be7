// The typed settings of one group. `Settings.group` resolves them from the group's overrides and
// the broker's defaults. A group has the settings of all types, and reads those of its own.
import { must } from '../../base/assert.ts'
import { booleanOf, numberOf } from '../setting.ts'
import { offsetResetOf } from './group-settings.ts'

/** The effective settings of a group. */
export interface GroupSettings {
  readonly consumerSessionMs: number
  readonly consumerHeartbeatMs: number
  readonly consumerAssignmentIntervalMs: number
  readonly queueSessionMs: number
  readonly queueHeartbeatMs: number
  readonly queueAssignmentIntervalMs: number
  readonly queueLockMs: number
  readonly queueDeliveriesMax: number
  /** The limit for records that HTTP workers hold. Only its default differs. */
  readonly jobDeliveriesMax: number
  readonly queueLocksMax: number
  /** A number is the age of the first record, in milliseconds. */
  readonly queueOffsetReset: 'earliest' | 'latest' | number
  readonly queueReadsCommitted: boolean
  readonly queueAllowsRenewal: boolean
  /** Empty if the group has none. */
  readonly deadLetterTopic: string
  readonly deadLettersCopy: boolean
  readonly streamsSessionMs: number
  readonly streamsHeartbeatMs: number
  readonly streamsAssignmentIntervalMs: number
  readonly streamsStandbyReplicas: number
  readonly streamsInitialDelayMs: number
}

/** With the backoff of `Queue.work`, so many deliveries span 17 minutes. */
const JOB_DELIVERIES = 10
const LIMIT = 'share.delivery.count.limit'

/**
 * Builds the typed settings. `text` returns the canonical value of a group setting. `isSet` reports
 * whether the group or the broker overrides it.
 */
export function groupValues(
  text: (name: string) => string,
  isSet: (name: string) => boolean,
): GroupSettings {
  const number = (name: string): number => numberOf(text(name))
  return {
    consumerSessionMs: number('consumer.session.timeout.ms'),
    consumerHeartbeatMs: number('consumer.heartbeat.interval.ms'),
    consumerAssignmentIntervalMs: number('consumer.assignment.interval.ms'),
    queueSessionMs: number('share.session.timeout.ms'),
    queueHeartbeatMs: number('share.heartbeat.interval.ms'),
    queueAssignmentIntervalMs: number('share.assignment.interval.ms'),
    queueLockMs: number('share.record.lock.duration.ms'),
    queueDeliveriesMax: number(LIMIT),
    jobDeliveriesMax: isSet(LIMIT) ? number(LIMIT) : JOB_DELIVERIES,
    queueLocksMax: number('share.partition.max.record.locks'),
    queueOffsetReset: must(offsetResetOf(text('share.auto.offset.reset')), 'The value is valid'),
    queueReadsCommitted: text('share.isolation.level') === 'read_committed',
    queueAllowsRenewal: booleanOf(text('share.renew.acknowledge.enable')),
    deadLetterTopic: text('errors.deadletterqueue.topic.name'),
    deadLettersCopy: booleanOf(text('errors.deadletterqueue.copy.record.enable')),
    streamsSessionMs: number('streams.session.timeout.ms'),
    streamsHeartbeatMs: number('streams.heartbeat.interval.ms'),
    streamsAssignmentIntervalMs: number('streams.assignment.interval.ms'),
    streamsStandbyReplicas: number('streams.num.standby.replicas'),
    streamsInitialDelayMs: number('streams.initial.rebalance.delay.ms'),
  }
}
