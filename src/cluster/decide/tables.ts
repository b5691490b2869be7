// The controller's rules for tables. A table needs a feature level, and keeps its conflict mode.
//
// A topic that becomes a table may hold keys in the wrong partitions. It therefore gets a mark,
// which a broker removes once every partition has been checked. Until then the table serves
// nothing.
import { ErrorCode } from '../../base/error-codes.ts'
import type { TopicCondition } from '../../ports/upstream.ts'
import { errorOutcome, type ControllerPolicy, type Outcome } from '../decision.ts'
import { PROPERTY_OWNER, type ClusterImage, type ConfigMap, type TopicImage } from '../image.ts'
import { writeRefusal } from '../links/state.ts'
import type { MetadataRecord } from '../records.ts'
import { TOPIC_ROLES } from '../topic-name.ts'
import { TABLE_FEATURE, firstUseFault, hasLevel } from './features.ts'
import { RETRY_OFFSET } from './internal-topics.ts'

/**
 * The name of the property that marks an unchecked table. Its value tells one conversion from the
 * next. It is a version before the commit, because older brokers wait until they have passed it.
 */
export const uncheckedMark = (topicId: string): string => `table.unchecked.${topicId}`

const markRecord = (topicId: string, value: string | null): MetadataRecord => {
  return {
    kind: 'config',
    owner: 'broker',
    ownerId: PROPERTY_OWNER,
    name: uncheckedMark(topicId),
    value,
  }
}

/** Removes the mark of a topic that is no table any more. */
export const unmarkRecords = (image: ClusterImage, topicId: string): MetadataRecord[] =>
  image.property(uncheckedMark(topicId)) === undefined ? [] : [markRecord(topicId, null)]

/** The state of a topic that a change expects. An older controller ignores new members. */
export interface Expected extends TopicCondition {
  /** The `queue.retry.offset` of dead jobs. Another one fails with OPERATION_NOT_ATTEMPTED. */
  readonly retryOffset?: number
  /** The leader epoch of the first partition. Another one fails likewise. */
  readonly leaderEpoch?: number
}

/** Returns why a topic is not the one that the author of a change has seen, or null. */
export function unmetCondition(
  topic: TopicImage,
  { id = topic.id, indexes, retryOffset, leaderEpoch }: Expected = {},
): Outcome | null {
  if (id !== topic.id) {
    const text = 'The topic was deleted and created again, so nothing has changed.'
    return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
  }
  if (
    (retryOffset !== undefined && retryOffset !== Number(topic.configs.get(RETRY_OFFSET) ?? 0)) ||
    (leaderEpoch !== undefined && leaderEpoch !== topic.partitions.get(0)?.leaderEpoch)
  ) {
    return errorOutcome(ErrorCode.OPERATION_NOT_ATTEMPTED, 'The dead jobs have changed meanwhile.')
  }
  const own = topic.configs.get('table.indexes')?.match(/[^,\s]+/g) ?? []
  if (indexes === undefined || indexes.toSorted().join() === own.toSorted().join()) return null
  return errorOutcome(ErrorCode.OPERATION_NOT_ATTEMPTED, 'The table has other indexes.')
}

/** Returns the records that must precede a topic's new settings, or the reason to refuse them. */
export function tableRecords(
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  next: ConfigMap,
): MetadataRecord[] | Outcome {
  const topic = image.topicByName(name)
  const before = (topic && policy.replication(topic.configs).table) ?? null
  const after = policy.replication(next).table ?? null
  if (after === null) return topic === undefined ? [] : unmarkRecords(image, topic.id)
  const invalid = (text: string): Outcome => errorOutcome(ErrorCode.INVALID_CONFIG, text)
  if (TOPIC_ROLES.has(name)) return invalid(`The internal topic ${name} cannot be a table.`)
  if (before !== null) {
    // Its reads hide expired keys without a tombstone, so those would come back (INV-127).
    const readOnly = writeRefusal(image, topic?.id ?? '')
    if (readOnly !== null && (after.ttlMs || Infinity) > (before.ttlMs || Infinity))
      return invalid(`Cannot extend table.ttl.ms of a read-only table. ${readOnly}.`)
    const text = `table.conflicts of ${name} is ${before.conflicts}, and cannot change.`
    return before.conflicts === after.conflicts ? [] : invalid(text)
  }
  const mark = topic === undefined ? [] : [markRecord(topic.id, String(image.version))]
  if (hasLevel(image, TABLE_FEATURE.level)) return mark
  const fault = firstUseFault(image, TABLE_FEATURE, policy.cluster().finalizesFeatures)
  if (fault === null) return [TABLE_FEATURE, ...mark]
  return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Cannot make ${name} a table: ${fault}.`)
}
