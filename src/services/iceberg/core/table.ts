// One version of one table, as its writer holds it. `next` writes the objects of the following
// version. They take effect only if the head is then replaced, which writer.ts does.
import { assert } from '../../../base/assert.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { Columns } from './format/columns.ts'
import { decodeManifest, decodeManifestList, encodeManifest } from './format/manifest.ts'
import { Status, encodeManifestList, manifestRow, specOf, sumOf } from './format/manifest.ts'
import type { DataFile, FileFacts, Listing, ManifestRow } from './format/manifest.ts'
import { EPOCHS, NEXT_OFFSETS, columnsOf, epochsOf, nextOffsetsOf } from './format/metadata.ts'
import {
  epochsText,
  withSnapshot,
  type Held,
  type Metadata,
  type Snapshot,
} from './format/metadata.ts'
import { REQUESTS_MAX, keyOfPath, readObject } from './reader.ts'
import type { KnownFile } from './upkeep.ts'

/** The size of a full manifest. Coding one blocks the main thread for a few milliseconds. */
const MANIFEST_FILES_MAX = 128
/** A commit joins the manifests that are less than half full once there are this many. */
const SMALL_MANIFESTS_MAX = 8

/** Where a table's objects are. */
export interface Place {
  readonly store: ObjectStore
  readonly topicId: string
}

/** The commit that is being prepared. */
export interface Draft {
  readonly snapshotId: number
  readonly sequence: number
  readonly nowMs: number
  /** Writes a new object of the table, and returns its URL. */
  put(folder: 'data' | 'metadata', suffix: string, bytes: Uint8Array): Promise<string>
}

type NewFile = FileFacts & { readonly content: Uint8Array }

/** A change of a table's rows or files. */
export interface Change {
  /** Iceberg's name for it. `replace` keeps all rows. */
  readonly operation: 'append' | 'replace' | 'overwrite' | 'delete'
  readonly added: readonly NewFile[]
  /** Further files, which need not fit in memory together. */
  readonly streamed?: AsyncIterable<NewFile>
  readonly removed?: readonly KnownFile[]
  readonly columns?: Columns
  readonly nextOffsets?: readonly number[]
  readonly epochs?: readonly number[]
  readonly properties?: Metadata['properties']
}

/** A change whose files are in the store. */
interface Written extends Omit<Change, 'added'> {
  readonly added: readonly KnownFile[]
  readonly removed: readonly KnownFile[]
  readonly columns: Columns
}

interface Manifest {
  readonly row: ManifestRow
  /** Empty if it lists deleted files. */
  readonly files: readonly KnownFile[]
}

const known = (file: DataFile): KnownFile => {
  const { path, day, rows, bytes, origin, snapshotId, sequence } = file
  return { path, day, rows, bytes, origin, snapshotId, sequence }
}

async function writeManifests(
  files: readonly DataFile[],
  status: Listing['status'],
  { schema }: Columns,
  draft: Draft,
): Promise<Manifest[]> {
  const listing = { ...draft, status }
  const manifests: Manifest[] = []
  // Engines skip a manifest by its range of days.
  const sorted = files.toSorted((a, b) => (a.day ?? -1) - (b.day ?? -1) || a.sequence - b.sequence)
  for (const ofSpec of Map.groupBy(sorted, specOf).values()) {
    while (ofSpec.length > 0) {
      const some = ofSpec.splice(0, MANIFEST_FILES_MAX)
      const bytes = encodeManifest(some, schema, listing)
      const path = await draft.put('metadata', 'avro', bytes)
      const row = manifestRow({ path, bytes: bytes.length }, some, listing)
      manifests.push({ row, files: status === Status.DELETED ? [] : some.map(known) })
    }
  }
  return manifests
}

/** An immutable version of a table. */
export class Table {
  readonly metadata: Metadata
  readonly #place: Place
  readonly #manifests: readonly Manifest[]

  constructor(place: Place, metadata: Metadata, manifests: readonly Manifest[] = []) {
    this.#place = place
    this.metadata = metadata
    this.#manifests = manifests
  }

  /** Reads the manifests of the current snapshot. */
  static async load(place: Place, metadata: Metadata): Promise<Table> {
    const manifests = await new Table(place, metadata).#manifestsOf(metadata.snapshots.at(-1))
    return new Table(place, metadata, manifests)
  }

  /** The data files of the current snapshot. */
  get files(): KnownFile[] {
    return this.#manifests.flatMap(({ files }) => files)
  }

