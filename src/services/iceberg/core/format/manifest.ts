// Manifests, which list data files with their statistics, and manifest lists, which list the
// manifests of a snapshot. Field ids and names are those of the Iceberg specification.
//
// The header of a manifest also holds each file's `Origin`, which engines ignore.
import { decodeAvro, encodeAvro, record, type AvroType } from './avro.ts'
import type { Schema } from './columns.ts'
import { PARTITION_FIELD, SPECS, type Snapshot } from './metadata.ts'

/** The statistics of one column in one file. Bounds use Iceberg's binary form of a single value. */
export interface ColumnStatistics {
  readonly id: number
  readonly nulls: number
  readonly lower: Uint8Array | null
  readonly upper: Uint8Array | null
}

/** The facts about a data file that merges and retention need. */
export interface Origin {
  readonly schemaId: number
  /** The size before compression. */
  readonly rawBytes: number
  readonly crc32c: number
  /** The lowest and the highest offset of each partition that has rows in the file. */
  readonly offsets: readonly (readonly [partition: number, first: number, last: number])[]
}

/** The day of a file whose rows have any timestamps. Such a file belongs to no partition. */
export const ANY_DAY = -1

/** The description of a Parquet file. */
export interface FileFacts {
  /** Days since 1970 in UTC, ANY_DAY, or null for records without a timestamp. */
  readonly day: number | null
  readonly rows: number
  readonly bytes: number
  readonly statistics: readonly ColumnStatistics[]
  readonly origin: Origin
}

/** A data file of a table, and the snapshot that added it. */
export interface DataFile extends FileFacts {
  readonly path: string
  readonly snapshotId: number
  readonly sequence: number
}

/** A row of a manifest list. Only `manifestRow` creates one. */
export type ManifestRow = readonly [path: string, ...rest: unknown[]]

const ORIGINS = 'stratalog.origins'
const SPEC_ID = 'partition-spec-id'

/** What a snapshot has done with a file. All entries of a manifest have the same status. */
export const Status = { EXISTING: 0, ADDED: 1, DELETED: 2 } as const

/** The snapshot that writes a manifest, and the status of its entries. */
export interface Listing extends Pick<DataFile, 'snapshotId' | 'sequence'> {
  readonly status: (typeof Status)[keyof typeof Status]
}

const byColumn = (keyId: number, value: AvroType): AvroType => {
  const name = `k${keyId}_v${keyId + 1}`
  const items = record(name, [keyId, 'key', 'int'], [keyId + 1, 'value', value])
  return ['null', { type: 'array', logicalType: 'map', items }]
}

const DAY: AvroType = ['null', { type: 'int', logicalType: 'date' }]
const dataFile = (...partition: [number, string, AvroType][]): AvroType =>
  record(
    'r2',
    [134, 'content', 'int'],
    [100, 'file_path', 'string'],
    [101, 'file_format', 'string'],
    [102, 'partition', record('r102', ...partition)],
    [103, 'record_count', 'long'],
    [104, 'file_size_in_bytes', 'long'],
    [109, 'value_counts', byColumn(119, 'long')],
    [110, 'null_value_counts', byColumn(121, 'long')],
    [125, 'lower_bounds', byColumn(126, 'bytes')],
    [128, 'upper_bounds', byColumn(129, 'bytes')],
  )
const entryOf = (specId: number): AvroType =>
  record(
    'manifest_entry',
    [0, 'status', 'int'],
    [1, 'snapshot_id', ['null', 'long']],
    [3, 'sequence_number', ['null', 'long']],
    [4, 'file_sequence_number', ['null', 'long']],
    [
      2,
      'data_file',
      specId === 0
        ? dataFile([PARTITION_FIELD['field-id'], PARTITION_FIELD.name, DAY])
        : dataFile(),
    ],
  )
type Pairs<T> = [id: number, value: T][]
type Statistics = [Pairs<number>, Pairs<number>, Pairs<Uint8Array>, Pairs<Uint8Array>]
type FileRow = [0, string, 'PARQUET', [(number | null)?], number, number, ...Statistics]
type EntryRow = [number, number, number, number, FileRow]

const SUMMARY = record(
  'r508',
  [509, 'contains_null', 'boolean'],
  [518, 'contains_nan', ['null', 'boolean']],
  [510, 'lower_bound', ['null', 'bytes']],
  [511, 'upper_bound', ['null', 'bytes']],
)
const MANIFEST_FILE = record(
  'manifest_file',
  [500, 'manifest_path', 'string'],
  [501, 'manifest_length', 'long'],
  [502, 'partition_spec_id', 'int'],
  [517, 'content', 'int'],
  [515, 'sequence_number', 'long'],
  [516, 'min_sequence_number', 'long'],
  [503, 'added_snapshot_id', 'long'],
  [504, 'added_files_count', 'int'],
  [505, 'existing_files_count', 'int'],
  [506, 'deleted_files_count', 'int'],
  [512, 'added_rows_count', 'long'],
  [513, 'existing_rows_count', 'long'],
  [514, 'deleted_rows_count', 'long'],
  [507, 'partitions', ['null', { type: 'array', 'element-id': 508, items: SUMMARY }]],
)

