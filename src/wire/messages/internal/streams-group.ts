// Kafka's internal streams-group records: schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../../schema.ts'

/** A decoded StreamsGroupMetadataValue. */
export interface StreamsGroupMetadataValue {
  readonly epoch: number
  readonly metadataHash: number
  readonly validatedTopologyEpoch: number
  readonly lastAssignmentConfigs: readonly LastAssignmentConfig[] | null
  readonly storedDescriptionTopologyEpoch: number
  readonly failedDescriptionTopologyEpoch: number
}

/** Part of StreamsGroupMetadataValue. */
export interface LastAssignmentConfig {
  readonly key: string
  readonly value: string
}

const lastAssignmentConfigFields: readonly Field[] = [
  ['key', 'string'],
  ['value', 'string'],
]

/** StreamsGroupMetadataValue, version 0, flexible from 0. */
export const streamsGroupMetadataValue: Schema<StreamsGroupMetadataValue> = {
  name: 'StreamsGroupMetadataValue',
  key: 17,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['epoch', 'int32'],
    ['metadataHash', 'int64'],
    ['validatedTopologyEpoch', 'int32', { tag: 0, default: -1 }],
    [
      'lastAssignmentConfigs',
      '[]struct',
      { nullFrom: 0, tag: 1, default: null, fields: lastAssignmentConfigFields },
    ],
    ['storedDescriptionTopologyEpoch', 'int32', { tag: 2, default: -1 }],
    ['failedDescriptionTopologyEpoch', 'int32', { tag: 3, default: -1 }],
  ],
}

/** A decoded StreamsGroupMemberMetadataValue. */
export interface StreamsGroupMemberMetadataValue {
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly rebalanceTimeoutMs: number
  readonly topologyEpoch: number
  readonly processId: string
  readonly userEndpoint: Endpoint | null
  readonly clientTags: readonly KeyValue[]
}

/** Part of StreamsGroupMemberMetadataValue. */
export interface Endpoint {
  readonly host: string
  readonly port: number
}

/** Part of StreamsGroupMemberMetadataValue. */
export interface KeyValue {
  readonly key: string
  readonly value: string
}

const endpointFields: readonly Field[] = [
  ['host', 'string'],
  ['port', 'uint16'],
]
const keyValueFields: readonly Field[] = [
  ['key', 'string'],
  ['value', 'string'],
]

/** StreamsGroupMemberMetadataValue, version 0, flexible from 0. */
export const streamsGroupMemberMetadataValue: Schema<StreamsGroupMemberMetadataValue> = {
  name: 'StreamsGroupMemberMetadataValue',
  key: 19,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['instanceId', 'string', { nullFrom: 0 }],
    ['rackId', 'string', { nullFrom: 0 }],
    ['clientId', 'string'],
    ['clientHost', 'string'],
    ['rebalanceTimeoutMs', 'int32', { default: -1 }],
    ['topologyEpoch', 'int32'],
    ['processId', 'string'],
    ['userEndpoint', 'struct', { nullFrom: 0, default: null, fields: endpointFields }],
    ['clientTags', '[]struct', { fields: keyValueFields }],
  ],
}

/** A decoded StreamsGroupTargetAssignmentMetadataValue. */
export interface StreamsGroupTargetAssignmentMetadataValue {
  readonly assignmentEpoch: number
  readonly assignmentTimestamp: number
}

/** StreamsGroupTargetAssignmentMetadataValue, version 0, flexible from 0. */
export const streamsGroupTargetAssignmentMetadataValue: Schema<StreamsGroupTargetAssignmentMetadataValue> =
  {
    name: 'StreamsGroupTargetAssignmentMetadataValue',
    key: 20,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['assignmentEpoch', 'int32'],
      ['assignmentTimestamp', 'int64', { tag: 0 }],
    ],
  }

/** A decoded StreamsGroupTargetAssignmentMemberValue. */
export interface StreamsGroupTargetAssignmentMemberValue {
  readonly activeTasks: readonly StreamsGroupTargetAssignmentMemberValueTaskIds[]
  readonly standbyTasks: readonly StreamsGroupTargetAssignmentMemberValueTaskIds[]
  readonly warmupTasks: readonly StreamsGroupTargetAssignmentMemberValueTaskIds[]
}

/** Part of StreamsGroupTargetAssignmentMemberValue. */
export interface StreamsGroupTargetAssignmentMemberValueTaskIds {
  readonly subtopologyId: string
  readonly partitions: readonly number[]
}

const streamsGroupTargetAssignmentMemberValueTaskIdsFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['partitions', '[]int32'],
]

