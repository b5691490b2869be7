// Transactions make writes to several partitions, and a group's offsets, visible all at once or
// never. A transactional id hashes to a partition of `__transaction_state`, whose leader
// coordinates it (core/shard.ts).
//
// A partition's leader asks the coordinator before it takes a transaction's first batch
// (broker/verifier.ts). EndTxn makes the coordinator store its decision and then send a marker to
// each partition (broker/marker-sender.ts). Readers see the records once the marker is there. For
// an HTTP request (routes/), a broker takes all of the producer's steps itself (broker/http/).
import { MiB } from '../../base/units.ts'
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { onDemand, type OnDemand } from '../../broker/assembly/on-demand.ts'
import { HTTP_TRANSACTIONS_TOPIC, TRANSACTIONS_TOPIC } from '../../cluster/topic-name.ts'
import { lazy } from '../../flow/lazy.ts'
import type { GroupParts } from '../groups/declaration.ts'
import type { QueueParts } from '../queues/declaration.ts'
import { HTTP_TRANSACTIONS_PARTITIONS } from './broker/context.ts'
import type * as loaded from './broker/http/service.ts'
import { initProducerIdApi } from './broker/kafka/22-init-producer-id.ts'
import { addPartitionsToTxnApi } from './broker/kafka/24-add-partitions-to-txn.ts'
import { addOffsetsToTxnApi } from './broker/kafka/25-add-offsets-to-txn.ts'
import { endTxnApi } from './broker/kafka/26-end-txn.ts'
import { writeTxnMarkersApi } from './broker/kafka/27-write-txn-markers.ts'
import { txnOffsetCommitApi } from './broker/kafka/28-txn-offset-commit.ts'
import { describeProducersApi } from './broker/kafka/61-describe-producers.ts'
import { describeTransactionsApi } from './broker/kafka/65-describe-transactions.ts'
import { listTransactionsApi } from './broker/kafka/66-list-transactions.ts'
import { Transactions } from './broker/transactions.ts'
import type { Transactor } from './ports/transactor.ts'

const code = lazy(() => import('./broker/http/service.ts'))

const RECEIPTS_SETTINGS = Object.entries({
  'cleanup.policy': 'delete',
  'retention.ms': 86_400_000,
  'retention.bytes': 32 * MiB,
  'segment.bytes': 8 * MiB,
  'remote.storage.enable': false,
}).map(([name, value]) => ({ name, value: String(value) }))

/** The parts of transactions. */
export interface TransactionParts {
  readonly transactions: Transactions
  /** Runs the transactions of gateways, and lends its runners to tables. */
  readonly transactor: Transactor & OnDemand<loaded.HttpTransactions>
}

/** The service of transactions. */
export const transactionService: Declaration<TransactionParts, GroupParts & QueueParts> = {
  apis: [
    initProducerIdApi,
    addPartitionsToTxnApi,
    addOffsetsToTxnApi,
    endTxnApi,
    writeTxnMarkersApi,
    txnOffsetCommitApi,
    describeProducersApi,
    describeTransactionsApi,
    listTransactionsApi,
  ],
  topics: [
    {
      name: TRANSACTIONS_TOPIC,
      isGated: true,
      size: (settings) => ({
        partitions: settings.transactionsPartitions,
        replicas: settings.transactionsReplicas,
        segmentBytes: settings.transactionsSegmentBytes,
        quorum: settings.transactionsQuorum,
      }),
    },
    {
      name: HTTP_TRANSACTIONS_TOPIC,
      isGated: true,
      size: (settings) => ({
        partitions: HTTP_TRANSACTIONS_PARTITIONS,
        replicas: settings.transactionsReplicas,
      }),
      configs: RECEIPTS_SETTINGS,
    },
  ],
  open(broker) {
    const { services, supervisor, member } = broker
    const transactions = new Transactions(broker)
    services.add(transactions.part)
    services.add(transactions)
    const http = onDemand(supervisor, {
      name: 'HTTP transactions',
      code,
      open: ({ HttpTransactions }) => new HttpTransactions({ ...broker, transactions }),
      isNeeded: () => member.image().topicByName(HTTP_TRANSACTIONS_TOPIC) !== undefined,
    })
    return { transactions, transactor: services.add({ ...http, ...http.methods('transact') }) }
  },
}
