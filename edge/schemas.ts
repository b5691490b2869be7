// JSON Schemas of request and response bodies, used only for the OpenAPI document. Bodies are
// validated by dedicated parsers, which report error positions and avoid copies.
import { SIGNED_URL_S_MAX, TOKEN_S_MAX } from './auth/permissions.ts'
import type { Schema } from './route.ts'

/** Describes an integer that is not negative. */
export const unsigned = (description: string): Schema => ({
  type: 'integer',
  minimum: 0,
  description,
})

/** Describes an object. */
export const object = (
  properties: Readonly<Record<string, Schema>>,
  required: string[],
): Schema => ({
  type: 'object',
  properties,
  required,
})

const base64Bytes: Schema = object(
  { base64: { type: 'string', contentEncoding: 'base64', description: 'Binary data.' } },
  ['base64'],
)

const inputBytes: Schema = {
  description:
    'A string is stored as UTF-8, {"base64": "…"} as the decoded bytes, and null as null. Any ' +
    'other JSON value is stored as written.',
}

const outputBytes: Schema = {
  oneOf: [{ type: 'string' }, { type: 'null' }, base64Bytes],
  description: 'A string if the bytes are valid UTF-8, otherwise {"base64": "…"}.',
}

/** A record in a produce request. */
export const NEW_RECORD: Schema = {
  type: 'object',
  additionalProperties: false,
  properties: {
    key: inputBytes,
    value: inputBytes,
    headers: {
      description: 'An object, or an array of [name, value] pairs if names repeat.',
      oneOf: [{ type: 'object' }, { type: 'array', items: { type: 'array' } }],
    },
    partition: { type: ['integer', 'null'], minimum: 0 },
    timestamp: {
      description: 'Unix time in ms, or a date like 2026-01-01T00:00:00Z. Defaults to now.',
      type: ['integer', 'string'],
    },
  },
}

/** A record in a read response. */
/** A record that was read. */
export const RECORD: Schema = object(
  {
    offset: unsigned('Offset of the record in its partition.'),
    timestamp: { type: 'integer', description: 'Unix time in ms, or -1 if the record has none.' },
    key: outputBytes,
    value: outputBytes,
    headers: { type: 'array', items: { type: 'array', prefixItems: [outputBytes, outputBytes] } },
  },
  ['offset', 'timestamp', 'key', 'value', 'headers'],
)

/** The offset range of a partition. */
export const BOUNDS: Schema = object(
  {
    start: unsigned('First readable offset.'),
    end: unsigned('Offset after the last readable record.'),
    localStart: unsigned(
      'First offset on the broker. Present if earlier records are only in the archive.',
    ),
    isArchiveEnd: {
      type: 'boolean',
      description:
        'True if no broker is available and `end` is the end of the archive. Newer records may ' +
        'exist.',
    },
  },
  ['start', 'end'],
)

/** The response to a read. */
export const RECORDS: Schema = object(
  {
    records: { type: 'array', items: RECORD },
    nextOffset: unsigned('Offset to request next.'),
    start: unsigned('First readable offset. For an immutable range, the requested `offset`.'),
    end: unsigned(
      'Offset after the last readable record. For an immutable range, the requested `to`.',
    ),
    isArchiveEnd: { type: 'boolean', description: 'Newer records may exist.' },
  },
  ['records', 'nextOffset', 'start', 'end'],
)

const RANGE: Schema = object(
  {
    partition: unsigned('Partition that holds the records.'),
    baseOffset: unsigned('Offset of the first record.'),
    endOffset: unsigned('Offset after the last record.'),
    duplicate: { type: 'boolean', description: 'True if an earlier request appended them.' },
  },
  ['partition', 'baseOffset', 'endOffset', 'duplicate'],
)

/** The response to a produce request. */
export const PRODUCE_RESULT: Schema = {
  oneOf: [
    RANGE,
    object({ partitions: { type: 'array', items: RANGE }, count: unsigned('Total records.') }, [
      'partitions',
      'count',
    ]),
  ],
}

const settings: Schema = {
  type: 'object',
  additionalProperties: { type: 'string' },
  description: "Settings that differ from the defaults, by Kafka's names.",
}

