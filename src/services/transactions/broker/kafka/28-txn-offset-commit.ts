// TxnOffsetCommit adds a group's offsets to a producer's transaction. Unknown and unreadable topics
// fail individually.
// v2 leader epoch · v3 member and generation (KIP-447) · v4 TRANSACTION_ABORTABLE · v5 adds the
// group's partition to the transaction, in place of AddOffsetsToTxn (KIP-890) · v6 topic ids, and
// OffsetCommit's errors for members (KIP-1319).
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import {
  txnOffsetCommitRequest,
  txnOffsetCommitResponse,
} from '../../../../wire/messages/28-txn-offset-commit.ts'
import { commitTopics, readableTopic, topicLookup } from '../../../groups/broker/group-topics.ts'
import { commitInTransaction } from '../../../groups/core/offset-service.ts'

/** Older clients crash on COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296). */
const LOAD_IN_PROGRESS_FROM = 2
const ABORTABLE_FROM = 4
const ADDS_FROM = 5
const TOPIC_IDS_FROM = 6

/** Replaces the codes that a version does not know. */
function codeFor(code: number, version: number): number {
  if (code === ErrorCode.TRANSACTION_ABORTABLE && version < ABORTABLE_FROM) {
    return ErrorCode.INVALID_TXN_STATE
  }
  if (code === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS && version < LOAD_IN_PROGRESS_FROM) {
    return ErrorCode.COORDINATOR_NOT_AVAILABLE
  }
  const isOfMember = code === ErrorCode.STALE_MEMBER_EPOCH || code === ErrorCode.GROUP_ID_NOT_FOUND
  return isOfMember && version < TOPIC_IDS_FROM ? ErrorCode.ILLEGAL_GENERATION : code
}

/** The TxnOffsetCommit API. */
export const txnOffsetCommitApi: Api = defineApi({
  key: 28,
  minVersion: 0,
  maxVersion: 6,
  request: txnOffsetCommitRequest,
  response: txnOffsetCommitResponse,
  access: {
    refuse({ transactionalId, groupId, topics }, access) {
      const denial =
        access.denial(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, transactionalId) ??
        access.denial(Operation.READ, ResourceType.GROUP, groupId)
      if (denial === null) return null
      const { errorCode } = denial
      return {
        topics: topics.map(({ name, topicId, partitions }) => ({
          name,
          topicId,
          partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
        })),
      }
    },
  },
  handler:
    ({ groups, transactions, image }) =>
    async (request, { version, access }) => {
      const lookup = topicLookup(image)
      const requested = request.topics.map((topic) => ({
        ...topic,
        known: readableTopic(
          lookup,
          access,
          version >= TOPIC_IDS_FROM ? lookup.byId(topic.topicId)?.topic : topic.name,
        ),
      }))
      const transaction = transactions.forOffsets(request, version >= ADDS_FROM)
      const topics = await commitTopics(requested, async (items) => {
        const commit = {
          groupId: request.groupId,
          member: { memberId: request.memberId, instanceId: request.groupInstanceId },
          generation: request.generationIdOrMemberEpoch,
          retentionMs: -1,
          unknownGroupCode: ErrorCode.GROUP_ID_NOT_FOUND,
          items,
        }
        const codes = await commitInTransaction(groups, commit, transaction)
        return codes.map((code) => codeFor(code, version))
      })
      return { topics }
    },
})
