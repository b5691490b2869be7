// The objects of a topic's two tables, and the head that names their current metadata.
//
//   <xx>/<topicId>/iceberg/head                               replaced by compare-and-swap
//   <xx>/<topicId>/iceberg/<table>/data/<name>.parquet
//   <xx>/<topicId>/iceberg/<table>/metadata/<name>.avro       manifests and manifest lists
//   <xx>/<topicId>/iceberg/<table>/metadata/<name>.metadata.json
//   <xx>/<topicId>/iceberg/<table>/metadata/version-hint.text for engines without a catalog
//   <xx>/<topicId>/iceberg/aside/<generation>/<table>/        rows that a restore has removed
//
// A name is `<version>-<series>-<nonce>`. Only the commit of that version in that series can add
// the object to a table, so orphans are recognised without a clock.
import { crc32c } from '../../../base/crc32c.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { ObjectStore, ObjectToken } from '../../../ports/object-store.ts'
import { icebergPrefix } from '../../../tier/keys.ts'

/** The tables of a topic. Their names are also the namespaces of the catalog. */
export const TABLES = ['topics', 'dead_letters'] as const

/** One of a topic's tables. */
export type TableName = (typeof TABLES)[number]

/** The commit point of both tables. */
export interface Head {
  /** Random hex digits. A table that is built anew starts another series. */
  readonly series: string
  /** Counts the commits of the series. */
  readonly version: number
  /** The wall time of the commit. */
  readonly madeMs: number
  readonly tables: MetadataFiles
  /** The highest `iceberg.rebuild.id` that `tables` satisfy. */
  readonly rebuilt?: number
  /** Set by backup.ts. Only the current snapshots have their objects, under other URLs. */
  readonly isCopy?: true
  /** The tables that a rebuild is filling. Readers ignore them. */
  readonly staged?: { readonly id: number; readonly tables: MetadataFiles }
}

/** The key and the checksum of each table's metadata file. */
export type MetadataFiles = Readonly<
  Record<TableName, { readonly key: string; readonly crc32c: number }>
>

const FORMAT = 1
/** A reader starts again if a commit and a sweep overtake it. */
const ATTEMPTS_MAX = 3

/** The key of a topic's head. */
export const icebergHeadKey = (topicId: string): string => `${icebergPrefix(topicId)}head`

/** Encodes a head. */
export const encodeHead = (head: Head): Uint8Array =>
  new TextEncoder().encode(`${JSON.stringify({ format: FORMAT, ...head })}\n`)

/** Creates the error for a missing or damaged object. */
export const damaged = (key: string): OperatingError =>
  new OperatingError(
    'corrupt',
    `Cannot use the Iceberg table: ${key} is missing or damaged; restore it, or rebuild the ` +
      "table with 'stratalog topic rebuild-iceberg TOPIC --accept-loss'",
  )

/** Decodes a head. Throws `corrupt`, or `refused` for a newer format. */
export function decodeHead(key: string, bytes: Uint8Array): Head {
  let head: (Partial<Head> & { readonly format?: number }) | null
  try {
    head = JSON.parse(new TextDecoder().decode(bytes)) as typeof head
  } catch {
    throw damaged(key)
  }
  if ((head?.format ?? 0) > FORMAT) {
    throw new OperatingError('refused', `Cannot read ${key}: a newer release has written it`)
  }
  const isOwn = (name: TableName): boolean =>
    /^[\w/-]+\.metadata\.json$/.test(head?.tables?.[name]?.key ?? '')
  if (!Number.isInteger(head?.version) || !TABLES.every(isOwn)) throw damaged(key)
  return head as Head
}

/** A head, and the text of the metadata files that were asked for. */
export interface Committed {
  readonly head: Head
  readonly token: ObjectToken
  readonly texts: readonly string[]
}

/** Returns the text of a metadata file, or null if it is missing or damaged. */
export async function readMetadata(
  store: Pick<ObjectStore, 'get'>,
  { key, crc32c: sum }: MetadataFiles[TableName],
): Promise<string | null> {
  const bytes = (await store.get(key))?.bytes
  return bytes !== undefined && crc32c(bytes) === sum ? new TextDecoder().decode(bytes) : null
}

/** Reads the head and the metadata of `tables`. Returns null if the topic has no tables. */
export async function readCommitted(
  store: Pick<ObjectStore, 'get'>,
  topicId: string,
  tables: readonly TableName[],
): Promise<Committed | null> {
  for (let attempt = 1; ; attempt++) {
    const found = await store.get(icebergHeadKey(topicId))
    if (found === null) return null
    const head = decodeHead(icebergHeadKey(topicId), found.bytes)
    const texts: string[] = []
    for (const name of tables) {
      const text = await readMetadata(store, head.tables[name])
      if (text !== null) texts.push(text)
      else if (attempt === ATTEMPTS_MAX) throw damaged(head.tables[name].key)
    }
    if (texts.length === tables.length) return { head, token: found.token, texts }
  }
}
