// DescribeTransactions returns the state of transactional ids at their coordinator (KIP-664). It
// omits the topics that the client may not describe.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { Access } from '../../../../security/acl/guard.ts'
import type { TransactionState } from '../../../../wire/messages/65-describe-transactions.ts'
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from '../../../../wire/messages/65-describe-transactions.ts'
import type { Input } from '../../../../wire/schema.ts'
import type { TransactionCoordinator } from '../coordinator.ts'

async function describe(
  coordinator: TransactionCoordinator,
  id: string,
  access: Access,
): Promise<Input<TransactionState>> {
  const denial = access.denial(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, id)
  if (denial !== null) return { errorCode: denial.errorCode }
  const isUnused = coordinator.topic === undefined && id !== ''
  const state = isUnused ? undefined : await coordinator.with(id, (shard) => shard.get(id))
  if (typeof state !== 'object') return { errorCode: state ?? ErrorCode.TRANSACTIONAL_ID_NOT_FOUND }
  return {
    transactionState: state.status,
    transactionTimeoutMs: state.timeoutMs,
    transactionStartTimeMs: state.startedMs,
    producerId: state.producerId,
    producerEpoch: state.producerEpoch,
    topics: [...state.partitions]
      .filter(([topic]) => access.allows(Operation.DESCRIBE, ResourceType.TOPIC, topic))
      .map(([topic, partitions]) => ({ topic, partitions: [...partitions] })),
  }
}

/** The DescribeTransactions API. */
export const describeTransactionsApi: Api = defineApi({
  key: 65,
  minVersion: 0,
  maxVersion: 0,
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
  access: perResource('Describe on each transactional id'),
  handler:
    ({ transactions }) =>
    async ({ transactionalIds }, { access }) => {
      const { coordinator } = await transactions.service()
      const states = transactionalIds.map(async (transactionalId) => ({
        transactionalId,
        ...(await describe(coordinator, transactionalId, access)),
      }))
      return { transactionStates: await Promise.all(states) }
    },
})
