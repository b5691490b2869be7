// AddPartitionsToTxn adds partitions to a transaction: all of them, or none.
// v2 PRODUCER_FENCED · v3 flexible · v4 several transactions, verify-only (KIP-890) ·
// v5 TRANSACTION_ABORTABLE.
//
// Kafka's brokers send v4 and v5, which therefore need ClusterAction and no other right.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api, type ApiDeps } from '../../../../broker/handlers/shared/api.ts'
import { isInternalTopic, OFFSETS_TOPIC } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { Access } from '../../../../security/acl/guard.ts'
import type {
  AddPartitionsToTxnTopicResult,
  AddPartitionsToTxnTransaction,
} from '../../../../wire/messages/24-add-partitions-to-txn.ts'
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '../../../../wire/messages/24-add-partitions-to-txn.ts'
import { coordinatorFor, fencedAs } from './shared.ts'

const BATCHED_FROM = 4

type CodeOf = (topic: string, partition: number) => number

async function codesOf(
  { transactions, image }: ApiDeps,
  { verifyOnly, topics: named, ...session }: AddPartitionsToTxnTransaction,
  version: number,
  access: Access,
): Promise<CodeOf> {
  const isClient = version < BATCHED_FROM
  const id = isClient ? session.transactionalId : null
  const coordinator = await coordinatorFor(transactions, access, id)
  if (typeof coordinator === 'number') return () => coordinator
  const topics = named.map(({ name, partitions }) => ({ topic: name, partitions }))
  const isDenied = (topic: string): boolean =>
    (isInternalTopic(topic) && topic !== OFFSETS_TOPIC) ||
    (isClient && !access.check(Operation.WRITE, ResourceType.TOPIC, topic))
  const denied = new Set(topics.map(({ topic }) => topic).filter(isDenied))
  const known = image()
  const faultOf: CodeOf = (topic, partition) => {
    if (denied.has(topic)) return ErrorCode.TOPIC_AUTHORIZATION_FAILED
    const exists = known.topicByName(topic)?.partitions.has(partition) === true
    return exists ? ErrorCode.NONE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
  }
  if (topics.some(({ topic, partitions }) => partitions.some((one) => faultOf(topic, one) !== 0))) {
    return (topic, partition) => faultOf(topic, partition) || ErrorCode.OPERATION_NOT_ATTEMPTED
  }
  if (!verifyOnly) {
    const code = await coordinator.add(session, topics, isClient ? 1 : 2)
    return () => fencedAs(code, version >= 2)
  }
  const state = await coordinator.verify(session)
  return (topic, partition) => {
    if (typeof state === 'number') return state
    const isAdded = state.partitions.get(topic)?.has(partition) === true
    return isAdded ? ErrorCode.NONE : ErrorCode.TRANSACTION_ABORTABLE
  }
}

const resultsOf = (
  { topics }: AddPartitionsToTxnTransaction,
  codeOf: CodeOf,
): AddPartitionsToTxnTopicResult[] =>
  topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({
      partitionIndex,
      partitionErrorCode: codeOf(name, partitionIndex),
    })),
  }))

/** The AddPartitionsToTxn API. */
export const addPartitionsToTxnApi: Api = defineApi({
  key: 24,
  minVersion: 0,
  maxVersion: 5,
  request: addPartitionsToTxnRequest,
  response: addPartitionsToTxnResponse,
  access: perResource('Write on the transactional id and each topic; ClusterAction from v4'),
  handler:
    (deps) =>
    async (request, { version, access }) => {
      const handle = async (one: AddPartitionsToTxnTransaction) =>
        resultsOf(one, await codesOf(deps, one, version, access))
      if (version < BATCHED_FROM) {
        const resultsByTopicV3AndBelow = await handle({
          transactionalId: request.v3AndBelowTransactionalId,
          producerId: request.v3AndBelowProducerId,
          producerEpoch: request.v3AndBelowProducerEpoch,
          topics: request.v3AndBelowTopics,
          verifyOnly: false,
        })
        return { resultsByTopicV3AndBelow }
      }
      const denial = access.denial(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
      if (denial !== null) return { errorCode: denial.errorCode }
      const results = request.transactions.map(async (one) => ({
        transactionalId: one.transactionalId,
        topicResults: await handle(one),
      }))
      return { resultsByTransaction: await Promise.all(results) }
    },
})
