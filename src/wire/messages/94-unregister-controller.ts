// The UnregisterController API (key 94): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Schema } from '../schema.ts'

/** A decoded UnregisterControllerRequest. */
export interface UnregisterControllerRequest {
  readonly controllerId: number
}

/** UnregisterControllerRequest, version 0, flexible from 0. */
export const unregisterControllerRequest: Schema<UnregisterControllerRequest> = {
  name: 'UnregisterControllerRequest',
  key: 94,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [['controllerId', 'int32']],
}

/** A decoded UnregisterControllerResponse. */
export interface UnregisterControllerResponse {
  readonly throttleTimeMs: number
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** UnregisterControllerResponse, version 0, flexible from 0. */
export const unregisterControllerResponse: Schema<UnregisterControllerResponse> = {
  name: 'UnregisterControllerResponse',
  key: 94,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['throttleTimeMs', 'int32'],
    ['errorCode', 'int16'],
    ['errorMessage', 'string', { nullFrom: 0 }],
  ],
}
