// Looks up the leaders on this broker for ClusterLog. Failures are KafkaErrors with user-facing
// messages.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Partitions, TopicEntry } from '../partitions/partitions.ts'

/** A partition. Unlike its name, a topic's id is never reused. */
export interface Target {
  readonly topicId: string
  readonly partition: number
}

/** Whether `error` is a KafkaError with one of `codes`. */
export const hasCode = (error: unknown, ...codes: readonly number[]): boolean =>
  error instanceof KafkaError && codes.includes(error.code)

/** Builds the error for an unknown topic. */
export const unknownTopic = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'There is no topic of this name: create it first',
  )

/** Creates the error for a topic id whose name now belongs to another topic. */
export const replacedTopic = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The topic was deleted and created again, so nothing has changed: look at the new one first.',
  )

/** Builds the error for an unknown partition of an existing topic. */
export const unknownPartition = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The topic has no partition of this number: they are numbered from 0',
  )

/**
 * Returns a partition's leader, synchronously if it is open. Throws UNKNOWN_TOPIC_OR_PARTITION,
 * NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
 */
export function leaderOf(partitions: Partitions, target: Target): Partition | Promise<Partition> {
  const topic = partitions.byId(target.topicId)
  if (topic === null) throw unknownTopic()
  const leader = topic.leaders[target.partition]
  return leader?.isOpen === true ? leader : openLeader(partitions, topic, target.partition)
}

/**
 * Checks that the leader's offsets include all that clients have seen: its epoch is open, and its
 * `read.quorum` agrees. Returns null if no wait is needed. Throws LEADER_NOT_AVAILABLE.
 */
export function checkCurrent(leader: Partition): Promise<void> | null {
  const check = (isCurrent: boolean): void => {
    if (isCurrent) return
    const text = 'The leader is waiting for other replicas: retry, and start any that are down'
    throw new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, text)
  }
  check(leader.isOpen)
  return leader.confirm()?.then(check) ?? null
}

async function openLeader(
  partitions: Partitions,
  topic: TopicEntry,
  index: number,
): Promise<Partition> {
  const leader = await partitions.lead(topic, index)
  if (leader !== undefined) return leader
  if (topic.dead) throw unknownTopic()
  const code = partitions.whyNotLed(topic.id, index)
  if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) throw unknownPartition()
  if (code === ErrorCode.KAFKA_STORAGE_ERROR) {
    const text = 'The files of this partition cannot be used: the log of the broker says why'
    throw new KafkaError(code, text)
  }
  throw new KafkaError(code, 'This broker does not lead the partition: retry')
}
