// Topic lookup for the OffsetCommit, OffsetFetch and OffsetDelete handlers.
import type { ClusterImage } from '../../../cluster/image.ts'

/** A topic that exists in the metadata. */
export interface KnownTopic {
  readonly topic: string
  readonly topicId: string
  /** Partitions are numbered [0, partitions). */
  readonly partitions: number
}

/** Finds topics by name or id. Returns undefined for an unknown topic. */
export interface TopicLookup {
  byName(topic: string): KnownTopic | undefined
  byId(topicId: string): KnownTopic | undefined
}

/** Whether a topic is known and has the partition. */
export const hasPartition = (
  known: KnownTopic | undefined,
  partition: number,
): known is KnownTopic => known !== undefined && partition >= 0 && partition < known.partitions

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
