// The DeleteGroups API (key 42): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Field, Schema } from '../schema.ts'

/** A decoded DeleteGroupsRequest. */
export interface DeleteGroupsRequest {
  readonly groupsNames: readonly string[]
}

/** DeleteGroupsRequest, versions 0 to 3, flexible from 2. */
export const deleteGroupsRequest: Schema<DeleteGroupsRequest> = {
  name: 'DeleteGroupsRequest',
  key: 42,
  min: 0,
  max: 3,
  flexibleFrom: 2,
  fields: [['groupsNames', '[]string']],
}

/** A decoded DeleteGroupsResponse. */
export interface DeleteGroupsResponse {
  readonly throttleTimeMs: number
  readonly results: readonly DeletableGroupResult[]
}

/** Part of DeleteGroupsResponse. */
export interface DeletableGroupResult {
  readonly groupId: string
  readonly errorCode: number
  readonly errorMessage: string | null
}

const deletableGroupResultFields: readonly Field[] = [
  ['groupId', 'string'],
  ['errorCode', 'int16'],
  ['errorMessage', 'string', { from: 3, nullFrom: 3, default: null }],
]

/** DeleteGroupsResponse, versions 0 to 3, flexible from 2. */
export const deleteGroupsResponse: Schema<DeleteGroupsResponse> = {
  name: 'DeleteGroupsResponse',
  key: 42,
  min: 0,
  max: 3,
  flexibleFrom: 2,
  fields: [
    ['throttleTimeMs', 'int32'],
    ['results', '[]struct', { fields: deletableGroupResultFields }],
  ],
}