/** Returns a file's index in SPECS. All files of a manifest have the same. */
export const specOf = (file: Pick<FileFacts, 'day'> | undefined): number =>
  file?.day === ANY_DAY ? 1 : 0

/** Encodes a manifest. */
export function encodeManifest(
  files: readonly DataFile[],
  schema: Schema,
  { status, snapshotId }: Listing,
): Uint8Array {
  const rows = files.map((file): EntryRow => {
    const pairs = <T>(pick: (column: ColumnStatistics) => T | null): Pairs<T> =>
      file.statistics.flatMap((column): Pairs<T> => {
        const value = pick(column)
        return value === null ? [] : [[column.id, value]]
      })
    const statistics: Statistics = [
      pairs(() => file.rows),
      pairs(({ nulls }) => nulls),
      pairs(({ lower }) => lower),
      pairs(({ upper }) => upper),
    ]
    const row: FileRow = [0, file.path, 'PARQUET', [file.day], file.rows, file.bytes, ...statistics]
    const by = status === Status.DELETED ? snapshotId : file.snapshotId
    return [status, by, file.sequence, file.sequence, row]
  })
  const specId = specOf(files[0])
  const header = {
    schema: JSON.stringify(schema),
    'schema-id': String(schema['schema-id']),
    'partition-spec': JSON.stringify(SPECS[specId]),
    [SPEC_ID]: String(specId),
    'format-version': '2',
    content: 'data',
    [ORIGINS]: JSON.stringify(files.map(({ origin }) => origin)),
  }
  return encodeAvro(entryOf(specId), header, rows)
}

/** Returns the files that a manifest keeps in the table. Throws FormatError. */
export function decodeManifest(manifest: Uint8Array): DataFile[] {
  const { header, rows } = decodeAvro((found) => entryOf(Number(found.get(SPEC_ID))), manifest)
  const origins = JSON.parse(header.get(ORIGINS) ?? '[]') as Origin[]
  return (rows as EntryRow[]).flatMap(([status, snapshotId, sequence, , file], at) => {
    if (status === Status.DELETED) return []
    const [, path, , [day = ANY_DAY], rows, bytes, , nulls, ...bounds] = file
    const [lower, upper] = [new Map(bounds[0]), new Map(bounds[1])]
    const statistics = nulls.map(([id, nulls]) => {
      return { id, nulls, lower: lower.get(id) ?? null, upper: upper.get(id) ?? null }
    })
    const origin = origins[at] as Origin
    return { path, snapshotId, sequence, day, rows, bytes, statistics, origin }
  })
}

/** Adds up a number of each file. */
export const sumOf = <T>(files: readonly T[], pick: (file: T) => number): number =>
  files.reduce((sum, file) => sum + pick(file), 0)

/** Describes a manifest. */
export function manifestRow(
  { path, bytes }: { readonly path: string; readonly bytes: number },
  files: readonly DataFile[],
  { snapshotId, sequence, status }: Listing,
): ManifestRow {
  const byStatus = (count: number): number[] =>
    [Status.ADDED, Status.EXISTING, Status.DELETED].map((each) => (each === status ? count : 0))
  const live = status === Status.DELETED ? [] : files.map((file) => file.sequence)
  const days = files.flatMap(({ day }) => day ?? [])
  const bound = (day: number): Uint8Array | null =>
    days.length === 0 ? null : Uint8Array.of(day, day >> 8, day >> 16, day >> 24)
  const range = [
    days.length < files.length,
    false,
    bound(Math.min(...days)),
    bound(Math.max(...days)),
  ]
  const specId = specOf(files[0])
  return [
    path,
    ...[bytes, specId, 0, sequence, Math.min(sequence, ...live), snapshotId],
    ...byStatus(files.length),
    ...byStatus(sumOf(files, ({ rows }) => rows)),
    specId === 0 ? [range] : [],
  ]
}

/** Encodes the manifest list of a snapshot. */
export function encodeManifestList(rows: readonly ManifestRow[], snapshot: Snapshot): Uint8Array {
  const header = {
    'snapshot-id': String(snapshot['snapshot-id']),
    'parent-snapshot-id': String(snapshot['parent-snapshot-id'] ?? null),
    'sequence-number': String(snapshot['sequence-number']),
    'format-version': '2',
  }
  return encodeAvro(MANIFEST_FILE, header, rows)
}

/** Decodes a manifest list. Throws FormatError. */
export const decodeManifestList = (bytes: Uint8Array): ManifestRow[] =>
  decodeAvro(() => MANIFEST_FILE, bytes).rows as ManifestRow[]