/** A topic. */
export const TOPIC: Schema = object(
  {
    id: { type: 'string' },
    name: { type: 'string' },
    partitions: unsigned('Number of partitions.'),
    replicas: unsigned('Replication factor. A single broker omits it.'),
    settings,
    hidesSettings: { type: 'boolean', description: 'You lack the right to see the settings.' },
    isLinked: { type: 'boolean', description: 'Another cluster may have written records.' },
    originalId: { type: 'string', description: 'Its first id, if a link has copied it.' },
    retryId: { type: 'string', description: 'The id that its idempotency keys belong to.' },
    formerIds: { type: 'array', items: { type: 'string' }, description: 'Ids before restores.' },
    readOnly: { type: 'string', description: 'Why a link keeps clients from writing.' },
    rewinds: {
      type: 'array',
      description: 'The records that a link has taken back.',
      items: object(
        {
          partition: unsigned('Partition number.'),
          epoch: unsigned('The first leader epoch without them.'),
          end: unsigned('Their first offset.'),
        },
        ['partition', 'epoch', 'end'],
      ),
    },
    placement: {
      type: 'array',
      description: "Each partition's brokers. Omitted by a single broker and in lists of topics.",
      items: object(
        {
          partition: unsigned('Partition number.'),
          leader: { type: ['integer', 'null'], description: 'Null while no broker leads.' },
          replicas: { type: 'array', items: unsigned('An assigned broker.') },
          isr: {
            type: 'array',
            items: unsigned('A running replica that counts towards the quorum.'),
          },
        },
        ['partition', 'leader', 'replicas', 'isr'],
      ),
    },
  },
  ['id', 'name', 'partitions', 'settings'],
)

/** A request to create a topic. */
export const NEW_TOPIC: Schema = {
  type: 'object',
  additionalProperties: false,
  properties: {
    partitions: { type: 'integer', minimum: 1 },
    replicas: { type: 'integer', minimum: 1 },
    settings,
  },
}

const groupOffset = {
  topic: { type: 'string' },
  partition: unsigned('Partition number.'),
  offset: unsigned('Next offset that the group will read.'),
  metadata: { type: 'string', description: 'Free text stored with the commit.' },
}

/** An offset to commit for a consumer group. */
export const GROUP_OFFSET: Schema = object(groupOffset, ['topic', 'partition', 'offset'])

/** Records and offsets to commit together. */
export const TRANSACTION: Schema = object(
  {
    records: {
      type: 'object',
      additionalProperties: { type: 'array', items: NEW_RECORD },
      description: 'Lists of records by topic.',
    },
    group: { type: 'string', description: 'The group of the offsets.' },
    offsets: {
      type: 'array',
      items: object(
        {
          ...groupOffset,
          expected: {
            type: ['integer', 'null'],
            description: "Abort unless this is the group's current offset. Null stands for none.",
          },
        },
        ['topic', 'partition', 'offset'],
      ),
    },
  },
  [],
)

/** The response to a committed transaction. */
export const TRANSACTION_RESULT: Schema = object(
  {
    outcome: { const: 'committed', description: "A problem has 'aborted' or 'unknown'." },
    duplicate: { type: 'boolean', description: 'True if an earlier attempt had committed.' },
    partitions: {
      type: 'array',
      items: object(
        {
          topic: { type: 'string' },
          partition: unsigned('Partition number.'),
          baseOffset: unsigned('Offset of the first record.'),
          endOffset: unsigned('Offset after the last record.'),
        },
        ['topic', 'partition', 'baseOffset', 'endOffset'],
      ),
    },
  },
  ['outcome', 'duplicate', 'partitions'],
)

/** A committed offset with the end offset of its partition. */
export const GROUP_POSITION: Schema = object(
  {
    ...groupOffset,
    end: {
      type: ['integer', 'null'],
      description: 'End offset of the partition, or null if unknown.',
    },
  },
  ['topic', 'partition', 'offset', 'metadata', 'end'],
)

const ttlSeconds = (maximum: number): Schema => ({ type: 'integer', minimum: 1, maximum })

/** A request to issue a token. */
export const NEW_TOKEN: Schema = object(
  {
    grants: { type: 'array', items: { type: 'string' }, description: 'For example, read:orders.' },
    ttlSeconds: ttlSeconds(TOKEN_S_MAX),
  },
  ['grants', 'ttlSeconds'],
)

/** An issued token. */
export const TOKEN: Schema = object({ token: { type: 'string' } }, ['token'])

/** A request to sign a URL. */
export const NEW_LINK: Schema = object(
  {
    path: {
      type: 'string',
      description: 'Path and query of a GET request under /v1/topics/ or /v1/archive/.',
    },
    ttlSeconds: ttlSeconds(SIGNED_URL_S_MAX),
  },
  ['path', 'ttlSeconds'],
)

/** A signed URL. */
export const LINK: Schema = object({ url: { type: 'string', format: 'uri' } }, ['url'])

