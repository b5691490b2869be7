// Finds the leader of a partition for a gateway, or says with a sentence why there is none here.
// Topics that the broker keeps for itself do not exist for whoever asks this way.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Leader } from '../../replication/leader.ts'
import type { Partitions, TopicEntry } from '../partitions/partitions.ts'

/** The refusal of a topic that is not there. */
export const unknownTopic = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'There is no topic of this name: create it first',
  )

/** The refusal of a partition that its topic does not have. */
export const unknownPartition = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The topic has no partition of this number: they are numbered from 0',
  )

/** The topic of that name. Throws KafkaError 3 when clients know none. */
export function topicNamed(partitions: Partitions, name: string): TopicEntry {
  const topic = partitions.byName(name)
  if (topic === null || topic.internal) throw unknownTopic()
  return topic
}

/**
 * The leader of a partition, at once when it is open. Throws KafkaError 3 when there is no such
 * partition, 6 when another broker leads it, 56 when its files cannot be used.
 */
export function leaderOf(
  partitions: Partitions,
  topic: TopicEntry,
  index: number,
): Leader | Promise<Leader> {
  if (topic.dead) throw unknownTopic()
  return topic.leaders[index] ?? openLeader(partitions, topic, index)
}

async function openLeader(
  partitions: Partitions,
  topic: TopicEntry,
  index: number,
): Promise<Leader> {
  const leader = await partitions.lead(topic, index)
  if (leader !== undefined) return leader
  if (topic.dead) throw unknownTopic()
  if (partitions.describe(topic.id, index) === undefined) throw unknownPartition()
  if (partitions.isBroken(topic.id, index)) {
    const text = 'The files of this partition cannot be used: the log of the broker says why'
    throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, text)
  }
  const text = 'Another broker leads this partition, or none does now: ask again'
  throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, text)
}
