// Kafka's internal consumer-group records: schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../../schema.ts'

/** A decoded ConsumerGroupMetadataValue. */
export interface ConsumerGroupMetadataValue {
  readonly epoch: number
  readonly metadataHash: number
}

/** ConsumerGroupMetadataValue, version 0, flexible from 0. */
export const consumerGroupMetadataValue: Schema<ConsumerGroupMetadataValue> = {
  name: 'ConsumerGroupMetadataValue',
  key: 3,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['epoch', 'int32'],
    ['metadataHash', 'int64', { tag: 0 }],
  ],
}

/** A decoded ConsumerGroupMemberMetadataValue. */
export interface ConsumerGroupMemberMetadataValue {
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly subscribedTopicNames: readonly string[]
  readonly subscribedTopicRegex: string | null
  readonly rebalanceTimeoutMs: number
  readonly serverAssignor: string | null
  readonly classicMemberMetadata: ClassicMemberMetadata | null
}

/** Part of ConsumerGroupMemberMetadataValue. */
export interface ClassicMemberMetadata {
  readonly sessionTimeoutMs: number
  readonly supportedProtocols: readonly ClassicProtocol[]
}

/** Part of ConsumerGroupMemberMetadataValue. */
export interface ClassicProtocol {
  readonly name: string
  readonly metadata: Uint8Array
}

const classicProtocolFields: readonly Field[] = [
  ['name', 'string'],
  ['metadata', 'bytes'],
]
const classicMemberMetadataFields: readonly Field[] = [
  ['sessionTimeoutMs', 'int32'],
  ['supportedProtocols', '[]struct', { fields: classicProtocolFields }],
]

/** ConsumerGroupMemberMetadataValue, version 0, flexible from 0. */
export const consumerGroupMemberMetadataValue: Schema<ConsumerGroupMemberMetadataValue> = {
  name: 'ConsumerGroupMemberMetadataValue',
  key: 5,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['instanceId', 'string', { nullFrom: 0 }],
    ['rackId', 'string', { nullFrom: 0 }],
    ['clientId', 'string'],
    ['clientHost', 'string'],
    ['subscribedTopicNames', '[]string'],
    ['subscribedTopicRegex', 'string', { nullFrom: 0 }],
    ['rebalanceTimeoutMs', 'int32', { default: -1 }],
    ['serverAssignor', 'string', { nullFrom: 0 }],
    [
      'classicMemberMetadata',
      'struct',
      { nullFrom: 0, tag: 0, default: null, fields: classicMemberMetadataFields },
    ],
  ],
}

/** A decoded ConsumerGroupTargetAssignmentMetadataValue. */
export interface ConsumerGroupTargetAssignmentMetadataValue {
  readonly assignmentEpoch: number
  readonly assignmentTimestamp: number
}

/** ConsumerGroupTargetAssignmentMetadataValue, version 0, flexible from 0. */
export const consumerGroupTargetAssignmentMetadataValue: Schema<ConsumerGroupTargetAssignmentMetadataValue> =
  {
    name: 'ConsumerGroupTargetAssignmentMetadataValue',
    key: 6,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['assignmentEpoch', 'int32'],
      ['assignmentTimestamp', 'int64', { tag: 0 }],
    ],
  }

/** A decoded ConsumerGroupTargetAssignmentMemberValue. */
export interface ConsumerGroupTargetAssignmentMemberValue {
  readonly topicPartitions: readonly TopicPartition[]
}

/** Part of ConsumerGroupTargetAssignmentMemberValue. */
export interface TopicPartition {
  readonly topicId: string
  readonly partitions: readonly number[]
}

const topicPartitionFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partitions', '[]int32'],
]

/** ConsumerGroupTargetAssignmentMemberValue, version 0, flexible from 0. */
export const consumerGroupTargetAssignmentMemberValue: Schema<ConsumerGroupTargetAssignmentMemberValue> =
  {
    name: 'ConsumerGroupTargetAssignmentMemberValue',
    key: 7,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [['topicPartitions', '[]struct', { fields: topicPartitionFields }]],
  }

/** A decoded ConsumerGroupCurrentMemberAssignmentValue. */
export interface ConsumerGroupCurrentMemberAssignmentValue {
  readonly memberEpoch: number
  readonly previousMemberEpoch: number
  readonly state: number
  readonly assignedPartitions: readonly TopicPartitions[]
  readonly partitionsPendingRevocation: readonly TopicPartitions[]
}

/** Part of ConsumerGroupCurrentMemberAssignmentValue. */
export interface TopicPartitions {
  readonly topicId: string
  readonly partitions: readonly number[]
  readonly assignmentEpochs: readonly number[] | null
}

const topicPartitionsFields: readonly Field[] = [
  ['topicId', 'uuid'],
  ['partitions', '[]int32'],
  ['assignmentEpochs', '[]int32', { nullFrom: 0, tag: 0, default: null }],
]

/** ConsumerGroupCurrentMemberAssignmentValue, version 0, flexible from 0. */
export const consumerGroupCurrentMemberAssignmentValue: Schema<ConsumerGroupCurrentMemberAssignmentValue> =
  {
    name: 'ConsumerGroupCurrentMemberAssignmentValue',
    key: 8,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['memberEpoch', 'int32'],
      ['previousMemberEpoch', 'int32'],
      ['state', 'int8'],
      ['assignedPartitions', '[]struct', { fields: topicPartitionsFields }],
      ['partitionsPendingRevocation', '[]struct', { fields: topicPartitionsFields }],
    ],
  }

/** A decoded ConsumerGroupRegularExpressionValue. */
export interface ConsumerGroupRegularExpressionValue {
  readonly topics: readonly string[]
  readonly version: number
  readonly timestamp: number
}

/** ConsumerGroupRegularExpressionValue, version 0, flexible from 0. */
export const consumerGroupRegularExpressionValue: Schema<ConsumerGroupRegularExpressionValue> = {
  name: 'ConsumerGroupRegularExpressionValue',
  key: 16,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['topics', '[]string'],
    ['version', 'int64'],
    ['timestamp', 'int64'],
  ],
}
