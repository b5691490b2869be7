// Commits to a topic's two tables, exactly once. A commit writes new objects under unique keys, and
// then replaces the head if it is unchanged. Rows and next offsets thus change together, and of two
// writers that start from one version only one succeeds. No lease or epoch is needed for safety.
//
// After any failed commit the outcome is unknown. The caller drops the writer and opens another,
// which reads the offsets from the bucket.
//
// A rebuild fills a second pair of tables under the same head. One commit then swaps the pairs.
//
// Invariants:
//   - The last snapshot that a commit shows to readers is an append.
//   - A broken writer adds no row to the tables that readers see.
//   - The head names staged tables exactly while the writer holds some.
//   - A commit removes only files of the current snapshot (table.ts).
//   - Each record of a conversion is one row or one dead letter (rows/convert.ts).
//   - No column id is used twice, and only a rebuild drops a column (rows/evolve.ts).
import { assert, must } from '../../../base/assert.ts'
import { hex } from '../../../base/bytes.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { ObjectStore, ObjectToken } from '../../../ports/object-store.ts'
import { deleteKeys, listUnordered } from '../../../tier/bucket/bulk-operations.ts'
import { icebergPrefix } from '../../../tier/keys.ts'
import { DEAD_LETTER_COLUMNS, FIRST_COLUMNS } from './format/columns.ts'
import { columnsOf, emptyMetadata, holding, metadataText, readableOf } from './format/metadata.ts'
import { COMPACTED, HOLES, epochsOf, withoutExpired, type Metadata } from './format/metadata.ts'
import { TABLES, damaged, decodeHead, encodeHead, icebergHeadKey } from './head.ts'
import { readCommitted, readMetadata } from './head.ts'
import type { Head, MetadataFiles, TableName } from './head.ts'
import { contentsOf, keyOfPath, type TableContents } from './reader.ts'
import { columnsForRebuild } from './rows/review.ts'
import { Table, type Change, type Draft, type Place } from './table.ts'

/** The most objects that one sweep deletes. */
const SWEEP_MAX = 100_000
/** An older unfinished upload belongs to a dead writer. */
const UPLOAD_MS_MAX = 3_600_000
const METADATA = 'metadata.json'
/** Readers need only the newest metadata file, and each holds all snapshots. */
const METADATA_FILES_MAX = 100
/** The most sequence numbers that one commit takes. */
const STEPS_MAX = 2
const NAME = /\/iceberg\/(\w+)\/(?:data|metadata)\/(\d+)-([0-9a-f]+)-[0-9a-f]+\.[\w.]+$/

const encoder = new TextEncoder()

/** Dependencies of a TableWriter. */
export interface WriterDeps extends Place {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly crypto: Crypto
  /** Throws unless this cluster still owns the bucket. */
  confirm(): Promise<void>
}

/** The two tables of a topic. */
export type Tables = Readonly<Record<TableName, Table>>

/** The tables that readers see, or those of a rebuild. */
export type Side = 'tables' | 'staged'

/** The `iceberg.rebuild.id` of a topic, and whether that rebuild is pending and may lose rows. */
export interface RebuildRequest {
  readonly id: number
  readonly mayLose: boolean
}

/** What a commit changes. `staged` is null to end a rebuild. */
interface Next {
  readonly tables?: Tables
  readonly staged?: { readonly id: number; readonly tables: Tables } | null
  readonly rebuilt?: number
  /** The sequence numbers that the commit's snapshots take. */
  readonly steps?: number
}

/** Returns the URL by which engines know a store. */
export function engineUrl({ traits }: Pick<ObjectStore, 'traits'>): string {
  const host = traits.host?.replace(/(\.privatelink)?\.blob\./, '.dfs.')
  const abfss = `abfss://$2@${host ?? '$1.dfs.core.windows.net'}`
  return traits.url.replace(/^az:\/\/([^/]+)\/([^/]+)/, abfss).replace(/\/$/, '')
}

