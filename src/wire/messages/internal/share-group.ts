// Kafka's internal share-group records: schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../../schema.ts'

/** A decoded ShareGroupMetadataValue. */
export interface ShareGroupMetadataValue {
  readonly epoch: number
  readonly metadataHash: number
}

/** ShareGroupMetadataValue, version 0, flexible from 0. */
export const shareGroupMetadataValue: Schema<ShareGroupMetadataValue> = {
  name: 'ShareGroupMetadataValue',
  key: 11,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['epoch', 'int32'],
    ['metadataHash', 'int64'],
  ],
}

/** A decoded ShareGroupMemberMetadataValue. */
export interface ShareGroupMemberMetadataValue {
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly subscribedTopicNames: readonly string[]
}

/** ShareGroupMemberMetadataValue, version 0, flexible from 0. */
export const shareGroupMemberMetadataValue: Schema<ShareGroupMemberMetadataValue> = {
  name: 'ShareGroupMemberMetadataValue',
  key: 10,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['rackId', 'string', { nullFrom: 0 }],
    ['clientId', 'string'],
    ['clientHost', 'string'],
    ['subscribedTopicNames', '[]string'],
  ],
}

/** A decoded ShareGroupTargetAssignmentMetadataValue. */
export interface ShareGroupTargetAssignmentMetadataValue {
  readonly assignmentEpoch: number
  readonly assignmentTimestamp: number
}

/** ShareGroupTargetAssignmentMetadataValue, version 0, flexible from 0. */
export const shareGroupTargetAssignmentMetadataValue: Schema<ShareGroupTargetAssignmentMetadataValue> =
  {
    name: 'ShareGroupTargetAssignmentMetadataValue',
    key: 12,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['assignmentEpoch', 'int32'],
      ['assignmentTimestamp', 'int64', { tag: 0 }],
    ],
  }

/** A decoded ShareGroupTargetAssignmentMemberValue. */
export interface ShareGroupTargetAssignmentMemberValue {
  readonly topicPartitions: readonly TopicPartition[]
}

/** Part of ShareGroupTargetAssignmentMemberValue. */
export interface TopicPartition {
  readonly topicId: string
  readonly partitions: readonly number[]
}

const topicPartitionFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partitions', '[]int32'],
]

/** ShareGroupTargetAssignmentMemberValue, version 0, flexible from 0. */
export const shareGroupTargetAssignmentMemberValue: Schema<ShareGroupTargetAssignmentMemberValue> =
  {
    name: 'ShareGroupTargetAssignmentMemberValue',
    key: 13,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [['topicPartitions', '[]struct', { fields: topicPartitionFields }]],
  }

/** A decoded ShareGroupCurrentMemberAssignmentValue. */
export interface ShareGroupCurrentMemberAssignmentValue {
  readonly memberEpoch: number
  readonly previousMemberEpoch: number
  readonly state: number
  readonly assignedPartitions: readonly TopicPartitions[]
}

/** Part of ShareGroupCurrentMemberAssignmentValue. */
export interface TopicPartitions {
  readonly topicId: string
  readonly partitions: readonly number[]
}

const topicPartitionsFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partitions', '[]int32'],
]

/** ShareGroupCurrentMemberAssignmentValue, version 0, flexible from 0. */
export const shareGroupCurrentMemberAssignmentValue: Schema<ShareGroupCurrentMemberAssignmentValue> =
  {
    name: 'ShareGroupCurrentMemberAssignmentValue',
    key: 14,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['memberEpoch', 'int32'],
      ['previousMemberEpoch', 'int32'],
      ['state', 'int8'],
      ['assignedPartitions', '[]struct', { fields: topicPartitionsFields }],
    ],
  }

/** A decoded ShareGroupStatePartitionMetadataValue. */
export interface ShareGroupStatePartitionMetadataValue {
  readonly initializingTopics: readonly TopicPartitionsInfo[]
  readonly initializedTopics: readonly TopicPartitionsInfo[]
  readonly deletingTopics: readonly TopicInfo[]
}

/** Part of ShareGroupStatePartitionMetadataValue. */
export interface TopicPartitionsInfo {
  readonly topicId: string
  readonly topicName: string
  readonly partitions: readonly number[]
}

/** Part of ShareGroupStatePartitionMetadataValue. */
export interface TopicInfo {
  readonly topicId: string
  readonly topicName: string
}

const topicPartitionsInfoFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['topicName', 'string'],
  ['partitions', '[]int32'],
]
const topicInfoFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['topicName', 'string'],
]

/** ShareGroupStatePartitionMetadataValue, version 0, flexible from 0. */
export const shareGroupStatePartitionMetadataValue: Schema<ShareGroupStatePartitionMetadataValue> =
  {
    name: 'ShareGroupStatePartitionMetadataValue',
    key: 15,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['initializingTopics', '[]struct', { fields: topicPartitionsInfoFields }],
      ['initializedTopics', '[]struct', { fields: topicPartitionsInfoFields }],
      ['deletingTopics', '[]struct', { fields: topicInfoFields }],
    ],
  }
