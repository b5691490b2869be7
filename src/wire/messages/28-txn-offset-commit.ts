// The TxnOffsetCommit API (key 28): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../schema.ts'

/** A decoded TxnOffsetCommitRequest. */
export interface TxnOffsetCommitRequest {
  readonly transactionalId: string
  readonly groupId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly generationIdOrMemberEpoch: number
  readonly memberId: string
  readonly groupInstanceId: string | null
  readonly topics: readonly TxnOffsetCommitRequestTopic[]
}

/** Part of TxnOffsetCommitRequest. */
export interface TxnOffsetCommitRequestTopic {
  readonly name: string
  readonly topicId: string
  readonly partitions: readonly TxnOffsetCommitRequestPartition[]
}

/** Part of TxnOffsetCommitRequest. */
export interface TxnOffsetCommitRequestPartition {
  readonly partitionIndex: number
  readonly committedOffset: number
  readonly committedLeaderEpoch: number
  readonly committedMetadata: string | null
}

const txnOffsetCommitRequestPartitionFields: readonly Field[] = [
  ['partitionIndex', 'int32'],
  ['committedOffset', 'int64'],
  ['committedLeaderEpoch', 'int32', { from: 2, default: -1 }],
  ['committedMetadata', 'string', { nullFrom: 0 }],
]
const txnOffsetCommitRequestTopicFields: readonly Field[] = [
  ['name', 'string', { to: 5 }],
  ['topicId', 'uuid', { from: 6 }],
  ['partitions', '[]struct', { fields: txnOffsetCommitRequestPartitionFields }],
]

/** TxnOffsetCommitRequest, versions 0 to 6, flexible from 3. */
export const txnOffsetCommitRequest: Schema<TxnOffsetCommitRequest> = {
  name: 'TxnOffsetCommitRequest',
  key: 28,
  min: 0,
  max: 6,
  flexibleFrom: 3,
  fields: [
    ['transactionalId', 'string'],
    ['groupId', 'string'],
    ['producerId', 'int64'],
    ['producerEpoch', 'int16'],
    ['generationIdOrMemberEpoch', 'int32', { from: 3, default: -1 }],
    ['memberId', 'string', { from: 3 }],
    ['groupInstanceId', 'string', { from: 3, nullFrom: 3, default: null }],
    ['topics', '[]struct', { fields: txnOffsetCommitRequestTopicFields }],
  ],
}

/** A decoded TxnOffsetCommitResponse. */
export interface TxnOffsetCommitResponse {
  readonly throttleTimeMs: number
  readonly topics: readonly TxnOffsetCommitResponseTopic[]
}

/** Part of TxnOffsetCommitResponse. */
export interface TxnOffsetCommitResponseTopic {
  readonly name: string
  readonly topicId: string
  readonly partitions: readonly TxnOffsetCommitResponsePartition[]
}

/** Part of TxnOffsetCommitResponse. */
export interface TxnOffsetCommitResponsePartition {
  readonly partitionIndex: number
  readonly errorCode: number
}

const txnOffsetCommitResponsePartitionFields: readonly Field[] = [
  ['partitionIndex', 'int32'],
  ['errorCode', 'int16'],
]
const txnOffsetCommitResponseTopicFields: readonly Field[] = [
  ['name', 'string', { to: 5 }],
  ['topicId', 'uuid', { from: 6 }],
  ['partitions', '[]struct', { fields: txnOffsetCommitResponsePartitionFields }],
]

/** TxnOffsetCommitResponse, versions 0 to 6, flexible from 3. */
export const txnOffsetCommitResponse: Schema<TxnOffsetCommitResponse> = {
  name: 'TxnOffsetCommitResponse',
  key: 28,
  min: 0,
  max: 6,
  flexibleFrom: 3,
  fields: [
    ['throttleTimeMs', 'int32'],
    ['topics', '[]struct', { fields: txnOffsetCommitResponseTopicFields }],
  ],
}