/** Turns damage into null, and throws any other error. */
export function unlessCorrupt(error: unknown): null {
  if (error instanceof OperatingError && error.kind === 'corrupt') return null
  throw error
}

/** The writer of a topic's tables. Its methods must not overlap. */
export class TableWriter {
  tables: Tables
  /** The tables that a rebuild is filling. They keep only their current snapshot. */
  staged: Tables | null = null
  /** Whether `tables` only stand in for damaged ones. Nothing but a rebuild may then go on. */
  isBroken = false
  readonly #deps: WriterDeps
  #head: Omit<Head, 'tables'> & { readonly tables?: MetadataFiles }
  #token: ObjectToken | null = null
  /** The metadata keys that this writer has put into the version hints, and the hints' tokens. */
  readonly #hinted: Partial<Record<TableName, { key: string; token: ObjectToken }>> = {}
  #sweptState = ''

  private constructor(deps: WriterDeps) {
    this.#deps = deps
    this.#head = { series: hex(deps.crypto.randomBytes(4)), version: 0, madeMs: 0 }
    this.tables = this.#empty()
  }

  /**
   * Reads the tables, or creates them. Metadata holds URLs, so a moved bucket gets a copy.
   * Throws `corrupt` for damaged tables, unless a rebuild may lose them.
   */
  static async open(deps: WriterDeps, rebuild?: RebuildRequest): Promise<TableWriter> {
    let found: TableWriter | null
    try {
      found = await TableWriter.find(deps)
    } catch (error) {
      unlessCorrupt(error)
      if (rebuild?.mayLose !== true) throw error
      return TableWriter.#salvage(deps)
    }
    // Older releases ignore the host of an Azure store.
    const stores = [deps.store, { traits: { ...deps.store.traits, host: undefined } }]
    const location = found?.tables.topics.metadata.location
    const isAt = (store: Pick<ObjectStore, 'traits'>): boolean =>
      location === `${engineUrl(store)}/${icebergPrefix(deps.topicId)}topics`
    if (found !== null && !found.#head.isCopy && stores.some(isAt)) return found
    const writer = new TableWriter(deps)
    writer.#token = found && found.#token
    await writer.#begin(deps.store, rebuild?.id ?? 0, rebuild?.mayLose === true)
    return writer
  }

  /** Copies the tables of another store into one that has none. It throws as `open` does. */
  static copy(from: ObjectStore, deps: WriterDeps, { id, mayLose }: RebuildRequest): Promise<void> {
    return new TableWriter(deps).#begin(from, id, mayLose)
  }

  /** Publishes new tables with the rows of `from`. With `rebuilds`, damaged ones give none. */
  async #begin(from: ObjectStore, rebuilt: number, rebuilds: boolean): Promise<void> {
    const { topicId, crypto } = this.#deps
    async function* copies(files: TableContents['files']) {
      for (const { key, day, rows, bytes, statistics, origin } of files) {
        const content = (await from.get(key))?.bytes
        if (content === undefined || crypto.crc32c(content) !== origin.crc32c) throw damaged(key)
        yield { day, rows, bytes, statistics, origin, content }
      }
    }
    const copy = async (): Promise<Next | null> => {
      const found = await readCommitted(from, topicId, TABLES)
      const tables = { ...this.tables }
      for (const [at, text] of found?.texts.entries() ?? []) {
        const [name, metadata] = [TABLES[at] as TableName, JSON.parse(text) as Metadata]
        const { files, ...place } = await contentsOf(from, topicId, text)
        if (metadata.snapshots.length === 0) continue
        const change = { ...place, epochs: epochsOf(metadata), added: [], streamed: copies(files) }
        const kept = Object.entries(metadata.properties).filter(
          ([key]) => key === HOLES || key === COMPACTED,
        )
        tables[name] = await tables[name].next(
          { operation: 'append', ...change, properties: Object.fromEntries(kept) },
          this.#draft(tables[name]),
        )
      }
      return found && { tables, rebuilt: found.head.rebuilt ?? 0 }
    }
    const next = await (rebuilds ? copy().catch(unlessCorrupt) : copy())
    await this.#publish(next ?? { rebuilt })
  }

