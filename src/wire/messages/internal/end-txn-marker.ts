// Kafka's internal end-txn-marker records: schemas and decoded types.
// Generated from Kafka's message definitions by infra/codegen/generate-messages.ts. Do not edit.
// Decoded byte fields are borrowed views of the input buffer.
import type { Schema } from '../../schema.ts'

/** A decoded EndTxnMarker. */
export interface EndTxnMarker {
  readonly coordinatorEpoch: number
}

/** EndTxnMarker, version 0. */
export const endTxnMarker: Schema<EndTxnMarker> = {
  name: 'EndTxnMarker',
  key: null,
  min: 0,
  max: 0,
  flexibleFrom: null,
  fields: [['coordinatorEpoch', 'int32']],
}
