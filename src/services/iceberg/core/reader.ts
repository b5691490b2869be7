// Reads a topic's table from its bucket, for programs that scan the Parquet files themselves.
// The files hold every committed record below `nextOffsets`, except for dead letters.
import { FormatError } from '../../../base/errors.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import type { Columns, Schema } from './format/columns.ts'
import { decodeManifest, decodeManifestList, type DataFile } from './format/manifest.ts'
import { columnsOf, nextOffsetsOf, type Metadata } from './format/metadata.ts'
import { damaged, readCommitted, type TableName } from './head.ts'

/** The number of requests that one table has in flight. */
export const REQUESTS_MAX = 8

/** The current snapshot of a table. */
export interface TableContents {
  /** Older files may lack columns, or have former names and narrower types. Match them by id. */
  readonly schema: Schema
  /** The schema with the state from which a conversion continues. */
  readonly columns: Columns
  /** By partition. A missing partition has no rows. */
  readonly nextOffsets: readonly number[]
  /** `key` is the object's key in the store, and `path` its URL for engines. */
  readonly files: readonly (DataFile & { readonly key: string })[]
}

/** Returns the key of the object that a table's metadata names by `path`. */
export const keyOfPath = (topicId: string, path: string): string =>
  path.substring(path.lastIndexOf(icebergPrefix(topicId)))

/** Reads and decodes an object. Throws `corrupt` if it is missing or damaged. */
export async function readObject<T>(
  store: Pick<ObjectStore, 'get'>,
  key: string,
  decode: (bytes: Uint8Array) => T,
): Promise<T> {
  const found = await store.get(key)
  if (found === null) throw damaged(key)
  try {
    return decode(found.bytes)
  } catch (error) {
    throw error instanceof FormatError ? damaged(key) : error
  }
}

/** Returns the current snapshot of a table, or null if the store has no table of this topic. */
export async function readTable(
  store: Pick<ObjectStore, 'get'>,
  topicId: string,
  table: TableName = 'topics',
): Promise<TableContents | null> {
  const text = (await readCommitted(store, topicId, [table]))?.texts[0]
  return text === undefined ? null : contentsOf(store, topicId, text)
}

/** Like `readTable`, for both tables of one commit. */
export async function readTables(
  store: Pick<ObjectStore, 'get'>,
  topicId: string,
): Promise<Record<TableName, TableContents> | null> {
  const [rows, refused] =
    (await readCommitted(store, topicId, ['topics', 'dead_letters']))?.texts ?? []
  if (rows === undefined || refused === undefined) return null
  const topics = await contentsOf(store, topicId, rows)
  return { topics, dead_letters: await contentsOf(store, topicId, refused) }
}

/** Returns the current snapshot of the table whose metadata is `text`. */
export async function contentsOf(
  store: Pick<ObjectStore, 'get'>,
  topicId: string,
  text: string,
): Promise<TableContents> {
  const metadata = JSON.parse(text) as Metadata
  const keyOf = (path: string): string => keyOfPath(topicId, path)
  const list = metadata.snapshots.at(-1)?.['manifest-list']
  const rows = list === undefined ? [] : await readObject(store, keyOf(list), decodeManifestList)
  const files: TableContents['files'][number][] = []
  await forEachConcurrent(rows, REQUESTS_MAX, async ([path]) => {
    for (const file of await readObject(store, keyOf(path), decodeManifest)) {
      files.push({ ...file, key: keyOf(file.path) })
    }
  })
  const columns = columnsOf(metadata)
  return { schema: columns.schema, columns, nextOffsets: nextOffsetsOf(metadata), files }
}
