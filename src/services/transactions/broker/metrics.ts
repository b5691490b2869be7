// The metrics and log events of transactions. They exist from the first use of transactions on.
import type { Telemetry } from '../../../ports/telemetry.ts'
import type { ShardPorts } from '../core/shard.ts'
import type { Transaction } from '../core/state.ts'
import type { TransactionDeps } from './context.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import type { HangingTransactions } from './hanging.ts'

/** Time after its timeout in which a transaction is expected to end. */
const GRACE_MS = 10_000

/** Counts the events of all shards. */
export function eventReporter(telemetry: Telemetry): ShardPorts['report'] {
  const ended = (outcome: string) =>
    telemetry.counter('stratalog_transactions_total', 'Commits and aborts.', { outcome })
  const counters = {
    commit: ended('commit'),
    abort: ended('abort'),
    timeout: telemetry.counter(
      'stratalog_transaction_timeouts_total',
      'Transactions that were aborted at their timeout.',
    ),
    eviction: telemetry.counter(
      'stratalog_transactional_id_evictions_total',
      'Idle transactional ids that expired early for lack of memory.',
    ),
  }
  return (event, transactionalId) => {
    counters[event].value++
    if (event === 'timeout') telemetry.log('info', 'transaction.timed-out', { transactionalId })
  }
}

/** Names the transactions that have outlasted their timeout, as coordinator and as leader. */
export function overdueTransactions(
  { ports: { clock }, settings }: TransactionDeps,
  { runtime }: TransactionCoordinator,
  hanging: HangingTransactions,
): string[] {
  const ids = runtime.states().flatMap((shard) => shard.dueBefore(clock.wallMs() - GRACE_MS))
  return [
    ...ids.map((id) => `id ${JSON.stringify(id)}`),
    ...hanging
      .olderThan(settings.broker.transactionTimeoutMaxMs + GRACE_MS)
      .map(({ producerId, topic, partition }) => `producer ${producerId} in ${topic}-${partition}`),
  ]
}

/** Registers the gauges of the coordinator and of the partitions led here. */
export function registerGauges(
  { ports: { telemetry }, settings, partitions }: TransactionDeps,
  { runtime }: TransactionCoordinator,
  overdue: () => readonly string[],
): void {
  const active = (): Transaction[] => runtime.states().flatMap((shard) => shard.active())
  telemetry.gauge('stratalog_transactional_ids', 'Transactional ids coordinated here.', () =>
    runtime.states().reduce((sum, shard) => sum + shard.liveRecords, 0),
  )
  telemetry.gauge(
    'stratalog_transactions_open',
    'Transactions coordinated here that are open or await their markers.',
    () => active().length,
  )
  telemetry.gauge(
    'stratalog_transactions_overdue',
    'Transactions past their timeout, at this coordinator or on partitions led here.',
    () => overdue().length,
  )
  telemetry.gauge(
    'stratalog_partition_last_stable_offset_lag',
    'Offsets that open transactions hide, by topic and partition. Absent while 0.',
    function* () {
      let left = settings.broker.metricsSeriesMax
      for (const { topic, index, isOpen, offsets } of partitions.open()) {
        const lag = offsets.highWatermark - offsets.lastStable
        if (isOpen && lag > 0 && left-- > 0) yield [{ topic, partition: String(index) }, lag]
      }
    },
  )
}
