// The metrics of tables. They are registered with a broker's first table.
import type { Counter, Telemetry } from '../../../ports/telemetry.ts'

/** The counters of all tables of one broker. */
export type TableMetrics = Readonly<
  Record<'reads' | 'writes' | 'refused' | 'expired' | 'appliedBytes' | 'rebuilds', Counter>
>

/** Registers the counters. */
export function tableMetrics(telemetry: Telemetry): TableMetrics {
  return {
    reads: telemetry.counter('stratalog_table_reads_total', 'Keys read from table indexes.'),
    writes: telemetry.counter('stratalog_table_writes_total', 'Table writes decided.'),
    refused: telemetry.counter(
      'stratalog_table_refused_writes_total',
      'Table writes refused by a full queue.',
    ),
    expired: telemetry.counter('stratalog_table_expired_keys_total', 'Expired keys deleted.'),
    appliedBytes: telemetry.counter(
      'stratalog_table_applied_bytes_total',
      'Bytes of batches applied to table indexes.',
    ),
    rebuilds: telemetry.counter(
      'stratalog_table_index_rebuilds_total',
      'Table indexes emptied and built again.',
    ),
  }
}

/** The state of one replica's index. */
interface Gauged {
  readonly applier: { readonly lag: number; readonly progress: number }
}

/** Registers the gauges of this broker's replicas. */
export function registerGauges(
  telemetry: Telemetry,
  replicas: Iterable<Gauged> & { stuck(): readonly string[] },
): void {
  telemetry.gauge(
    'stratalog_table_index_lag',
    'Committed offsets that the slowest table index has yet to apply.',
    () => [...replicas].reduce((max, { applier }) => Math.max(max, applier.lag), 0),
  )
  telemetry.gauge(
    'stratalog_table_indexes_building',
    'Table indexes that are being built.',
    () => [...replicas].filter(({ applier }) => applier.progress < 1).length,
  )
  telemetry.gauge(
    'stratalog_table_indexes_stuck',
    'Table indexes that cannot be updated.',
    () => replicas.stuck().length,
  )
}
