// AddOffsetsToTxn adds a group's partition of `__consumer_offsets` to a transaction. Producers of
// transaction version 2 skip it.
// v2 PRODUCER_FENCED · v3 flexible · v4 TRANSACTION_ABORTABLE.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { OFFSETS_TOPIC } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '../../../../wire/messages/25-add-offsets-to-txn.ts'
import { coordinatorFor, fencedAs } from './shared.ts'

/** The AddOffsetsToTxn API. */
export const addOffsetsToTxnApi: Api = defineApi({
  key: 25,
  minVersion: 0,
  maxVersion: 4,
  request: addOffsetsToTxnRequest,
  response: addOffsetsToTxnResponse,
  access: perResource('Write on the transactional id, and Read on the group'),
  handler:
    ({ transactions, groups, creator, image }) =>
    async ({ groupId, ...session }, { version, access }) => {
      const coordinator = await coordinatorFor(transactions, access, session.transactionalId)
      if (typeof coordinator === 'number') return { errorCode: coordinator }
      const denial = access.denial(Operation.READ, ResourceType.GROUP, groupId)
      if (denial !== null) return { errorCode: denial.errorCode }
      // Producers look for the group's coordinator only after this request.
      const isMissing = (): boolean => image().topicByName(OFFSETS_TOPIC) === undefined
      if (isMissing()) await orKafkaError(creator.createOne(OFFSETS_TOPIC))
      if (isMissing()) return { errorCode: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS }
      const topics = [{ topic: OFFSETS_TOPIC, partitions: [groups.runtime.partitionFor(groupId)] }]
      return { errorCode: fencedAs(await coordinator.add(session, topics, 1), version >= 2) }
    },
})
