// The StreamsGroupTopologyDescriptionUpdate API (key 93): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../schema.ts'

/** A decoded StreamsGroupTopologyDescriptionUpdateRequest. */
export interface StreamsGroupTopologyDescriptionUpdateRequest {
  readonly groupId: string
  readonly memberId: string
  readonly topologyEpoch: number
  readonly topologyDescription: TopologyDescription
}

/** Part of StreamsGroupTopologyDescriptionUpdateRequest. */
export interface TopologyDescription {
  readonly subtopologies: readonly TopologyDescriptionSubtopology[]
  readonly globalStores: readonly TopologyDescriptionGlobalStore[]
}

/** Part of StreamsGroupTopologyDescriptionUpdateRequest. */
export interface TopologyDescriptionSubtopology {
  readonly subtopologyId: string
  readonly nodes: readonly TopologyDescriptionNode[]
}

/** Part of StreamsGroupTopologyDescriptionUpdateRequest. */
export interface TopologyDescriptionNode {
  readonly name: string
  readonly nodeType: number
  readonly sourceTopics: readonly string[]
  readonly sinkTopic: string | null
  readonly stores: readonly string[]
  readonly successors: readonly string[]
}

/** Part of StreamsGroupTopologyDescriptionUpdateRequest. */
export interface TopologyDescriptionGlobalStore {
  readonly source: TopologyDescriptionNode
  readonly processor: TopologyDescriptionNode
}

const topologyDescriptionNodeFields: readonly Field[] = [
  ['name', 'string'],
  ['nodeType', 'int8'],
  ['sourceTopics', '[]string'],
  ['sinkTopic', 'string', { nullFrom: 0, default: null }],
  ['stores', '[]string'],
  ['successors', '[]string'],
]
const topologyDescriptionSubtopologyFields: readonly Field[] = [
  ['subtopologyId', 'string'],
  ['nodes', '[]struct', { fields: topologyDescriptionNodeFields }],
]
const topologyDescriptionGlobalStoreFields: readonly Field[] = [
  ['source', 'struct', { fields: topologyDescriptionNodeFields }],
  ['processor', 'struct', { fields: topologyDescriptionNodeFields }],
]
const topologyDescriptionFields: readonly Field[] = [
  ['subtopologies', '[]struct', { fields: topologyDescriptionSubtopologyFields }],
  ['globalStores', '[]struct', { fields: topologyDescriptionGlobalStoreFields }],
]

/** StreamsGroupTopologyDescriptionUpdateRequest, version 0, flexible from 0. */
export const streamsGroupTopologyDescriptionUpdateRequest: Schema<StreamsGroupTopologyDescriptionUpdateRequest> =
  {
    name: 'StreamsGroupTopologyDescriptionUpdateRequest',
    key: 93,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['groupId', 'string'],
      ['memberId', 'string'],
      ['topologyEpoch', 'int32'],
      ['topologyDescription', 'struct', { fields: topologyDescriptionFields }],
    ],
  }

/** A decoded StreamsGroupTopologyDescriptionUpdateResponse. */
export interface StreamsGroupTopologyDescriptionUpdateResponse {
  readonly throttleTimeMs: number
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** StreamsGroupTopologyDescriptionUpdateResponse, version 0, flexible from 0. */
export const streamsGroupTopologyDescriptionUpdateResponse: Schema<StreamsGroupTopologyDescriptionUpdateResponse> =
  {
    name: 'StreamsGroupTopologyDescriptionUpdateResponse',
    key: 93,
    min: 0,
    max: 0,
    flexibleFrom: 0,
    fields: [
      ['throttleTimeMs', 'int32'],
      ['errorCode', 'int16'],
      ['errorMessage', 'string', { nullFrom: 0, default: null }],
    ],
  }
