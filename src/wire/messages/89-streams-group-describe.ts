// The StreamsGroupDescribe API (key 89): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../schema.ts'

/** A decoded StreamsGroupDescribeRequest. */
export interface StreamsGroupDescribeRequest {
  readonly groupIds: readonly string[]
  readonly includeAuthorizedOperations: boolean
  readonly includeTopologyDescription: boolean
}

/** StreamsGroupDescribeRequest, versions 0 to 1, flexible from 0. */
export const streamsGroupDescribeRequest: Schema<StreamsGroupDescribeRequest> = {
  name: 'StreamsGroupDescribeRequest',
  key: 89,
  min: 0,
  max: 1,
  flexibleFrom: 0,
  fields: [
    ['groupIds', '[]string'],
    ['includeAuthorizedOperations', 'bool'],
    ['includeTopologyDescription', 'bool', { from: 1 }],
  ],
}

/** A decoded StreamsGroupDescribeResponse. */
export interface StreamsGroupDescribeResponse {
  readonly throttleTimeMs: number
  readonly groups: readonly DescribedGroup[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface DescribedGroup {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly groupId: string
  readonly groupState: string
  readonly groupEpoch: number
  readonly assignmentEpoch: number
  readonly topology: Topology | null
  readonly members: readonly Member[]
  readonly authorizedOperations: number
  readonly topologyDescription: TopologyDescription | null
  readonly topologyDescriptionStatus: number
  readonly assignorName: string | null
}

/** Part of StreamsGroupDescribeResponse. */
export interface Topology {
  readonly epoch: number
  readonly subtopologies: readonly Subtopology[] | null
}

/** Part of StreamsGroupDescribeResponse. */
export interface Subtopology {
  readonly subtopologyId: string
  readonly sourceTopics: readonly string[]
  readonly repartitionSinkTopics: readonly string[]
  readonly stateChangelogTopics: readonly TopicInfo[]
  readonly repartitionSourceTopics: readonly TopicInfo[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TopicInfo {
  readonly name: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly topicConfigs: readonly KeyValue[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface KeyValue {
  readonly key: string
  readonly value: string
}

/** Part of StreamsGroupDescribeResponse. */
export interface Member {
  readonly memberId: string
  readonly memberEpoch: number
  readonly instanceId: string | null
  readonly rackId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly topologyEpoch: number
  readonly processId: string
  readonly userEndpoint: Endpoint | null
  readonly clientTags: readonly KeyValue[]
  readonly taskOffsets: readonly TaskOffset[]
  readonly taskEndOffsets: readonly TaskOffset[]
  readonly assignment: Assignment
  readonly targetAssignment: Assignment
  readonly isClassic: boolean
}

/** Part of StreamsGroupDescribeResponse. */
export interface Endpoint {
  readonly host: string
  readonly port: number
}

/** Part of StreamsGroupDescribeResponse. */
export interface TaskOffset {
  readonly subtopologyId: string
  readonly partition: number
  readonly offset: number
}

/** Part of StreamsGroupDescribeResponse. */
export interface Assignment {
  readonly activeTasks: readonly TaskIds[]
  readonly standbyTasks: readonly TaskIds[]
  readonly warmupTasks: readonly TaskIds[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TaskIds {
  readonly subtopologyId: string
  readonly partitions: readonly number[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TopologyDescription {
  readonly subtopologies: readonly TopologyDescriptionSubtopology[]
  readonly globalStores: readonly TopologyDescriptionGlobalStore[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TopologyDescriptionSubtopology {
  readonly subtopologyId: string
  readonly nodes: readonly TopologyDescriptionNode[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TopologyDescriptionNode {
  readonly name: string
  readonly nodeType: number
  readonly sourceTopics: readonly string[]
  readonly sinkTopic: string | null
  readonly stores: readonly string[]
  readonly successors: readonly string[]
}

/** Part of StreamsGroupDescribeResponse. */
export interface TopologyDescriptionGlobalStore {
  readonly source: TopologyDescriptionNode
  readonly processor: TopologyDescriptionNode
}

const keyValueFields: readonly Field[] = [
  ['key', 'string'],
  ['value', 'string'],
]
const topicInfoFields: readonly Field[] = [
  ['name', 'string'],
  ['partitions', 'int32'],
  ['replicationFactor', 'int16'],
  ['topicConfigs', '[]struct', { fields: keyValueFields }],
]
const subtopologyFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['sourceTopics', '[]string'],
  ['repartitionSinkTopics', '[]string'],
  ['stateChangelogTopics', '[]struct', { fields: topicInfoFields }],
  ['repartitionSourceTopics', '[]struct', { fields: topicInfoFields }],
]
const topologyFields: readonly Field[] = [
  ['epoch', 'int32'],
  ['subtopologies', '[]struct', { nullFrom: 0, default: null, fields: subtopologyFields }],
]
const endpointFields: readonly Field[] = [
  ['host', 'string'],
  ['port', 'uint16'],
]
const taskOffsetFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['partition', 'int32'],
  ['offset', 'int64'],
]
const taskIdsFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['partitions', '[]int32'],
]
const assignmentFields: readonly Field[] = [
  ['activeTasks', '[]struct', { fields: taskIdsFields }],
  ['standbyTasks', '[]struct', { fields: taskIdsFields }],
  ['warmupTasks', '[]struct', { fields: taskIdsFields }],
]
const memberFields: readonly Field[] = [
  ['memberId', 'string'],
  ['memberEpoch', 'int32'],
  ['instanceId', 'string', { nullFrom: 0, default: null }],
  ['rackId', 'string', { nullFrom: 0, default: null }],
  ['clientId', 'string'],
  ['clientHost', 'string'],
  ['topologyEpoch', 'int32'],
  ['processId', 'string'],
  ['userEndpoint', 'struct', { nullFrom: 0, default: null, fields: endpointFields }],
  ['clientTags', '[]struct', { fields: keyValueFields }],
  ['taskOffsets', '[]struct', { fields: taskOffsetFields }],
  ['taskEndOffsets', '[]struct', { fields: taskOffsetFields }],
  ['assignment', 'struct', { fields: assignmentFields }],
  ['targetAssignment', 'struct', { fields: assignmentFields }],
  ['isClassic', 'bool'],
]
const topologyDescriptionNodeFields: readonly Field[] = [
  ['name', 'string', { from: 1 }],
  ['nodeType', 'int8', { from: 1 }],
  ['sourceTopics', '[]string', { from: 1 }],
  ['sinkTopic', 'string', { from: 1, nullFrom: 1, default: null }],
  ['stores', '[]string', { from: 1 }],
  ['successors', '[]string', { from: 1 }],
]
const topologyDescriptionSubtopologyFields: readonly Field[] = [
  ['subtopologyId', 'string', { from: 1 }],
  ['nodes', '[]struct', { from: 1, fields: topologyDescriptionNodeFields }],
]
const topologyDescriptionGlobalStoreFields: readonly Field[] = [
  ['source', 'struct', { from: 1, fields: topologyDescriptionNodeFields }],
  ['processor', 'struct', { from: 1, fields: topologyDescriptionNodeFields }],
]
const topologyDescriptionFields: readonly Field[] = [
  ['subtopologies', '[]struct', { from: 1, fields: topologyDescriptionSubtopologyFields }],
  ['globalStores', '[]struct', { from: 1, fields: topologyDescriptionGlobalStoreFields }],
]
const describedGroupFields: readonly Field[] = [
  ['errorCode', 'int16'],
  ['errorMessage', 'string', { nullFrom: 0, default: null }],
  ['groupId', 'string'],
  ['groupState', 'string'],
  ['groupEpoch', 'int32'],
  ['assignmentEpoch', 'int32'],
  ['topology', 'struct', { nullFrom: 0, default: null, fields: topologyFields }],
  ['members', '[]struct', { fields: memberFields }],
  ['authorizedOperations', 'int32', { default: -2147483648 }],
  [
    'topologyDescription',
    'struct',
    { from: 1, nullFrom: 1, default: null, fields: topologyDescriptionFields },
  ],
  ['topologyDescriptionStatus', 'int8', { from: 1 }],
  ['assignorName', 'string', { from: 1, nullFrom: 1, default: null }],
]

/** StreamsGroupDescribeResponse, versions 0 to 1, flexible from 0. */
export const streamsGroupDescribeResponse: Schema<StreamsGroupDescribeResponse> = {
  name: 'StreamsGroupDescribeResponse',
  key: 89,
  min: 0,
  max: 1,
  flexibleFrom: 0,
  fields: [
    ['throttleTimeMs', 'int32'],
    ['groups', '[]struct', { fields: describedGroupFields }],
  ],
}
