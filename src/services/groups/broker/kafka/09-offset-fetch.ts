// OffsetFetch returns a group's committed offsets. A partition without a commit returns offset -1
// and no error. A failed lookup returns offset -1 and an error.
// v2 top-level error, null selects all topics · v5 leader epoch · v7 require_stable · v8 multiple
// groups · v9 member id and epoch (ignored by classic groups) · v10 topic ids.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { Access } from '../../../../security/acl/guard.ts'
import type {
  OffsetFetchRequest,
  OffsetFetchRequestGroup,
  OffsetFetchResponse,
  OffsetFetchResponseGroup,
  OffsetFetchResponsePartitions,
} from '../../../../wire/messages/09-offset-fetch.ts'
import {
  offsetFetchRequest,
  offsetFetchResponse,
} from '../../../../wire/messages/09-offset-fetch.ts'
import { ZERO_UUID } from '../../../../wire/schema.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'
import { fetchOffsets, noOffset } from '../../core/offset-service.ts'
import type { FetchedOffset, FetchReply, FetchTopic } from '../../core/offset-service.ts'
import { TOPIC_IDS_FROM, topicLookup } from '../group-topics.ts'
import type { TopicLookup } from '../group-topics.ts'

const TOP_LEVEL_ERROR_FROM = 2
const SEVERAL_GROUPS_FROM = 8

/** Reads a group's offsets, with one result per requested topic. Null selects all topics. */
type ReadOffsets = (
  groupId: string,
  requested: readonly FetchTopic[] | null,
  member?: OffsetFetchRequestGroup,
) => Promise<FetchReply>

const authorizedReader =
  (coordinator: GroupCoordinator, access: Access, requireStable: boolean): ReadOffsets =>
  async (groupId, requested, member) => {
    if (!access.check(Operation.DESCRIBE, ResourceType.GROUP, groupId)) {
      return { code: ErrorCode.GROUP_AUTHORIZATION_FAILED, topics: [] }
    }
    const { code, topics } = await fetchOffsets(
      coordinator,
      groupId,
      requested,
      requireStable,
      member,
    )
    const visible = topics.flatMap((found) => {
      const { topic, partitions } = found
      if (requested === null) {
        return access.allows(Operation.DESCRIBE, ResourceType.TOPIC, topic) ? found : []
      }
      if (access.check(Operation.DESCRIBE, ResourceType.TOPIC, topic)) return found
      const refused = ErrorCode.TOPIC_AUTHORIZATION_FAILED
      return { topic, partitions: partitions.map(({ partition }) => noOffset(partition, refused)) }
    })
    return { code, topics: visible }
  }

/** Handles OffsetFetch. */
export const offsetFetchHandler =
  (
    coordinator: GroupCoordinator,
    topics: TopicLookup,
  ): Handler<OffsetFetchRequest, OffsetFetchResponse> =>
  async (request, { version, access }) => {
    const read = authorizedReader(coordinator, access, request.requireStable)
    if (version >= SEVERAL_GROUPS_FROM) {
      const fetch =
        version >= TOPIC_IDS_FROM
          ? (group: OffsetFetchRequestGroup) => byIds(read, topics, group)
          : (group: OffsetFetchRequestGroup) => byNames(read, topics, group)
      const groups = await Promise.all(request.groups.map(fetch))
      return { throttleTimeMs: 0, topics: [], errorCode: ErrorCode.NONE, groups }
    }
    const { groupId } = request
    const requested = request.topics?.map(({ name, partitionIndexes }) =>
      toFetchTopic(topics, name, partitionIndexes),
    )
    const reply = await read(groupId, requested ?? null)
    // Version 1 has no top-level error code, so every partition repeats it.
    const { code } = reply
    const found =
      version < TOP_LEVEL_ERROR_FROM ? withPartitionErrors(reply, requested ?? []) : reply.topics
    return {
      throttleTimeMs: 0,
      topics: found.map(({ topic, partitions }) => ({
        name: topic,
        partitions: partitions.map(partitionOf),
      })),
      errorCode: code,
      groups: [],
    }
  }

async function byNames(
  read: ReadOffsets,
  topics: TopicLookup,
  group: OffsetFetchRequestGroup,
): Promise<OffsetFetchResponseGroup> {
  const { groupId } = group
  const requested = group.topics?.map(({ name, partitionIndexes }) =>
    toFetchTopic(topics, name, partitionIndexes),
  )
  const reply = await read(groupId, requested ?? null, group)
  return {
    groupId,
    topics: reply.topics.map(({ topic, partitions }) => ({
      name: topic,
      topicId: ZERO_UUID,
      partitions: partitions.map(partitionOf),
    })),
    errorCode: reply.code,
  }
}

async function byIds(
  read: ReadOffsets,
  topics: TopicLookup,
  group: OffsetFetchRequestGroup,
): Promise<OffsetFetchResponseGroup> {
  const { groupId } = group
  const known = group.topics?.map(({ topicId }) => topics.byId(topicId))
  const requested: FetchTopic[] = []
  group.topics?.forEach(({ topicId, partitionIndexes }, i) => {
    const topic = known?.[i]?.topic
    if (topic !== undefined) requested.push({ topic, topicId, partitions: partitionIndexes })
  })
  const isAll = group.topics === null
  const reply = await read(groupId, isAll ? null : requested, group)
  if (reply.code !== ErrorCode.NONE) return { groupId, topics: [], errorCode: reply.code }
  if (group.topics === null) {
    const found = reply.topics.flatMap(({ topic, partitions }) => {
      // Skip deleted topics, which no longer have an id.
      const topicId = topics.byName(topic)?.topicId
      if (topicId === undefined) return []
      return [{ name: topic, topicId, partitions: partitions.map(partitionOf) }]
    })
    return { groupId, topics: found, errorCode: ErrorCode.NONE }
  }
  let next = 0
  const found = group.topics.map(({ topicId, partitionIndexes }, i) => {
    const partitions =
      known?.[i] === undefined
        ? partitionIndexes.map((partition) => noOffset(partition, ErrorCode.UNKNOWN_TOPIC_ID))
        : (reply.topics[next++]?.partitions ?? [])
    return { name: known?.[i]?.topic ?? '', topicId, partitions: partitions.map(partitionOf) }
  })
  return { groupId, topics: found, errorCode: ErrorCode.NONE }
}

const toFetchTopic = (
  topics: TopicLookup,
  topic: string,
  partitions: readonly number[],
): FetchTopic => ({
  topic,
  topicId: topics.byName(topic)?.topicId ?? null,
  partitions,
})

const withPartitionErrors = (
  reply: FetchReply,
  requested: readonly FetchTopic[],
): FetchReply['topics'] =>
  reply.code === ErrorCode.NONE
    ? reply.topics
    : requested.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map((partition) => noOffset(partition, reply.code)),
      }))

const partitionOf = (fetched: FetchedOffset): OffsetFetchResponsePartitions => ({
  partitionIndex: fetched.partition,
  committedOffset: fetched.offset,
  committedLeaderEpoch: fetched.leaderEpoch,
  metadata: fetched.metadata,
  errorCode: fetched.code,
})

/** The OffsetFetch API. */
export const offsetFetchApi: Api = defineApi({
  key: 9,
  minVersion: 1,
  maxVersion: 10,
  request: offsetFetchRequest,
  response: offsetFetchResponse,
  access: perResource('Describe on each group and each topic'),
  handler: ({ groups, image }) => offsetFetchHandler(groups, topicLookup(image)),
})
