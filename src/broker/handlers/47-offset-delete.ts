// OffsetDelete deletes a group's committed offsets (KIP-496), except for topics that a member
// subscribes to. Unknown partitions fail because their offsets were deleted with the topic.
// Each topic also needs Read.
import { ErrorCode } from '../../base/error-codes.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { deleteOffsets } from '../../group/offset-service.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  OffsetDeleteRequest,
  OffsetDeleteResponse,
} from '../../wire/messages/47-offset-delete.ts'
import { offsetDeleteRequest, offsetDeleteResponse } from '../../wire/messages/47-offset-delete.ts'
import type { Handler } from './shared/handler.ts'
import { hasPartition, partitionError, readableTopic, topicLookup } from './shared/group-topics.ts'
import type { TopicLookup } from './shared/group-topics.ts'
import { onGroup } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles OffsetDelete. */
export const offsetDeleteHandler =
  (
    coordinator: GroupCoordinator,
    topics: TopicLookup,
  ): Handler<OffsetDeleteRequest, OffsetDeleteResponse> =>
  async ({ groupId, topics: named }, { access }) => {
    const requested = named.map((topic) => ({
      ...topic,
      known: readableTopic(topics, access, topic.name),
    }))
    const partitions = requested.flatMap(({ name, partitions, known }) =>
      partitions
        .filter(({ partitionIndex }) => hasPartition(known, partitionIndex))
        .map(({ partitionIndex }) => ({ topic: name, partition: partitionIndex })),
    )
    const { code, codes } = await deleteOffsets(coordinator, groupId, partitions)
    if (code !== ErrorCode.NONE) return { errorCode: code, throttleTimeMs: 0, topics: [] }
    let next = 0
    return {
      errorCode: ErrorCode.NONE,
      throttleTimeMs: 0,
      topics: requested.map(({ name, partitions, known }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: hasPartition(known, partitionIndex)
            ? (codes[next++] as number)
            : partitionError(known),
        })),
      })),
    }
  }

/** The OffsetDelete API. */
export const offsetDeleteApi: Api = defineApi({
  key: 47,
  minVersion: 0,
  maxVersion: 0,
  request: offsetDeleteRequest,
  response: offsetDeleteResponse,
  access: onGroup(Operation.DELETE, (_, { errorCode }) => ({ errorCode })),
  handler: ({ groups, image }) => offsetDeleteHandler(groups, topicLookup(image)),
})
