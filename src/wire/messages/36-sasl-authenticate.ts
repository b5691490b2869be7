// The SaslAuthenticate API (key 36): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Schema } from '../schema.ts'

/** A decoded SaslAuthenticateRequest. */
export interface SaslAuthenticateRequest {
  readonly authBytes: Uint8Array
}

/** SaslAuthenticateRequest, versions 0 to 2, flexible from 2. */
export const saslAuthenticateRequest: Schema<SaslAuthenticateRequest> = {
  name: 'SaslAuthenticateRequest',
  key: 36,
  min: 0,
  max: 2,
  flexibleFrom: 2,
  fields: [['authBytes', 'bytes']],
}

/** A decoded SaslAuthenticateResponse. */
export interface SaslAuthenticateResponse {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly authBytes: Uint8Array
  readonly sessionLifetimeMs: number
}

/** SaslAuthenticateResponse, versions 0 to 2, flexible from 2. */
export const saslAuthenticateResponse: Schema<SaslAuthenticateResponse> = {
  name: 'SaslAuthenticateResponse',
  key: 36,
  min: 0,
  max: 2,
  flexibleFrom: 2,
  fields: [
    ['errorCode', 'int16'],
    ['errorMessage', 'string', { nullFrom: 0 }],
    ['authBytes', 'bytes'],
    ['sessionLifetimeMs', 'int64', { from: 1 }],
  ],
}
