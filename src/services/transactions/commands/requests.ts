// Admin requests for transactions (KIP-664). A coordinator knows the transaction of each id, and a
// partition leader knows the producers that hold back its last stable offset. A transaction hangs
// if a partition has it open but its coordinator does not: no timeout will end it.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { operation } from '../../../kafka-connection/dialer.ts'
import { initProducerId } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import type { BrokerConnection } from '../../../kafka-connection/connection.ts'
import type { TopicPartition } from '../../../manage/client/records/offsets.ts'
import { check, leaderCode, retrying } from '../../../manage/client/retry.ts'
import * as markers from '../../../wire/messages/27-write-txn-markers.ts'
import * as producers from '../../../wire/messages/61-describe-producers.ts'
import * as describe from '../../../wire/messages/65-describe-transactions.ts'
import * as list from '../../../wire/messages/66-list-transactions.ts'
import type { Input } from '../../../wire/schema.ts'
import { blockersOf, isMirror } from '../core/blockers.ts'

const writeTxnMarkers = operation(markers.writeTxnMarkersRequest, markers.writeTxnMarkersResponse)
const describeProducers = operation(
  producers.describeProducersRequest,
  producers.describeProducersResponse,
)
const describeTransactions = operation(
  describe.describeTransactionsRequest,
  describe.describeTransactionsResponse,
)
const listTransactions = operation(list.listTransactionsRequest, list.listTransactionsResponse)

/** The states in which a transaction holds back readers. */
export const OPEN_STATES: readonly string[] = [
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'PrepareEpochFence',
]

/** A transactional id as its coordinator describes it. */
export interface Transaction extends describe.TransactionState {
  readonly coordinator: number
}

/** A transaction that is open in one partition. */
export interface OpenTransaction extends TopicPartition, producers.ProducerState {
  readonly isMirrored: boolean
}

/** An open transaction and the coordinator's view of it. */
export interface Blocker extends OpenTransaction {
  /** Null if the producer has no transactional id, or none that this user may describe. */
  readonly owner: Transaction | null
  readonly isHanging: boolean
}

/** Describes the transactions that match the filters, sorted by id. */
export function findTransactions(
  client: Client,
  filters: Input<list.ListTransactionsRequest>,
): Promise<Transaction[]> {
  const ofBroker = async (coordinator: number): Promise<Transaction[]> => {
    const broker = await client.node(coordinator)
    const listed = await broker.call(listTransactions, filters)
    check(listed.errorCode, `Cannot list the transactions of broker ${coordinator}`)
    const transactionalIds = listed.transactionStates.map(({ transactionalId }) => transactionalId)
    if (transactionalIds.length === 0) return []
    const { transactionStates } = await broker.call(describeTransactions, { transactionalIds })
    return transactionStates.flatMap((found) => {
      if (found.errorCode === ErrorCode.TRANSACTIONAL_ID_NOT_FOUND) return []
      check(found.errorCode, `Cannot describe transaction ${found.transactionalId}`)
      return { ...found, coordinator }
    })
  }
  return retrying(client.stopped, async () => {
    await client.metadata([])
    const found = await Promise.all(client.brokers.map(({ nodeId }) => ofBroker(nodeId)))
    const byId = new Map(found.flat().map((one) => [one.transactionalId, one]))
    return [...byId.values()].toSorted((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1))
  })
}

/** Describes one transactional id. Throws KafkaError if it does not exist. */
export function describeTransaction(
  client: Client,
  id: string,
): Promise<describe.TransactionState> {
  return retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(id, 'transaction')
    const response = await coordinator.call(describeTransactions, { transactionalIds: [id] })
    const [found] = response.transactionStates
    if (found === undefined || found.errorCode === ErrorCode.TRANSACTIONAL_ID_NOT_FOUND) {
      throw new KafkaError(
        ErrorCode.TRANSACTIONAL_ID_NOT_FOUND,
        `There is no transactional id ${id}`,
      )
    }
    check(found.errorCode, `Cannot describe transaction ${id}`)
    return found
  })
}

/** Lists the transactions that are open in the partitions, oldest first in each partition. */
function openTransactions(
  client: Client,
  places: readonly TopicPartition[],
): Promise<OpenTransaction[]> {
  return retrying(client.stopped, async () => {
    const byLeader = new Map<BrokerConnection, TopicPartition[]>()
    for (const place of places) {
      const leader = await client.leaderOf(place.topic, place.partition)
      if (byLeader.get(leader)?.push(place) === undefined) byLeader.set(leader, [place])
    }
    const open: OpenTransaction[] = []
    for (const [leader, led] of byLeader) {
      const topics = Array.from(
        Map.groupBy(led, ({ topic }) => topic),
        ([name, some]) => ({ name, partitionIndexes: some.map(({ partition }) => partition) }),
      )
      const response = await leader.call(describeProducers, { topics })
      for (const { name: topic, partitions } of response.topics) {
        for (const { partitionIndex: partition, errorCode, ...state } of partitions) {
          if (errorCode !== ErrorCode.NONE) client.invalidate(topic)
          check(leaderCode(errorCode), `Cannot describe the producers of ${topic}-${partition}`)
          const place = { topic, partition, isMirrored: isMirror(state.errorMessage) }
          for (const producer of state.activeProducers) {
            if (producer.currentTxnStartOffset >= 0) open.push({ ...place, ...producer })
          }
        }
      }
    }
    return open.sort(
      (a, b) =>
        a.topic.localeCompare(b.topic) ||
        a.partition - b.partition ||
        a.currentTxnStartOffset - b.currentTxnStartOffset,
    )
  })
}

/** Finds the transactions that hold back the readers of the partitions, and their ids. */
export const findBlockers = (
  client: Client,
  places: readonly TopicPartition[],
): Promise<Blocker[]> =>
  blockersOf(
    () => openTransactions(client, places),
    (open) =>
      findTransactions(client, {
        producerIdFilters: [...new Set(open.map((one) => one.producerId))],
      }),
  )

/** Raises the epoch of a transactional id. Resolves once its open transaction has ended. */
export function fence(client: Client, transaction: describe.TransactionState): Promise<void> {
  const { transactionalId, transactionTimeoutMs } = transaction
  return retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(transactionalId, 'transaction')
    const response = await coordinator.call(initProducerId, {
      transactionalId,
      transactionTimeoutMs,
    })
    check(response.errorCode, `Cannot fence ${transactionalId}`)
  })
}

/** Writes an abort marker to one partition. This would tear a transaction that does not hang. */
export function abortHanging(client: Client, open: OpenTransaction): Promise<void> {
  const { topic, partition, producerId, producerEpoch } = open
  const marker = {
    producerId,
    producerEpoch,
    transactionResult: false,
    coordinatorEpoch: Math.max(open.coordinatorEpoch, 0),
    topics: [{ name: topic, partitionIndexes: [partition] }],
  }
  return retrying(client.stopped, async () => {
    client.invalidate(topic)
    const leader = await client.leaderOf(topic, partition)
    const response = await leader.call(writeTxnMarkers, { markers: [marker] })
    const code = response.markers[0]?.topics[0]?.partitions[0]?.errorCode
    const action = `Cannot abort the transaction of producer ${producerId} in ${topic}-${partition}`
    check(leaderCode(code ?? ErrorCode.UNKNOWN_SERVER_ERROR), action)
  })
}
