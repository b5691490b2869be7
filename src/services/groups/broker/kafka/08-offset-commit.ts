// OffsetCommit stores a group's offsets. Unknown and unreadable topics fail individually.
// v5 drops the retention time · v6 leader epoch · v7 static members · v9 member epochs and
// GROUP_ID_NOT_FOUND · v10 topic ids replace names.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import type {
  OffsetCommitRequest,
  OffsetCommitResponse,
} from '../../../../wire/messages/08-offset-commit.ts'
import {
  offsetCommitRequest,
  offsetCommitResponse,
} from '../../../../wire/messages/08-offset-commit.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'
import { commitOffsets } from '../../core/offset-service.ts'
import { commitTopics, readableTopic, TOPIC_IDS_FROM, topicLookup } from '../group-topics.ts'
import type { TopicLookup } from '../group-topics.ts'

const GROUP_ID_NOT_FOUND_FROM = 9

/** Handles OffsetCommit. */
export const offsetCommitHandler =
  (
    coordinator: GroupCoordinator,
    topics: TopicLookup,
  ): Handler<OffsetCommitRequest, OffsetCommitResponse> =>
  async (request, { version, access }) => {
    const withIds = version >= TOPIC_IDS_FROM
    const requested = request.topics.map((topic) => ({
      ...topic,
      known: readableTopic(
        topics,
        access,
        withIds ? topics.byId(topic.topicId)?.topic : topic.name,
      ),
    }))
    const results = await commitTopics(requested, (items) =>
      commitOffsets(coordinator, {
        groupId: request.groupId,
        member: { memberId: request.memberId, instanceId: request.groupInstanceId },
        generation: request.generationIdOrMemberEpoch,
        retentionMs: request.retentionTimeMs,
        unknownGroupCode:
          version >= GROUP_ID_NOT_FOUND_FROM
            ? ErrorCode.GROUP_ID_NOT_FOUND
            : ErrorCode.ILLEGAL_GENERATION,
        isBeforeEpochs: version < GROUP_ID_NOT_FOUND_FROM,
        items,
      }),
    )
    return { throttleTimeMs: 0, topics: results }
  }

/** The OffsetCommit API. */
export const offsetCommitApi: Api = defineApi({
  key: 8,
  minVersion: 2,
  maxVersion: 10,
  request: offsetCommitRequest,
  response: offsetCommitResponse,
  access: onGroup(Operation.READ, ({ topics }: OffsetCommitRequest, { errorCode }) => ({
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
    })),
  })),
  handler: ({ groups, image }) => offsetCommitHandler(groups, topicLookup(image)),
})
