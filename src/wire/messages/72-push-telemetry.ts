// The PushTelemetry API (key 72): schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Schema } from '../schema.ts'

/** A decoded PushTelemetryRequest. */
export interface PushTelemetryRequest {
  readonly clientInstanceId: string
  readonly subscriptionId: number
  readonly terminating: boolean
  readonly compressionType: number
  readonly metrics: Uint8Array
}

/** PushTelemetryRequest, version 0, flexible from 0. */
export const pushTelemetryRequest: Schema<PushTelemetryRequest> = {
  name: 'PushTelemetryRequest',
  key: 72,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['clientInstanceId', 'uuid'],
    ['subscriptionId', 'int32'],
    ['terminating', 'bool'],
    ['compressionType', 'int8'],
    ['metrics', 'bytes'],
  ],
}

/** A decoded PushTelemetryResponse. */
export interface PushTelemetryResponse {
  readonly throttleTimeMs: number
  readonly errorCode: number
}

/** PushTelemetryResponse, version 0, flexible from 0. */
export const pushTelemetryResponse: Schema<PushTelemetryResponse> = {
  name: 'PushTelemetryResponse',
  key: 72,
  min: 0,
  max: 0,
  flexibleFrom: 0,
  fields: [
    ['throttleTimeMs', 'int32'],
    ['errorCode', 'int16'],
  ],
}
