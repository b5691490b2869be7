// The produce route and its OpenAPI description. The handler is in edge/produce.
import { BATCH_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import type { ProduceHandler } from '../produce/produce.ts'
import type { Parameter, Route } from '../route.ts'
import { NEW_RECORD, PRODUCE_RESULT, INTAKE_ACCEPTED } from '../schemas.ts'

const UNSIGNED = { type: 'integer', minimum: 0 }

const PARAMETERS: readonly Parameter[] = [
  {
    name: 'partition',
    in: 'query',
    description: 'Partition for records that specify none. By default the key decides, as in Kafka',
    schema: UNSIGNED,
  },
  { name: 'key', in: 'query', description: 'Key for records that specify none' },
  {
    name: 'Stratalog-Key',
    in: 'header',
    description: "Alternative to the 'key' parameter, in UTF-8",
  },
  {
    name: 'envelope',
    in: 'query',
    description: 'Parse each NDJSON line as a full record instead of a value',
    schema: { type: 'boolean' },
  },
  {
    name: 'schema',
    in: 'query',
    description: "Encode JSON values with this schema id, or 'latest'",
  },
  { name: 'message', in: 'query', description: "The values' Protobuf message, if not the first" },
  { name: 'keySchema', in: 'query', description: "Like 'schema', for keys" },
  { name: 'keyMessage', in: 'query', description: "Like 'message', for keys" },
  {
    name: 'Idempotency-Key',
    in: 'header',
    description:
      'Unique request ID. A retry with it appends nothing and returns the original offsets',
  },
  {
    name: 'mode',
    in: 'query',
    description:
      "'intake' stores the records in the bucket and returns a receipt without waiting for a " +
      'broker to append them',
    schema: { enum: ['append', 'intake'] },
  },
  {
    name: 'id',
    in: 'query',
    description: 'A broker refuses a record batch with a 404 unless the topic has this id',
  },
  {
    name: 'after',
    in: 'query',
    description: 'With mode=intake, the receipt of earlier records that these must follow',
  },
  {
    name: 'intake',
    in: 'query',
    description: "'false' fails the request instead of using the intake",
    schema: { type: 'boolean' },
  },
  { name: 'Producer-Id', in: 'header', description: 'ID of a producer that numbers its requests' },
  {
    name: 'Producer-Epoch',
    in: 'header',
    description: 'Epoch of the producer. Increase it to fence older producers with the same ID',
    schema: UNSIGNED,
  },
  {
    name: 'Producer-Seq',
    in: 'header',
    description: 'Sequence number of this request, starting at 0',
    schema: UNSIGNED,
  },
]

/** Returns the produce route. */
export function produceRoutes(produce: ProduceHandler): Route[] {
  return [
    {
      method: 'POST',
      path: '/v1/topics/{topic}/records',
      needs: 'write',
      summary: 'Append records and wait until the write quorum has them',
      parameters: PARAMETERS,
      body: {
        [JSON_TYPE]: { oneOf: [NEW_RECORD, { type: 'array', items: NEW_RECORD }] },
        [LINES_TYPE]: {
          type: 'string',
          description: 'One value per non-blank line, stored unchanged.',
        },
        [BATCH_TYPE]: { type: 'string', description: 'One Kafka record batch, magic 2.' },
        '*/*': {
          type: 'string',
          description: 'One value. Its content type is stored as a record header.',
        },
      },
      responses: {
        200: {
          description: 'The offsets of the records',
          content: { [JSON_TYPE]: PRODUCE_RESULT },
        },
        202: {
          description:
            'The records are stored durably in the bucket, because no broker is available or ' +
            'mode=intake was set. Poll the receipt for their offsets',
          content: { [JSON_TYPE]: INTAKE_ACCEPTED },
        },
        403: { description: 'A producer with the same ID and a newer epoch has fenced this one' },
        409: { description: 'Producer-Seq skips one or more sequence numbers' },
        422: {
          description: 'A record does not fit its schema, or the Idempotency-Key had other records',
        },
        504: { description: 'The outcome is unknown. Retry with the same idempotency headers' },
      },
      handle: (context) => produce.handle(context),
    },
  ]
}