/** StreamsGroupTargetAssignmentMemberValue, version 0, flexible from 0. */
export const streamsGroupTargetAssignmentMemberValue: Schema<StreamsGroupTargetAssignmentMemberValue> =
  {
    name: 'StreamsGroupTargetAssignmentMemberValue',
    key: 21,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['activeTasks', '[]struct', { fields: streamsGroupTargetAssignmentMemberValueTaskIdsFields }],
      [
        'standbyTasks',
        '[]struct',
        { fields: streamsGroupTargetAssignmentMemberValueTaskIdsFields },
      ],
      ['warmupTasks', '[]struct', { fields: streamsGroupTargetAssignmentMemberValueTaskIdsFields }],
    ],
  }

/** A decoded StreamsGroupCurrentMemberAssignmentValue. */
export interface StreamsGroupCurrentMemberAssignmentValue {
  readonly memberEpoch: number
  readonly previousMemberEpoch: number
  readonly state: number
  readonly activeTasks: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
  readonly standbyTasks: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
  readonly warmupTasks: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
  readonly activeTasksPendingRevocation: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
  readonly standbyTasksPendingRevocation: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
  readonly warmupTasksPendingRevocation: readonly StreamsGroupCurrentMemberAssignmentValueTaskIds[]
}

/** Part of StreamsGroupCurrentMemberAssignmentValue. */
export interface StreamsGroupCurrentMemberAssignmentValueTaskIds {
  readonly subtopologyId: string
  readonly partitions: readonly number[]
  readonly assignmentEpochs: readonly number[] | null
}

const streamsGroupCurrentMemberAssignmentValueTaskIdsFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['partitions', '[]int32'],
  ['assignmentEpochs', '[]int32', { nullFrom: 0, tag: 0, default: null }],
]

/** StreamsGroupCurrentMemberAssignmentValue, version 0, flexible from 0. */
export const streamsGroupCurrentMemberAssignmentValue: Schema<StreamsGroupCurrentMemberAssignmentValue> =
  {
    name: 'StreamsGroupCurrentMemberAssignmentValue',
    key: 22,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['memberEpoch', 'int32'],
      ['previousMemberEpoch', 'int32'],
      ['state', 'int8'],
      [
        'activeTasks',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
      [
        'standbyTasks',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
      [
        'warmupTasks',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
      [
        'activeTasksPendingRevocation',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
      [
        'standbyTasksPendingRevocation',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
      [
        'warmupTasksPendingRevocation',
        '[]struct',
        { fields: streamsGroupCurrentMemberAssignmentValueTaskIdsFields },
      ],
    ],
  }

/** A decoded StreamsGroupTopologyValue. */
export interface StreamsGroupTopologyValue {
  readonly epoch: number
  readonly subtopologies: readonly Subtopology[]
}

/** Part of StreamsGroupTopologyValue. */
export interface Subtopology {
  readonly subtopologyId: string
  readonly sourceTopics: readonly string[]
  readonly sourceTopicRegex: readonly string[]
  readonly stateChangelogTopics: readonly TopicInfo[]
  readonly repartitionSinkTopics: readonly string[]
  readonly repartitionSourceTopics: readonly TopicInfo[]
  readonly copartitionGroups: readonly CopartitionGroup[]
}

/** Part of StreamsGroupTopologyValue. */
export interface TopicInfo {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly topicConfigs: readonly TopicConfig[]
}

/** Part of StreamsGroupTopologyValue. */
export interface TopicConfig {
  readonly key: string
  readonly value: string
}

/** Part of StreamsGroupTopologyValue. */
export interface CopartitionGroup {
  readonly sourceTopics: readonly number[]
  readonly sourceTopicRegex: readonly number[]
  readonly repartitionSourceTopics: readonly number[]
}

const topicConfigFields: readonly Field[] = [
  ['key', 'string'],
  ['value', 'string'],
]
const topicInfoFields: readonly Field[] = [
  ['name', 'string'],
  ['partitions', 'int32'],
  ['replicationFactor', 'int16'],
  ['topicConfigs', '[]struct', { fields: topicConfigFields }],
]
const copartitionGroupFields: readonly Field[] = [
  ['sourceTopics', '[]int16'],
  ['sourceTopicRegex', '[]int16'],
  ['repartitionSourceTopics', '[]int16'],
]
const subtopologyFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['sourceTopics', '[]string'],
  ['sourceTopicRegex', '[]string'],
  ['stateChangelogTopics', '[]struct', { fields: topicInfoFields }],
  ['repartitionSinkTopics', '[]string'],
  ['repartitionSourceTopics', '[]struct', { fields: topicInfoFields }],
  ['copartitionGroups', '[]struct', { fields: copartitionGroupFields }],
]

/** StreamsGroupTopologyValue, version 0, flexible from 0. */
export const streamsGroupTopologyValue: Schema<StreamsGroupTopologyValue> = {
  name: 'StreamsGroupTopologyValue',
  key: 23,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['epoch', 'int32'],
    ['subtopologies', '[]struct', { fields: subtopologyFields }],
  ],
}