  /** Reads the tables, whatever URL they name. Returns null if there are none. */
  static async find(deps: WriterDeps): Promise<TableWriter | null> {
    const found = await readCommitted(deps.store, deps.topicId, TABLES)
    if (found === null) return null
    const writer = new TableWriter(deps)
    writer.tables = await writer.#load(found.texts)
    await writer.#adopt(found.head, found.token)
    return writer
  }

  static async #salvage(deps: WriterDeps): Promise<TableWriter> {
    const key = icebergHeadKey(deps.topicId)
    const found = await deps.store.get(key)
    if (found === null) throw overtaken()
    const writer = new TableWriter(deps)
    const decode = (): Head => decodeHead(key, found.bytes)
    const head = await Promise.resolve().then(decode).catch(unlessCorrupt)
    writer.isBroken = true
    await writer.#adopt(
      head && !head.isCopy ? head : { ...writer.#head, tables: writer.#lostFiles },
      found.token,
    )
    return writer
  }

  /** A rebuild whose own tables are damaged starts again. */
  async #adopt(head: Head, token: ObjectToken): Promise<void> {
    const { staged, ...rest } = head
    this.#token = token
    if (staged !== undefined) {
      const read = async (name: TableName): Promise<string> => {
        const text = await readMetadata(this.#deps.store, staged.tables[name])
        if (text === null) throw damaged(staged.tables[name].key)
        return text
      }
      const loading = Promise.all(TABLES.map(read)).then((texts) => this.#load(texts))
      this.staged = await loading.catch(unlessCorrupt)
    }
    this.#head = this.staged === null ? rest : head
  }

  async #load(texts: readonly string[]): Promise<Tables> {
    const load = (at: number): Promise<Table> =>
      Table.load(this.#deps, JSON.parse(texts[at] ?? '') as Metadata)
    return { topics: await load(0), dead_letters: await load(1) }
  }

  #empty(first = FIRST_COLUMNS): Tables {
    const { store, topicId, crypto } = this.#deps
    const empty = (name: TableName, columns = first): Table => {
      const location = `${engineUrl(store)}/${icebergPrefix(topicId)}${name}`
      return new Table(this.#deps, emptyMetadata(crypto.uuid(), location, columns))
    }
    return { topics: empty('topics'), dead_letters: empty('dead_letters', DEAD_LETTER_COLUMNS) }
  }

  /** Names no object, so readers get an error and not an empty table. */
  get #lostFiles(): MetadataFiles {
    const lost = { key: `${icebergPrefix(this.#deps.topicId)}lost.${METADATA}`, crc32c: 0 }
    return { topics: lost, dead_letters: lost }
  }

  /** It rises with every commit. */
  get version(): number {
    return this.#head.version
  }

  /** The id of the last rebuild that has ended, or 0. */
  get rebuilt(): number {
    return this.#head.rebuilt ?? 0
  }

  /**
   * Adds a snapshot to each changed table, atomically. It always replaces the head.
   *
   * An empty append follows any other operation. A Spark stream can rest only on an append, and
   * would fail once the last one expires. Older releases read only the last snapshot, and would
   * take its deleted files for live ones.
   */
  async commit(changes: Partial<Record<TableName, Change>>, side: Side = 'tables'): Promise<void> {
    const tables = { ...must(this[side], 'A rebuild has begun') }
    assert(side === 'staged' || !this.isBroken, 'Only a rebuild changes broken tables')
    let steps = 1
    for (const name of TABLES) {
      const change = changes[name]
      if (change === undefined) continue
      let table = await tables[name].next(change, this.#draft(tables[name]))
      if (side === 'staged') table = table.with(withoutExpired(table.metadata, Infinity))
      else if (change.operation !== 'append') {
        steps = STEPS_MAX
        table = await table.next({ operation: 'append', added: [] }, this.#draft(table, steps))
      }
      const last = table.metadata.snapshots.at(-1)?.summary['operation']
      assert(side === 'staged' || last === 'append', 'Readers see an append last')
      tables[name] = table
    }
    const id = this.#head.staged?.id ?? 0
    await this.#publish(side === 'staged' ? { staged: { id, tables } } : { tables, steps })
  }

  /** Begins a rebuild with empty tables, unless this one has begun. */
  async stage(id: number): Promise<void> {
    if (this.#head.staged?.id === id) return
    const tables = this.#empty(columnsForRebuild(columnsOf(this.tables.topics.metadata)))
    await this.#publish({ staged: { id, tables } })
  }

  /** Forgets the tables of a rebuild. */
  async unstage(): Promise<void> {
    if (this.staged !== null) await this.#publish({ staged: null })
  }

  /** Makes the tables unreadable until a rebuild ends, and forgets those of an earlier rebuild. */
  async abandon(): Promise<void> {
    this.#head = { ...this.#head, tables: this.#lostFiles }
    this.isBroken = true
    await this.#publish({ staged: null })
  }

  /**
   * Ends a rebuild. The new tables share no snapshot with the old ones, so a stream fails and does
   * not get its rows again. Queries that have begun keep their files.
   */
  async promote(): Promise<void> {
    const tables = { ...must(this.staged, 'A rebuild has begun') }
    for (const name of TABLES) {
      const table = await tables[name].squashed(this.#draft(tables[name]))
      tables[name] = table.with(holding(table.metadata, readableOf(this.tables[name].metadata)))
    }
    await this.#publish({ tables, staged: null, rebuilt: this.#head.staged?.id ?? 0 })
    this.isBroken = false
  }

  /**
   * Removes the snapshots that were replaced before `beforeMs`, or up to `version`. A commit may
   * end long after its timestamp, so that only proves the age of the commits before it.
   */
  async expire(beforeMs: number, version = 0): Promise<void> {
    const tables = { ...this.tables }
    const proven = TABLES.flatMap((name) => readableOf(tables[name].metadata))
      .filter((snapshot) => snapshot['timestamp-ms'] < beforeMs)
      .reduce((last, snapshot) => Math.max(last, snapshot['sequence-number'] - STEPS_MAX), version)
    for (const name of TABLES) {
      tables[name] = tables[name].with(withoutExpired(tables[name].metadata, proven))
    }
    if (TABLES.some((name) => tables[name] !== this.tables[name])) await this.#publish({ tables })
  }

  /** Points the version hints at the current metadata. A late write cannot turn one back. */
  async hint(): Promise<void> {
    const { store } = this.#deps
    for (const name of TABLES) {
      const key = this.#head.tables?.[name].key ?? ''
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
    const horizonOf = (name: TableName): number => {
      const all = readableOf(this.tables[name].metadata)
      return all.length > 1 ? (all[0]?.['sequence-number'] ?? 0) : this.version
    }
    const state = [...TABLES.map(horizonOf), Math.floor(this.version / METADATA_FILES_MAX)].join()
    if (state === this.#sweptState) return
    const needed = await this.#neededKeys()
    const horizons = Object.fromEntries(TABLES.map((name) => [name, horizonOf(name)]))
    const garbage: string[] = []
    for await (const { key } of listUnordered(store, icebergPrefix(topicId))) {
      const [, table, version, series] = NAME.exec(key) ?? []
      if (table === undefined || needed.has(key)) continue
      const last = key.endsWith(METADATA) ? this.version - METADATA_FILES_MAX : 0
      const isOver =
        series !== this.#head.series || Number(version) <= Math.max(horizons[table] ?? 0, last)
      if (isOver && garbage.push(key) === SWEEP_MAX) break
    }
    // Another series in the listing could be a newer one.
    await this.#checkHead()
    await this.#deps.confirm()
    await deleteKeys(store, garbage)
    await store.dropUploads?.(icebergPrefix(topicId), this.#deps.clock.wallMs() - UPLOAD_MS_MAX)
    if (garbage.length < SWEEP_MAX) this.#sweptState = state
  }

  /** A rebuilt table can have files that are older than a held snapshot, and not in it. */
  async #neededKeys(): Promise<Set<string>> {
    const paths: string[][] = []
    const heads = [this.#head.tables, this.#head.staged?.tables]
    for (const name of TABLES) {
      for (const table of [this.tables[name], this.staged?.[name]]) {
        const [oldest] = table?.metadata.snapshots ?? []
        if (table === undefined || oldest === undefined) continue
        paths.push(await table.pathsOf(oldest))
        for (const [at, held] of readableOf(table.metadata).entries()) {
          if (held === oldest || (at > 0 && held.isFirst !== true)) continue
          paths.push((await table.pathsOf(held).catch(unlessCorrupt)) ?? [])
        }
      }
      paths.push(heads.flatMap((files) => files?.[name].key ?? []))
    }
    return new Set(paths.flat().map((path) => keyOfPath(this.#deps.topicId, path)))
  }

  #draft({ metadata }: Table, step = 1): Draft {
    const { store, topicId, clock, crypto } = this.#deps
    const { series, version, madeMs } = this.#head
    const prefix = `${String(version + step).padStart(10, '0')}-${series}`
    const lastMs = Math.max(madeMs, metadata.snapshots.at(-1)?.['timestamp-ms'] ?? 0)
    return {
      snapshotId: 1 + Number.parseInt(hex(crypto.randomBytes(6)), 16),
      sequence: version + step,
      // Engines refuse a history whose times go back.
      nowMs: Math.max(Math.floor(clock.wallMs()), lastMs + 1),
      put: async (folder, suffix, bytes) => {
        const name = `${prefix}-${hex(crypto.randomBytes(8))}.${suffix}`
        const path = `${metadata.location}/${folder}/${name}`
        await store.put(keyOfPath(topicId, path), bytes)
        return path
      },
    }
  }

  async #publish({ tables = this.tables, steps = 1, ...next }: Next): Promise<void> {
    const { topicId, crypto } = this.#deps
    const { series, tables: files, staged: before } = this.#head
    const { sequence: version, nowMs: madeMs } = this.#draft(tables.topics, steps)
    const filesOf = async (now: Tables, old: Tables | null, known?: MetadataFiles) => {
      const fileOf = async (name: TableName): Promise<MetadataFiles[TableName]> => {
        if (known !== undefined && now[name] === old?.[name]) return known[name]
        const draft = this.#draft(now[name], steps)
        const text = metadataText({ ...now[name].metadata, 'last-updated-ms': draft.nowMs })
        const bytes = encoder.encode(text)
        const path = await draft.put('metadata', METADATA, bytes)
        return { key: keyOfPath(topicId, path), crc32c: crypto.crc32c(bytes) }
      }
      return { topics: await fileOf('topics'), dead_letters: await fileOf('dead_letters') }
    }
    const staged = next.staged && {
      id: next.staged.id,
      tables: await filesOf(next.staged.tables, this.staged, before?.tables),
    }
    const kept = staged === undefined ? before : staged
    const head: Head = {
      series,
      version,
      madeMs,
      rebuilt: next.rebuilt ?? this.rebuilt,
      tables: await filesOf(tables, this.tables, files),
      ...(this.#head.isCopy && { isCopy: true }),
      ...(kept && { staged: kept }),
    }
    await this.#deps.confirm()
    this.#token = await this.#swap(icebergHeadKey(topicId), encodeHead(head), this.#token)
    this.#head = head
    this.tables = tables
    if (next.staged !== undefined) this.staged = next.staged?.tables ?? null
    assert(
      (this.staged === null) === (head.staged === undefined),
      'The head names the staged tables',
    )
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
