// The metadata file of an Iceberg table of format version 2, and its pure changes. History is one
// line of snapshots, oldest first. A snapshot's sequence number is the version of the head that
// committed it, and its summary holds the next offset of every partition.
import { RULES, TIMESTAMP_ID, stateOf, stateText, type Columns, type Schema } from './columns.ts'

/** The state of a table after one commit. */
export interface Snapshot {
  readonly 'snapshot-id': number
  readonly 'parent-snapshot-id'?: number
  readonly 'sequence-number': number
  readonly 'timestamp-ms': number
  readonly 'manifest-list': string
  readonly 'schema-id': number
  readonly summary: Readonly<Record<string, string>>
}

/** The fields of a metadata file that are read again. */
export interface Metadata {
  readonly 'table-uuid': string
  readonly location: string
  readonly 'last-updated-ms': number
  readonly 'last-column-id': number
  readonly 'current-schema-id': number
  /** The current schema is the last one. */
  readonly schemas: readonly Schema[]
  readonly snapshots: readonly Snapshot[]
  readonly properties: Readonly<Record<string, string>>
}

/** The only partition field: the UTC day of the record's timestamp. */
export const PARTITION_FIELD = {
  name: 'kafka_day',
  transform: 'day',
  'source-id': TIMESTAMP_ID as number,
  'field-id': 1000,
} as const

/** The fields of each partition spec. The second keeps scattered timestamps in few files. */
export const SPECS: readonly (readonly object[])[] = [[PARTITION_FIELD], []]

/** The summary's key for the next offsets: a JSON array, indexed by partition. */
export const NEXT_OFFSETS = 'stratalog.next-offsets'
/** The summary's key for the leader epoch of each partition's last batch, in the same form. */
export const EPOCHS = 'stratalog.leader-epochs'
const ALIASES = 'stratalog.aliases'
/** A writer with the first rules drops this property, which shows that it has been at work. */
const RULES_VERSION = 'stratalog.rules'
/** Every commit rewrites all snapshots, and every query reads them. */
const SNAPSHOTS_MAX = 100

/** Returns the metadata of a table without snapshots. */
export function emptyMetadata(uuid: string, location: string, columns: Columns): Metadata {
  return {
    'table-uuid': uuid,
    location,
    'last-updated-ms': 0,
    'last-column-id': columns.lastId,
    'current-schema-id': columns.schema['schema-id'],
    schemas: [columns.schema],
    snapshots: [],
    properties: {},
  }
}

/** Returns the current columns. */
export const columnsOf = (metadata: Metadata): Columns => ({
  schema: metadata.schemas.at(-1) as Schema,
  lastId: metadata['last-column-id'],
  ...stateOf(metadata.properties[ALIASES] ?? '{}'),
  rules: metadata.snapshots.length === 0 ? RULES : Number(metadata.properties[RULES_VERSION] ?? 1),
})

/** Returns each partition's first offset that the table lacks. A missing partition starts at 0. */
export const nextOffsetsOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.snapshots.at(-1)?.summary[NEXT_OFFSETS] ?? '[]') as number[]

/** Returns, by partition, a leader epoch that none of the table's records exceeds. */
export const epochsOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.snapshots.at(-1)?.summary[EPOCHS] ?? '[]') as number[]

/** Adds a snapshot. Beyond SNAPSHOTS_MAX it drops the one that leaves the smallest gap in time. */
export function withSnapshot(metadata: Metadata, snapshot: Snapshot, columns: Columns): Metadata {
  const snapshots = [...metadata.snapshots, snapshot]
  if (snapshots.length > SNAPSHOTS_MAX) {
    const times = snapshots.map((each) => each['timestamp-ms'])
    const gaps = times.slice(2).map((time, at) => time - (times[at] as number))
    snapshots.splice(gaps.indexOf(Math.min(...gaps)) + 1, 1)
  }
  const { schema, lastId } = columns
  const isOlder = ({ 'schema-id': id }: Schema): boolean =>
    id !== schema['schema-id'] && snapshots.some((each) => each['schema-id'] === id)
  return {
    ...metadata,
    'last-column-id': lastId,
    'current-schema-id': schema['schema-id'],
    schemas: [...metadata.schemas.filter(isOlder), schema],
    snapshots,
    properties: { [ALIASES]: stateText(columns), [RULES_VERSION]: String(columns.rules) },
  }
}

/** Drops the snapshots that were replaced before `beforeMs` or up to a sequence number. */
export function withoutExpired(metadata: Metadata, beforeMs: number, sequence: number): Metadata {
  const { snapshots } = metadata
  const first = snapshots.findLastIndex(
    (snapshot) => snapshot['timestamp-ms'] < beforeMs || snapshot['sequence-number'] <= sequence,
  )
  return first > 0 ? { ...metadata, snapshots: snapshots.slice(first) } : metadata
}

/** Returns the text of a metadata file. */
export function metadataText(metadata: Metadata): string {
  const current = metadata.snapshots.at(-1)
  return JSON.stringify({
    'format-version': 2,
    ...metadata,
    'last-sequence-number': current?.['sequence-number'] ?? 0,
    'current-snapshot-id': current?.['snapshot-id'] ?? -1,
    refs: current ? { main: { 'snapshot-id': current['snapshot-id'], type: 'branch' } } : {},
    'snapshot-log': metadata.snapshots.map((snapshot) => ({
      'snapshot-id': snapshot['snapshot-id'],
      'timestamp-ms': snapshot['timestamp-ms'],
    })),
    'metadata-log': [],
    'partition-specs': SPECS.map((fields, id) => ({ 'spec-id': id, fields })),
    'default-spec-id': 0,
    'last-partition-id': PARTITION_FIELD['field-id'],
    'sort-orders': [{ 'order-id': 0, fields: [] }],
    'default-sort-order-id': 0,
  })
}
