// OffsetDelete deletes a group's committed offsets (KIP-496), except for topics that a member
// subscribes to. Unknown partitions fail because their offsets were deleted with the topic.
import { ErrorCode } from '../../base/error-codes.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { deleteOffsets } from '../../group/offset-service.ts'
import type {
  OffsetDeleteRequest,
  OffsetDeleteResponse,
} from '../../wire/messages/47-offset-delete.ts'
import { offsetDeleteRequest, offsetDeleteResponse } from '../../wire/messages/47-offset-delete.ts'
import type { Handler } from './shared/handler.ts'
import { hasPartition, topicLookup } from './shared/group-topics.ts'
import type { TopicLookup } from './shared/group-topics.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles OffsetDelete. */
export const offsetDeleteHandler =
  (
    coordinator: GroupCoordinator,
    topics: TopicLookup,
  ): Handler<OffsetDeleteRequest, OffsetDeleteResponse> =>
  async ({ groupId, topics: requested }) => {
    const known = requested.map(({ name }) => topics.byName(name))
    const partitions = requested.flatMap(({ name, partitions }, i) =>
      partitions
        .filter(({ partitionIndex }) => hasPartition(known[i], partitionIndex))
        .map(({ partitionIndex }) => ({ topic: name, partition: partitionIndex })),
    )
    const { code, codes } = await deleteOffsets(coordinator, groupId, partitions)
    if (code !== ErrorCode.NONE) return { errorCode: code, throttleTimeMs: 0, topics: [] }
    let next = 0
    return {
      errorCode: ErrorCode.NONE,
      throttleTimeMs: 0,
      topics: requested.map(({ name, partitions }, i) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: hasPartition(known[i], partitionIndex)
            ? (codes[next++] as number)
            : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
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
  handler: ({ groups, image }) => offsetDeleteHandler(groups, topicLookup(image)),
})
