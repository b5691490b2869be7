// Adapts the queue groups of a snapshot to a restored cluster. Queue groups name topics by id, and
// a topic that is recreated empty has a new one.
import type { KeyValue } from '../../../coordinator/batches.ts'
import { partitionFor } from '../../../coordinator/hash.ts'
import * as shareGroup from '../../../wire/messages/internal/share-group.ts'
import { decodeRecord, decodeVersioned, encodeTagged } from '../../groups/core/records.ts'
import { fromArchived, restoredState } from '../core/state/archive.ts'
import { coordinatorKey, encodeState } from '../core/state/records.ts'

const topicsValue = shareGroup.shareGroupStatePartitionMetadataValue

/** The partitions of the restored cluster. */
export interface RestoredTopics {
  /** Returns a topic's id in the new life, or undefined if the snapshot lacks the topic. */
  idOf(oldId: string): string | undefined
  rangeOf(topicId: string, partition: number): Parameters<typeof restoredState>[1]
}

/** Replaces the ids in a queue group's record of its topics. Returns other records unchanged. */
export function withRestoredIds(stored: KeyValue, topics: RestoredTopics): KeyValue {
  const record = decodeRecord(stored.key, stored.value)
  if (record?.kind !== 'modern' || record.type !== topicsValue.key || !record.value) return stored
  const old = decodeVersioned(topicsValue, record.value)
  const renamed = <Topic extends { readonly topicId: string }>(topic: Topic): Topic => {
    return { ...topic, topicId: topics.idOf(topic.topicId) ?? topic.topicId }
  }
  const value = encodeTagged(0, topicsValue, 0, {
    initializingTopics: old.initializingTopics.map(renamed),
    initializedTopics: old.initializedTopics.map(renamed),
    deletingTopics: old.deletingTopics.map(renamed),
  })
  return { key: stored.key, value }
}

/** Returns the records of `__share_group_state` by partition. The topic has `count` of them. */
export function restoredStates(
  archived: readonly KeyValue[],
  topics: RestoredTopics,
  count: number,
): Map<number, KeyValue[]> {
  const records = archived.flatMap((stored) => {
    const record = fromArchived(stored)
    const topicId = record && topics.idOf(record.key.topicId)
    if (!record?.state || !topicId) return []
    const range = topics.rangeOf(topicId, record.key.partition)
    return { key: { ...record.key, topicId }, state: restoredState(record.state, range) }
  })
  const grouped = Map.groupBy(records, ({ key }) => partitionFor(coordinatorKey(key), count))
  return new Map(Array.from(grouped, ([index, some]) => [index, some.map(encodeState)]))
}