  /** Returns the table with other snapshots before its current one. */
  with(metadata: Metadata): Table {
    return metadata === this.metadata ? this : new Table(this.#place, metadata, this.#manifests)
  }

  /** Returns the URLs of all objects that a snapshot needs. */
  async pathsOf(snapshot: Held): Promise<string[]> {
    const manifests = await this.#manifestsOf(snapshot)
    const paths = manifests.flatMap(({ row, files }) => [row[0], ...files.map(({ path }) => path)])
    return [snapshot['manifest-list'], ...paths]
  }

  /** Writes the data files, the manifests and the manifest list of the next snapshot. */
  async next(change: Change, draft: Draft): Promise<Table> {
    const { removed = [], columns = columnsOf(this.metadata) } = change
    const { snapshotId, sequence } = draft
    const live = new Set(removed.length === 0 ? [] : this.files.map(({ path }) => path))
    assert(
      removed.every(({ path }) => live.has(path)),
      'A removed file is in the current snapshot',
    )
    assert(change.operation !== 'append' || removed.length === 0, 'An append removes no file')
    const added: DataFile[] = []
    const add = async ({ content, ...facts }: NewFile): Promise<void> => {
      const path = await draft.put('data', 'parquet', content)
      added.push({ ...facts, path, snapshotId, sequence })
    }
    await forEachConcurrent(change.added, REQUESTS_MAX, add)
    for await (const file of change.streamed ?? []) await add(file)
    const gone = removed.map((file) => ({ ...file, statistics: [] }))
    const manifests = [
      // A Spark stream misses added files that come after any other entry of their snapshot.
      ...(await writeManifests(added, Status.ADDED, columns, draft)),
      ...(await this.#keptManifests(removed, columns, draft)),
      ...(await writeManifests(gone, Status.DELETED, columns, draft)),
    ]
    return this.#withSnapshot({ ...change, added, removed, columns }, manifests, draft)
  }

  /** Returns the table without its history: one snapshot appends all its files. */
  async squashed(draft: Draft): Promise<Table> {
    const { metadata } = this
    const { snapshotId, sequence } = draft
    const columns = columnsOf(metadata)
    const manifests: Manifest[] = []
    await forEachConcurrent(this.#manifests, REQUESTS_MAX, async ({ row }) => {
      const files = await this.#read(row[0], decodeManifest)
      const added = files.map((file) => ({ ...file, snapshotId, sequence }))
      manifests.push(...(await writeManifests(added, Status.ADDED, columns, draft)))
    })
    const place = { nextOffsets: nextOffsetsOf(metadata), epochs: epochsOf(metadata), columns }
    const change = { operation: 'append', added: this.files, removed: [], ...place } as const
    const empty = this.with({ ...metadata, snapshots: [] })
    return empty.#withSnapshot(change, manifests, draft)
  }

  async #withSnapshot(change: Written, manifests: Manifest[], draft: Draft): Promise<Table> {
    const properties = { ...this.metadata.properties, ...change.properties }
    const metadata = { ...this.metadata, properties }
    const { added, removed, columns } = change
    const { snapshotId, sequence } = draft
    const files = manifests.flatMap((manifest) => manifest.files)
    const summary = (prefix: string, some: readonly KnownFile[]): Record<string, string> => ({
      [`${prefix}-data-files`]: String(some.length),
      [`${prefix}-records`]: String(sumOf(some, ({ rows }) => rows)),
      [`${prefix.replace('deleted', 'removed')}-files-size`]: String(sumOf(some, (f) => f.bytes)),
    })
    const parent = metadata.snapshots.at(-1)
    const unlisted: Snapshot = {
      'snapshot-id': snapshotId,
      ...(parent && { 'parent-snapshot-id': parent['snapshot-id'] }),
      'sequence-number': sequence,
      'timestamp-ms': draft.nowMs,
      'schema-id': columns.schema['schema-id'],
      'manifest-list': '',
      summary: {
        operation: change.operation,
        ...summary('added', added),
        ...summary('deleted', removed),
        ...summary('total', files),
        'total-delete-files': '0',
        'total-position-deletes': '0',
        'total-equality-deletes': '0',
        [NEXT_OFFSETS]: JSON.stringify(change.nextOffsets ?? nextOffsetsOf(metadata)),
        [EPOCHS]: epochsText(change.epochs ?? epochsOf(metadata), columns),
      },
    }
    const rows = manifests.map(({ row }) => row)
    const list = await draft.put('metadata', 'avro', encodeManifestList(rows, unlisted))
    const snapshot = { ...unlisted, 'manifest-list': list }
    return new Table(this.#place, withSnapshot(metadata, snapshot, columns), manifests)
  }

  /** Rewrites the manifests that lose a file, and the small ones if there are too many. */
  async #keptManifests(
    removed: readonly KnownFile[],
    columns: Columns,
    draft: Draft,
  ): Promise<Manifest[]> {
    const live = this.#manifests.filter(({ files }) => files.length > 0)
    const gone = new Set(removed.map(({ path }) => path))
    const isSmall = ({ files }: Manifest): boolean => files.length < MANIFEST_FILES_MAX / 2
    const joinsSmall = live.filter(isSmall).length >= SMALL_MANIFESTS_MAX
    const isTouched = (manifest: Manifest): boolean =>
      (joinsSmall && isSmall(manifest)) || manifest.files.some(({ path }) => gone.has(path))
    const files: DataFile[] = []
    await forEachConcurrent(live.filter(isTouched), REQUESTS_MAX, async (manifest) => {
      if (manifest.files.every(({ path }) => gone.has(path))) return
      const old = await this.#read(manifest.row[0], decodeManifest)
      files.push(...old.filter(({ path }) => !gone.has(path)))
    })
    const untouched = live.filter((manifest) => !isTouched(manifest))
    return [...untouched, ...(await writeManifests(files, Status.EXISTING, columns, draft))]
  }

  async #manifestsOf(snapshot: Held | undefined): Promise<Manifest[]> {
    if (snapshot === undefined) return []
    const held = new Map(this.#manifests.map(({ row, files }) => [row[0], files]))
    const rows = await this.#read(snapshot['manifest-list'], decodeManifestList)
    await forEachConcurrent(rows, REQUESTS_MAX, async ([path]) => {
      if (!held.has(path)) held.set(path, (await this.#read(path, decodeManifest)).map(known))
    })
    return rows.map((row) => ({ row, files: held.get(row[0]) ?? [] }))
  }

  #read<T>(path: string, decode: (bytes: Uint8Array) => T): Promise<T> {
    return readObject(this.#place.store, keyOfPath(this.#place.topicId, path), decode)
  }
}
