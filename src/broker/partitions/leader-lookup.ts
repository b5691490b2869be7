// Resolves a topic name and partition to a leader or a Kafka error code. The lookup is asynchronous
// because it opens the partition's log on demand.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Partitions } from './partitions.ts'

/** Leaders by topic name and partition. */
export interface LeaderLookup {
  /**
   * Returns the leader, or UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER or
   * KAFKA_STORAGE_ERROR.
   */
  byName(topic: string, index: number): Promise<Partition | number>
}

/** Creates a lookup over this broker's partitions. */
export const leaderLookup = (partitions: Partitions): LeaderLookup => ({
  byName: async (name, index) => {
    const topic = partitions.byName(name)
    if (topic === null) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return (await partitions.lead(topic, index)) ?? partitions.whyNotLed(topic.id, index)
  },
})
