// Resolves a topic name and partition to a leader or a Kafka error code. The lookup is asynchronous
// because it opens the partition's log on demand.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Leader } from '../../replication/leader.ts'
import type { Partitions } from './partitions.ts'

/** Leaders by topic name and partition. */
export interface LeaderLookup {
  /**
   * Returns the leader, or UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER or
   * KAFKA_STORAGE_ERROR.
   */
  byName(topic: string, index: number): Promise<Leader | number>
}

/** Creates a lookup over this broker's partitions. */
export const leaderLookup = (partitions: Partitions): LeaderLookup => ({
  byName: async (name, index) => {
    const topic = partitions.byName(name)
    if (topic === null) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if (partitions.describe(topic.id, index) === undefined) {
      return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    }
    const leader = await partitions.lead(topic, index)
    if (leader !== undefined) return leader
    if (partitions.isBroken(topic.id, index)) return ErrorCode.KAFKA_STORAGE_ERROR
    return ErrorCode.NOT_LEADER_OR_FOLLOWER
  },
})
