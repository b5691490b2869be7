// Topic lookup for requests that commit, fetch or delete the offsets of a group.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Rights } from '../../../security/acl/guard.ts'
import type {
  OffsetCommitRequestPartition,
  OffsetCommitResponseTopic,
} from '../../../wire/messages/08-offset-commit.ts'
import { ZERO_UUID } from '../../../wire/schema.ts'
import type { KnownTopic, TopicLookup } from '../core/modern/types.ts'
import type { CommitItem } from '../core/offset-service.ts'

export type { KnownTopic, TopicLookup }

/** Whether a topic is known and has the partition. */
export const hasPartition = (known: KnownTopic | number, partition: number): known is KnownTopic =>
  typeof known !== 'number' && partition >= 0 && partition < known.partitions

/** Returns the error of a partition that `hasPartition` rejected. */
export const partitionError = (known: KnownTopic | number): number =>
  typeof known === 'number' ? known : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

/** Returns a topic that the client may read, or an error code. No name means an unknown id. */
export function readableTopic(
  topics: TopicLookup,
  access: Rights,
  name: string | undefined,
): KnownTopic | number {
  if (name === undefined) return ErrorCode.UNKNOWN_TOPIC_ID
  if (!access.check(Operation.READ, ResourceType.TOPIC, name))
    return ErrorCode.TOPIC_AUTHORIZATION_FAILED
  return topics.byName(name) ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
}

/** A topic of a commit request, with the result of `readableTopic`. */
export interface CommitTopic {
  readonly name: string
  readonly topicId?: string
  readonly known: KnownTopic | number
  readonly partitions: readonly OffsetCommitRequestPartition[]
}

/** Passes the partitions that exist to `commit`, and returns the topics of the response. */
export async function commitTopics(
  topics: readonly CommitTopic[],
  commit: (items: readonly CommitItem[]) => Promise<readonly number[]> | readonly number[],
): Promise<OffsetCommitResponseTopic[]> {
  const items: CommitItem[] = []
  for (const { known, partitions } of topics) {
    for (const partition of partitions) {
      if (!hasPartition(known, partition.partitionIndex)) continue
      items.push({
        topic: known.topic,
        topicId: known.topicId,
        partition: partition.partitionIndex,
        offset: partition.committedOffset,
        leaderEpoch: partition.committedLeaderEpoch,
        metadata: partition.committedMetadata,
      })
    }
  }
  const codes = items.length === 0 ? [] : await commit(items)
  let next = 0
  return topics.map(({ name, topicId = ZERO_UUID, partitions, known }) => ({
    name,
    topicId,
    partitions: partitions.map(({ partitionIndex }) => ({
      partitionIndex,
      errorCode: hasPartition(known, partitionIndex)
        ? (codes[next++] as number)
        : partitionError(known),
    })),
  }))
}

/** First version of OffsetCommit and OffsetFetch that names topics by id (KIP-848). */
export const TOPIC_IDS_FROM = 10

/** Creates a lookup over the current metadata image. */
export function topicLookup(image: () => ClusterImage): TopicLookup {
  const known = (topic: ReturnType<ClusterImage['topicById']>) =>
    topic === undefined
      ? undefined
      : { topic: topic.name, topicId: topic.id, partitions: topic.partitions.size }
  return {
    byName: (name) => known(image().topicByName(name)),
    byId: (id) => known(image().topicById(id)),
  }
}
