// Commits to a topic's two tables, exactly once. A commit writes new objects under unique keys, and
// then replaces the head if it is unchanged. Rows and next offsets thus change together, and of two
// writers that start from one version only one succeeds. No lease or epoch is needed for safety.
//
// After any failed commit the outcome is unknown. The caller drops the writer and opens another,
// which reads the offsets from the bucket.
import { hex } from '../base/bytes.ts'
import { OperatingError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { ObjectStore, ObjectToken } from '../ports/object-store.ts'
import { deleteKeys, listAll } from '../tier/bucket/bulk-operations.ts'
import { icebergPrefix } from '../tier/keys.ts'
import { DEAD_LETTER_COLUMNS, FIRST_COLUMNS } from './format/columns.ts'
import { emptyMetadata, metadataText, withoutExpired, type Metadata } from './format/metadata.ts'
import { TABLES, encodeHead, icebergHeadKey, readCommitted } from './head.ts'
import type { Committed, Head, TableName } from './head.ts'
import { keyOfPath } from './reader.ts'
import { Table, type Change, type Draft, type Place } from './table.ts'

/** The most objects that one sweep deletes. */
const SWEEP_MAX = 100_000
/** An older unfinished upload belongs to a dead writer. */
const UPLOAD_MS_MAX = 3_600_000
const METADATA = 'metadata.json'
const NAME = /\/iceberg\/(\w+)\/(?:data|metadata)\/(\d+)-([0-9a-f]+)-[0-9a-f]+\.[\w.]+$/

const encoder = new TextEncoder()

/** Dependencies of a TableWriter. */
export interface WriterDeps extends Place {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly crypto: Crypto
  /** Throws unless this cluster still owns the bucket. */
  confirm(): Promise<void>
}

type Tables = Readonly<Record<TableName, Table>>

/** Returns the URL by which engines know a store. */
export function engineUrl({ traits }: Pick<ObjectStore, 'traits'>): string {
  const azure = /^az:\/\/([^/]+)\/([^/]+)/
  return traits.url.replace(azure, 'abfss://$2@$1.dfs.core.windows.net').replace(/\/$/, '')
}

/** The writer of a topic's tables. Its methods must not overlap. */
export class TableWriter {
  tables: Tables
  readonly #deps: WriterDeps
  #head: Omit<Head, 'tables'> & { readonly tables: Partial<Head['tables']> }
  #token: ObjectToken | null
  /** The metadata keys that this writer has put into the version hints, and the hints' tokens. */
  readonly #hinted: Partial<Record<TableName, { key: string; token: ObjectToken }>> = {}
  #sweptState = ''

  private constructor(deps: WriterDeps, token: ObjectToken | null) {
    const { store, topicId, crypto } = deps
    const empty = (name: TableName, columns = FIRST_COLUMNS): Table => {
      const location = `${engineUrl(store)}/${icebergPrefix(topicId)}${name}`
      return new Table(deps, emptyMetadata(crypto.uuid(), location, columns))
    }
    this.#deps = deps
    this.#token = token
    this.#head = { series: hex(crypto.randomBytes(4)), version: 0, madeMs: 0, tables: {} }
    this.tables = {
      topics: empty('topics'),
      dead_letters: empty('dead_letters', DEAD_LETTER_COLUMNS),
    }
  }

  /** Reads the tables, or creates them. Metadata holds URLs, so a moved bucket gets new tables. */
  static async open(deps: WriterDeps): Promise<TableWriter> {
    const found = await readCommitted(deps.store, deps.topicId, TABLES)
    const writer = new TableWriter(deps, found?.token ?? null)
    const { location } = JSON.parse(found?.texts[0] ?? '{}') as Partial<Metadata>
    if (found && location === writer.tables.topics.metadata.location) await writer.#adopt(found)
    else await writer.#publish(writer.tables)
    return writer
  }

  /** Reads the tables, whatever URL they name. Returns null if there are none. */
  static async find(deps: WriterDeps): Promise<TableWriter | null> {
    const found = await readCommitted(deps.store, deps.topicId, TABLES)
    if (found === null) return null
    const writer = new TableWriter(deps, found.token)
    await writer.#adopt(found)
    return writer
  }

  async #adopt({ head, texts }: Committed): Promise<void> {
    const load = (at: number): Promise<Table> =>
      Table.load(this.#deps, JSON.parse(texts[at] ?? '') as Metadata)
    this.#head = head
    this.tables = { topics: await load(0), dead_letters: await load(1) }
  }

  /** The number of commits so far. */
  get version(): number {
    return this.#head.version
  }

  /** Adds a snapshot to each changed table, atomically. It always replaces the head. */
  async commit(changes: Partial<Record<TableName, Change>>): Promise<void> {
    const tables = { ...this.tables }
    for (const name of TABLES) {
      const change = changes[name]
      if (change !== undefined) tables[name] = await tables[name].next(change, this.#draft(name))
    }
    await this.#publish(tables)
  }

  /** Removes the snapshots that were replaced before `beforeMs`, or up to `version`. */
  async expire(beforeMs: number, version = 0): Promise<void> {
    const tables = { ...this.tables }
    for (const name of TABLES) {
      tables[name] = tables[name].with(withoutExpired(tables[name].metadata, beforeMs, version))
    }
    if (TABLES.some((name) => tables[name] !== this.tables[name])) await this.#publish(tables)
  }

  /** Points the version hints at the current metadata. A late write cannot turn one back. */
  async hint(): Promise<void> {
    const { store } = this.#deps
    for (const name of TABLES) {
      const key = this.#head.tables[name]?.key ?? ''
      if (key === this.#hinted[name]?.key) continue
      const at = key.lastIndexOf('/') + 1
      const stem = encoder.encode(key.slice(at, -METADATA.length - 1))
      const hintKey = `${key.slice(0, at)}version-hint.text`
      let token = this.#hinted[name]?.token ?? null
      if (token === null) {
        token = (await store.head(hintKey))?.token ?? null
        await this.#checkHead()
      }
      this.#hinted[name] = { key, token: await this.#swap(hintKey, stem, token) }
    }
  }

  /**
   * Deletes the objects that no snapshot needs or can ever need. Those are the objects of other
   * series, and those that the oldest snapshot lacks although they are not newer than it.
   */
  async sweep(): Promise<void> {
    const { store, topicId } = this.#deps
    const horizonOf = (name: string): number => {
      const { snapshots } = this.tables[name === 'topics' ? name : 'dead_letters'].metadata
      return snapshots.length > 1 ? (snapshots[0]?.['sequence-number'] ?? 0) : this.version
    }
    const state = TABLES.map(horizonOf).join()
    if (state === this.#sweptState) return
    const needed = new Set<string>()
    for (const name of TABLES) {
      const [oldest] = this.tables[name].metadata.snapshots
      const paths = oldest === undefined ? [] : await this.tables[name].pathsOf(oldest)
      for (const path of paths) needed.add(keyOfPath(topicId, path))
      needed.add(this.#head.tables[name]?.key ?? '')
    }
    const garbage: string[] = []
    for await (const { key } of listAll(store, icebergPrefix(topicId))) {
      const [, table, version, series] = NAME.exec(key) ?? []
      if (table === undefined || needed.has(key)) continue
      const isOver = series !== this.#head.series || Number(version) <= horizonOf(table)
      if (isOver && garbage.push(key) === SWEEP_MAX) break
    }
    // Another series in the listing could be a newer one.
    await this.#checkHead()
    await this.#deps.confirm()
    await deleteKeys(store, garbage)
    await store.dropUploads?.(icebergPrefix(topicId), this.#deps.clock.wallMs() - UPLOAD_MS_MAX)
    if (garbage.length < SWEEP_MAX) this.#sweptState = state
  }

  #draft(table: TableName): Draft {
    const { store, topicId, clock, crypto } = this.#deps
    const { series, version, madeMs } = this.#head
    const prefix = `${String(version + 1).padStart(10, '0')}-${series}`
    return {
      snapshotId: 1 + Number.parseInt(hex(crypto.randomBytes(6)), 16),
      sequence: version + 1,
      // Engines refuse a history whose times go back.
      nowMs: Math.max(Math.floor(clock.wallMs()), madeMs + 1),
      put: async (folder, suffix, bytes) => {
        const name = `${prefix}-${hex(crypto.randomBytes(8))}.${suffix}`
        const path = `${this.tables[table].metadata.location}/${folder}/${name}`
        await store.put(keyOfPath(topicId, path), bytes)
        return path
      },
    }
  }

  async #publish(tables: Tables): Promise<void> {
    const { topicId, crypto } = this.#deps
    const files = { ...this.#head.tables }
    const { sequence: version, nowMs: madeMs } = this.#draft('topics')
    for (const name of TABLES) {
      if (tables[name] === this.tables[name] && name in files) continue
      const { metadata } = tables[name]
      const updatedMs = Math.max(madeMs, metadata.snapshots.at(-1)?.['timestamp-ms'] ?? 0)
      const bytes = encoder.encode(metadataText({ ...metadata, 'last-updated-ms': updatedMs }))
      const path = await this.#draft(name).put('metadata', METADATA, bytes)
      files[name] = { key: keyOfPath(topicId, path), crc32c: crypto.crc32c(bytes) }
    }
    const head = { series: this.#head.series, version, madeMs, tables: files as Head['tables'] }
    await this.#deps.confirm()
    this.#token = await this.#swap(icebergHeadKey(topicId), encodeHead(head), this.#token)
    this.#head = head
    this.tables = tables
  }

  async #checkHead(): Promise<void> {
    const { store, topicId } = this.#deps
    if ((await store.head(icebergHeadKey(topicId)))?.token !== this.#token) throw overtaken()
  }

  async #swap(key: string, bytes: Uint8Array, token: ObjectToken | null): Promise<ObjectToken> {
    const condition =
      token === null ? { kind: 'absent' as const } : { kind: 'match' as const, token }
    const result = await this.#deps.store.put(key, bytes, { condition })
    if (result.outcome !== 'ok') throw overtaken()
    return result.token
  }
}

const overtaken = (): OperatingError =>
  new OperatingError('fenced', 'Cannot change the Iceberg table: its head has changed')
