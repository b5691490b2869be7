// The group coordinator's counters. coordinator.ts registers the gauge of groups by state, which is
// computed on each scrape.
import type { Counter, Telemetry } from '../../../ports/telemetry.ts'

/** Direct references to the counters, so that an increment needs no lookup. */
export interface GroupCounters {
  /** Partitions for which an offset was committed. */
  readonly commits: Counter
  /** Group records written for an assignment, a static member's new id or an emptied group. */
  readonly stores: Counter
  /** Groups too large for one record. */
  readonly refusedStores: Counter
  /** Unused offsets and groups that expired. */
  readonly expired: Counter
  /** Timers that fired so late that the sessions were extended. */
  readonly lateTimers: Counter
}

/** Registers the counters of one coordinator. */
export const groupCounters = (telemetry: Telemetry): GroupCounters => ({
  commits: telemetry.counter(
    'stratalog_group_offset_commits_total',
    'Partitions for which a group committed an offset',
  ),
  stores: telemetry.counter(
    'stratalog_group_stores_total',
    'Group records written to __consumer_offsets after assignment or membership changes',
  ),
  refusedStores: telemetry.counter(
    'stratalog_group_refused_stores_total',
    'Groups that were too large for one record of __consumer_offsets',
  ),
  expired: telemetry.counter(
    'stratalog_group_expired_total',
    'Unused offsets and groups that expired',
  ),
  lateTimers: telemetry.counter(
    'stratalog_group_late_timers_total',
    'Timers that fired so late that sessions were extended',
  ),
})
