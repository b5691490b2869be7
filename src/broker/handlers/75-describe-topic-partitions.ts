// DescribeTopicPartitions returns paginated topic metadata (KIP-966), sorted by topic name and
// partition index. The cursor points at the first partition of the next page. The page size is the
// smaller of the client's and the broker's limit.
import { firstAtLeast } from '../../base/collections/sorted.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { isInternalTopic, validateTopicName } from '../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access } from '../../security/acl/guard.ts'
import type {
  DescribeTopicPartitionsRequest,
  DescribeTopicPartitionsResponse,
  DescribeTopicPartitionsResponseCursor,
  DescribeTopicPartitionsResponsePartition,
  DescribeTopicPartitionsResponseTopic,
} from '../../wire/messages/75-describe-topic-partitions.ts'
import {
  describeTopicPartitionsRequest,
  describeTopicPartitionsResponse,
} from '../../wire/messages/75-describe-topic-partitions.ts'
import type { Input } from '../../wire/schema.ts'
import { ListenerView } from '../metadata/topic-view.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import type { Handler } from './shared/handler.ts'

/** Dependencies of the DescribeTopicPartitions handler. */
export interface DescribeTopicPartitionsDeps {
  readonly selfId: number
  readonly image: () => ClusterImage
  /** Current value of `max.request.partition.size.limit`. */
  readonly partitionsMax: () => number
}

/** Partitions `[from, to)` of a topic. */
const partitionsOf = (
  view: ListenerView,
  topic: TopicImage,
  from: number,
  to: number,
): DescribeTopicPartitionsResponsePartition[] => {
  const partitions: DescribeTopicPartitionsResponsePartition[] = []
  for (let index = from; index < to; index++) {
    const partition = topic.partitions.get(index)
    if (partition === undefined) continue
    const { code, leader, leaderEpoch, replicas, inSync, offline } = view.partition(partition)
    partitions.push({
      errorCode: code,
      partitionIndex: index,
      leaderId: leader,
      leaderEpoch,
      replicaNodes: replicas,
      isrNodes: inSync,
      eligibleLeaderReplicas: [],
      lastKnownElr: [],
      offlineReplicas: offline,
    })
  }
  return partitions
}

const topicError = (name: string, access: Access): Input<DescribeTopicPartitionsResponseTopic> => ({
  errorCode:
    validateTopicName(name) === null
      ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
      : ErrorCode.INVALID_TOPIC_EXCEPTION,
  name,
  isInternal: isInternalTopic(name),
  topicAuthorizedOperations: access.operations(ResourceType.TOPIC, name),
})

/** Handles DescribeTopicPartitions. */
export const describeTopicPartitions =
  (
    deps: DescribeTopicPartitionsDeps,
  ): Handler<DescribeTopicPartitionsRequest, Input<DescribeTopicPartitionsResponse>> =>
  ({ topics: requested, responsePartitionLimit, cursor }, { advertised, access }) => {
    if (cursor !== null && cursor.partitionIndex < 0) {
      const errorCode = ErrorCode.INVALID_REQUEST
      return { topics: requested.map(({ name }) => ({ name, errorCode })), nextCursor: null }
    }
    const image = deps.image()
    const view = new ListenerView(image, deps.selfId, advertised)
    // An empty list selects all topics. Names sort by code unit to match the cursor comparison.
    const names =
      requested.length === 0
        ? image.topicNames()
        : [...new Set(requested.map(({ name }) => name))].sort((a, b) => (a < b ? -1 : 1))
    let remaining = Math.max(1, Math.min(responsePartitionLimit, deps.partitionsMax()))
    const topics: Input<DescribeTopicPartitionsResponseTopic>[] = []
    let nextCursor: DescribeTopicPartitionsResponseCursor | null = null
    for (let at = firstAtLeast(names, cursor?.topicName ?? ''); at < names.length; at++) {
      const name = names[at] ?? ''
      // This precedes the page limit, so that a cursor never names a hidden topic.
      if (requested.length === 0) {
        if (!access.allows(Operation.DESCRIBE, ResourceType.TOPIC, name)) continue
      } else if (!access.check(Operation.DESCRIBE, ResourceType.TOPIC, name)) {
        topics.push({ name, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED })
        continue
      }
      const topic = image.topicByName(name)
      const from = name === cursor?.topicName ? cursor.partitionIndex : 0
      if (remaining === 0) {
        nextCursor = { topicName: name, partitionIndex: from }
        break
      }
      if (topic === undefined) {
        topics.push(topicError(name, access))
        continue
      }
      const to = Math.min(topic.partitions.size, from + remaining)
      topics.push({
        errorCode: ErrorCode.NONE,
        name,
        topicId: topic.id,
        isInternal: isInternalTopic(name),
        partitions: partitionsOf(view, topic, from, to),
        topicAuthorizedOperations: access.operations(ResourceType.TOPIC, name),
      })
      remaining -= Math.max(0, to - from)
      if (to < topic.partitions.size) {
        nextCursor = { topicName: name, partitionIndex: to }
        break
      }
    }
    return { topics, nextCursor }
  }

/** The DescribeTopicPartitions API. */
export const describeTopicPartitionsApi: Api = defineApi({
  key: 75,
  minVersion: 0,
  maxVersion: 0,
  request: describeTopicPartitionsRequest,
  response: describeTopicPartitionsResponse,
  access: perResource('Describe on each topic'),
  handler: (deps) =>
    describeTopicPartitions({
      ...deps,
      partitionsMax: () => deps.settings.broker.describedPartitionsMax,
    }),
})
