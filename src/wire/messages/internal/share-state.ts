// Kafka's internal share-state records: schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../../schema.ts'

/** A decoded ShareSnapshotKey. */
export interface ShareSnapshotKey {
  readonly groupId: string
  readonly topicId: string
  readonly partition: number
}

/** ShareSnapshotKey, version 0. */
export const shareSnapshotKey: Schema<ShareSnapshotKey> = {
  name: 'ShareSnapshotKey',
  key: 0,
  min: 0,
  max: 0,
  flexibleFrom: null,
  fields: [
    ['groupId', 'string'],
    ['topicId', 'uuid'],
    ['partition', 'int32'],
  ],
}

/** A decoded ShareSnapshotValue. */
export interface ShareSnapshotValue {
  readonly snapshotEpoch: number
  readonly stateEpoch: number
  readonly leaderEpoch: number
  readonly startOffset: number
  readonly deliveryCompleteCount: number
  readonly createTimestamp: number
  readonly writeTimestamp: number
  readonly stateBatches: readonly StateBatch[]
}

/** Part of ShareSnapshotValue. */
export interface StateBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly deliveryState: number
  readonly deliveryCount: number
}

const stateBatchFields: readonly Field[] = [
  ['firstOffset', 'int64'],
  ['lastOffset', 'int64'],
  ['deliveryState', 'int8'],
  ['deliveryCount', 'int16'],
]

/** ShareSnapshotValue, version 0, flexible from 0. */
export const shareSnapshotValue: Schema<ShareSnapshotValue> = {
  name: 'ShareSnapshotValue',
  key: 0,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['snapshotEpoch', 'int32'],
    ['stateEpoch', 'int32'],
    ['leaderEpoch', 'int32'],
    ['startOffset', 'int64'],
    ['deliveryCompleteCount', 'int32', { tag: 0, default: -1 }],
    ['createTimestamp', 'int64'],
    ['writeTimestamp', 'int64'],
    ['stateBatches', '[]struct', { fields: stateBatchFields }],
  ],
}
