// The metadata file of an Iceberg table of format version 2, and its pure changes. History is one
// unbroken line of snapshots, oldest first. A snapshot's sequence number is a version of the head,
// and its summary holds the next offset of every partition.
//
// A snapshot can leave the line before it expires. Queries may still read it, so it is then held:
// engines no longer see it, but sweeps spare its objects.
import { AUDITED_RULES, RULES, TIMESTAMP_ID, stateOf, stateText } from './columns.ts'
import type { Columns, Schema } from './columns.ts'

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

/** What a sweep needs to know of a snapshot. */
export interface Held extends Pick<Snapshot, 'sequence-number' | 'timestamp-ms' | 'manifest-list'> {
  /** Set if it began a table. After a rebuild it has files that no earlier snapshot protects. */
  readonly isFirst?: true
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
const FENCE = 'upgrade me '
const ALIASES = 'stratalog.aliases'
/** A writer with the first rules drops this property, which shows that it has been at work. */
const RULES_VERSION = 'stratalog.rules'
/** The snapshot for which that version holds. A writer with AUDITED_RULES leaves it behind. */
const RULES_SNAPSHOT = 'stratalog.rules-snapshot'
/** The property with the offsets below which a restore has removed rows that streams have had. */
export const REPEATS = 'stratalog.repeat-offsets'
/** The property with the end of each partition's last hole that the table has found in the log. */
export const HOLES = 'stratalog.hole-offsets'
/** The property of a table whose topic has had compaction, and whose log may thus lack its rows. */
export const COMPACTED = 'stratalog.compacted'
const HELD = 'stratalog.held-snapshots'
/** Every commit rewrites all snapshots, and every query reads them. */
const SNAPSHOTS = { min: 100, max: 1000, lengthMax: 1_000_000 }
const HELD_MAX = 16

const propertiesOf = (columns: Columns): Metadata['properties'] => ({
  [ALIASES]: stateText(columns),
  [RULES_VERSION]: String(columns.rules),
})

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
    properties: propertiesOf(columns),
  }
}

function rulesOf({ snapshots, properties }: Metadata): number {
  const last = snapshots.at(-1)
  if (last === undefined) return RULES
  const isOwn = properties[RULES_SNAPSHOT] === String(last['snapshot-id'])
  return Math.min(Number(properties[RULES_VERSION] ?? 1), isOwn ? Infinity : AUDITED_RULES)
}

/** Returns the current columns. */
export const columnsOf = (metadata: Metadata): Columns => ({
  schema: metadata.schemas.at(-1) as Schema,
  lastId: metadata['last-column-id'],
  ...stateOf(metadata.properties[ALIASES] ?? '{}'),
  rules: rulesOf(metadata),
})

/** Returns each partition's first offset that the table lacks. A missing partition starts at 0. */
export const nextOffsetsOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.snapshots.at(-1)?.summary[NEXT_OFFSETS] ?? '[]') as number[]

/** Returns, by partition, a leader epoch that none of the table's records exceeds. */
export const epochsOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.snapshots.at(-1)?.summary[EPOCHS]?.replace(FENCE, '') ?? '[]') as number[]

/**
 * Encodes the value of EPOCHS. A writer with the first rules cannot parse that of a fenced table.
 * It then fails before `stateText` would end the thread that all its tables share.
 */
export const epochsText = (epochs: readonly number[], { isFenced }: Columns): string =>
  (isFenced ? FENCE : '') + JSON.stringify(epochs)

/** Returns the offsets of REPEATS, by partition. */
export const repeatsOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.properties[REPEATS] ?? '[]') as number[]

/** Returns the offsets of HOLES, by partition. */
export const holesOf = (metadata: Metadata): number[] =>
  JSON.parse(metadata.properties[HOLES] ?? '[]') as number[]

/** Returns the held snapshots and then the line, oldest first. */
export const readableOf = (metadata: Metadata): Held[] => [
  ...(JSON.parse(metadata.properties[HELD] ?? '[]') as Held[]),
  ...metadata.snapshots,
]

/**
 * Replaces the held snapshots. The oldest protects all later objects, so beyond HELD_MAX it drops
 * those that leave the smallest gaps in time.
 */
export function holding(metadata: Metadata, snapshots: readonly (Held | Snapshot)[]): Metadata {
  const held = snapshots.map((each): Held => ({
    'sequence-number': each['sequence-number'],
    'timestamp-ms': each['timestamp-ms'],
    'manifest-list': each['manifest-list'],
    ...(('snapshot-id' in each ? !each['parent-snapshot-id'] : each.isFirst) && { isFirst: true }),
  }))
  while (held.length > HELD_MAX) {
    const times = held.map((each) => each['timestamp-ms'])
    const gaps = times
      .slice(2)
      .map((time, at) => (held[at + 1]?.isFirst ? Infinity : time - (times[at] as number)))
    if (Math.min(...gaps) === Infinity) break
    held.splice(gaps.indexOf(Math.min(...gaps)) + 1, 1)
  }
  return { ...metadata, properties: { ...metadata.properties, [HELD]: JSON.stringify(held) } }
}

/** Starts the line late enough to be short and unbroken. Older releases leave holes in it. */
function trimmed(metadata: Metadata): Metadata {
  const { snapshots } = metadata
  const fitting = Math.floor(SNAPSHOTS.lengthMax / JSON.stringify(snapshots.at(-1) ?? {}).length)
  const first = Math.max(
    snapshots.length - Math.min(Math.max(fitting, SNAPSHOTS.min), SNAPSHOTS.max),
    snapshots.findLastIndex(
      (each, at) => each['parent-snapshot-id'] !== snapshots[at - 1]?.['snapshot-id'],
    ),
  )
  if (first <= 0) return metadata
  const held = readableOf(metadata).slice(0, first - snapshots.length)
  return holding({ ...metadata, snapshots: snapshots.slice(first) }, held)
}

/** Adds a snapshot. */
export function withSnapshot(before: Metadata, snapshot: Snapshot, columns: Columns): Metadata {
  const metadata = trimmed({ ...before, snapshots: [...before.snapshots, snapshot] })
  const { snapshots } = metadata
  const { schema, lastId } = columns
  const isOlder = ({ 'schema-id': id }: Schema): boolean =>
    id !== schema['schema-id'] && snapshots.some((each) => each['schema-id'] === id)
  return {
    ...metadata,
    'last-column-id': lastId,
    'current-schema-id': schema['schema-id'],
    schemas: [...metadata.schemas.filter(isOlder), schema],
    properties: {
      ...metadata.properties,
      ...propertiesOf(columns),
      [RULES_SNAPSHOT]: String(snapshot['snapshot-id']),
    },
  }
}

/** Drops the snapshots that were replaced up to a sequence number. */
export function withoutExpired(metadata: Metadata, sequence: number): Metadata {
  const readable = readableOf(metadata)
  const first = readable.findLastIndex((snapshot) => snapshot['sequence-number'] <= sequence)
  if (first <= 0) return trimmed(metadata)
  const snapshots = metadata.snapshots.slice(first - readable.length)
  return trimmed(holding({ ...metadata, snapshots }, readable.slice(first, -snapshots.length)))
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