/** An RFC 9457 problem. */
export const PROBLEM: Schema = object(
  {
    type: { type: 'string', description: 'Stable identifier: urn:stratalog:problem:…' },
    title: { type: 'string' },
    status: { type: 'integer' },
    detail: { type: 'string', description: 'The cause and the remedy.' },
    kafkaError: { type: 'string', description: 'Name of the Kafka error, if there is one.' },
  },
  ['type', 'title', 'status', 'detail'],
)

/** The 202 response for records stored in the intake. */
export const INTAKE_ACCEPTED: Schema = object(
  {
    receipt: { type: 'string', description: 'ID to pass to GET /v1/receipts/{receipt}.' },
    state: { const: 'pending' },
  },
  ['receipt', 'state'],
)

/** The state of records stored in the intake. */
export const RECEIPT: Schema = object(
  {
    state: { enum: ['pending', 'committed', 'rejected'] },
    partitions: { type: 'array', items: RANGE, description: 'Offset ranges, once committed.' },
    why: { type: 'string', description: 'Reason for the rejection, which is permanent.' },
    kafkaError: { type: 'string' },
  },
  ['state'],
)

const time: Schema = {
  type: ['integer', 'string'],
  description: 'Unix time in ms, or an ISO 8601 date.',
}

/** A request for a read plan. */
export const PLAN_REQUEST: Schema = {
  type: 'object',
  required: ['topic', 'partition'],
  additionalProperties: false,
  properties: {
    topic: { type: 'string' },
    partition: unsigned('Partition number.'),
    from: time,
    to: time,
    fromOffset: unsigned('First offset. Beside it, `from` only selects blocks.'),
    toOffset: unsigned('End offset, exclusive. Beside it, `to` only selects blocks.'),
    isolation: { enum: ['read_committed', 'read_uncommitted'], default: 'read_committed' },
    ttlSeconds: unsigned('Lifetime of the URLs. Defaults to one hour. The maximum is seven days.'),
  },
}

/** A read plan. */
export const PLAN: Schema = object(
  {
    topic: { type: 'string' },
    partition: unsigned('Partition number.'),
    fromOffset: unsigned('First offset of the range.'),
    toOffset: unsigned('End offset of the archived part of the range, exclusive.'),
    isCut: {
      type: 'boolean',
      description: 'True if brokers may hold requested records that are not archived yet.',
    },
    mayLackLate: {
      type: 'boolean',
      description: 'True if unindexed segments may hide late records. Omit `to` to get them.',
    },
    expiresAt: unsigned(
      "Unix time in ms at which the first URL expires. Earlier than requested if the store's " +
        'credentials expire first. Request a new plan after this time.',
    ),
    parts: {
      type: 'array',
      items: object(
        {
          url: { type: 'string', description: 'Signed URL. GET it with a Range header.' },
          range: { type: 'string', description: 'Value for the Range header.' },
          bytes: unsigned('Length of the byte range.'),
          fromOffset: unsigned('First offset to use. The batches may contain earlier records.'),
          toOffset: unsigned('End of the offsets to use, exclusive.'),
          batchesFrom: unsigned(
            'Position in the returned bytes where the first whole batch starts.',
          ),
          batchesTo: unsigned('Position in the returned bytes where the last whole batch ends.'),
          sha256: {
            type: 'array',
            items: { type: 'string' },
            description: 'First 16 bytes of the SHA-256 of each MiB returned, in hex.',
          },
          aborted: {
            type: 'array',
            items: object(
              {
                producerId: unsigned('Producer id in the headers of the batches.'),
                firstOffset: unsigned('First offset of the transaction.'),
                lastOffset: unsigned('Offset of its abort marker.'),
              },
              ['producerId', 'firstOffset', 'lastOffset'],
            ),
            description: "Aborted transactions. Skip each producer's batches in its range.",
          },
          encryption: {
            ...object(
              {
                key: { type: 'string', description: 'AES-256-GCM key of this object, in base64.' },
                plainBytes: unsigned('Number of decrypted bytes to use.'),
              },
              ['key', 'plainBytes'],
            ),
            description:
              'Present if the object is encrypted. Positions and hashes then refer to plaintext.',
          },
        },
        ['url', 'range', 'bytes', 'fromOffset', 'toOffset', 'batchesFrom', 'batchesTo', 'sha256'],
      ),
    },
    next: {
      type: ['object', 'null'],
      description: 'Request body for the next page of the plan, or null on the last page.',
    },
  },
  ['topic', 'partition', 'fromOffset', 'toOffset', 'isCut', 'expiresAt', 'parts', 'next'],
)
