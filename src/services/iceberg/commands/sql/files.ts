// Gathers a topic's records as local Parquet files. The files of its Iceberg table are taken as
// they are. The records after them are converted as the table's writer would, so that a topic has
// the same columns with and without a table.
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { MiB } from '../../../../base/units.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import type { ObjectStore } from '../../../../ports/object-store.ts'
import { buildBatch, type NewRecord } from '../../../../record/builder.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { Times } from '../../../../ports/upstream.ts'
import type { Codecs } from '../../../schemas/core/codec/codec.ts'
import type { SchemaKey } from '../../../schemas/core/codec/framing.ts'
import type { Origins } from '../../../schemas/ports/origins.ts'
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { FIRST_COLUMNS, holdsText, type Columns } from '../../core/format/columns.ts'
import { ANY_DAY, type FileFacts } from '../../core/format/manifest.ts'
import { damaged } from '../../core/head.ts'
import { REQUESTS_MAX, readTables, type TableContents } from '../../core/reader.ts'
import { convert, type ConvertTools, type Slice } from '../../core/rows/convert.ts'
import { DAY_MS } from '../../core/rows/day-files.ts'
import { evolve } from '../../core/rows/evolve.ts'
import { isNumbered, withJsonNames } from '../../core/rows/identity.ts'
import { membersOf, type Row } from '../../core/rows/source.ts'
import { historyFor, idOf, type Lineage } from '../../core/rows/history.ts'
import { withAllVersions } from '../../core/rows/unread.ts'
import { Subjects, VERSIONS, lastVersions, type Version } from '../../core/rows/versions.ts'
import { idsToVouch, vouched, withLinks } from '../../core/rows/vouch.ts'
import type { Logs, Piece, Registry, Topic } from './logs.ts'

/** The records of one conversion. */
const JOB_BYTES = 16 * MiB
/** The records of each partition that show the columns, if the selected times have none. */
const SAMPLE_RECORDS = 100
/** A restore leaves gaps that a batch cannot span. */
const OFFSET_DELTA_MAX = 2 ** 30

/** The sources of a query. */
export interface Sources {
  readonly logs: Logs
  /** The bucket with the Iceberg tables, or null. */
  readonly store: ObjectStore | null
  readonly tools: RecordTools
  readonly folder: string
  readonly registry: Registry
  /** Reports what has been read since the last call. */
  readonly onRead: (records: number, bytes: number) => void
}

/** A Parquet file on this machine. */
export interface LocalFile {
  readonly path: string
  readonly schemaId: number
}

/** A version, and the fields that it renames. */
export type Renaming = readonly [Version, readonly string[]]

/** The state from which a conversion continues. */
export interface Start {
  readonly columns: Columns
  /** Whether plain JSON is text, and is not read with a schema. */
  readonly takesText: boolean
  /** Says what could not be read. Each note is a clause. */
  readonly notes: readonly string[]
}

/** The files of a topic. Each record in the selected times is a row in one of them. */
export interface TopicFiles extends Start {
  /** The versions that would rename fields if skipped records had them. */
  readonly unread: readonly Renaming[]
  readonly files: readonly LocalFile[]
  /** The records that do not fit the columns. */
  readonly deadLetters: readonly LocalFile[]
}

const overlaps = ({ day }: FileFacts, times: Times | null): boolean =>
  times === null ||
  day === ANY_DAY ||
  (day !== null && day * DAY_MS < times.toMs && (day + 1) * DAY_MS > times.fromMs)

class Gatherer implements TopicFiles {
  columns = FIRST_COLUMNS
  /** Without a table, no schema changes the answers about plain JSON. */
  takesText = true
  unread: readonly Renaming[] = []
  readonly notes: string[] = []
  readonly files: LocalFile[] = []
  readonly deadLetters: LocalFile[] = []
  readonly #sources: Sources
  readonly #name: string
  readonly #schemas = new Map<SchemaKey, SchemaSource | null>()
  readonly #codecs = new Map<SchemaSource, Codecs>()
  readonly #forbidden = new Set<string>()
  #subjects: Subjects | undefined
  /** Set once plain JSON has wanted them. */
  #versions: readonly Version[] | undefined
  /** Fetched with the first schema, so before any record is decoded with one. */
  #origins: Origins | null | undefined
  #slices: (Slice & { readonly batch: Uint8Array })[] = []
  #bytes = 0

  constructor(sources: Sources, name: string) {
    this.#sources = sources
    this.#name = name
  }

  async #save({ origin }: FileFacts, content: Uint8Array): Promise<LocalFile> {
    const path = join(this.#sources.folder, `${crypto.randomUUID()}.parquet`)
    await writeFile(path, content)
    return { path, schemaId: origin.schemaId }
  }

  /** DuckDB reads a directory in place. It verifies no checksum. */
  async take(store: ObjectStore, files: TableContents['files'], into: LocalFile[]): Promise<void> {
    const { tools, onRead } = this.#sources
    await forEachConcurrent(files, REQUESTS_MAX, async (file) => {
      const bytes = (await store.get(file.key))?.bytes
      if (bytes === undefined || tools.crypto.crc32c(bytes) !== file.origin.crc32c)
        throw damaged(file.key)
      if (store.traits.kind === 'file') {
        const path = join(fileURLToPath(store.traits.url), file.key)
        into.push({ path, schemaId: file.origin.schemaId })
      } else into.push(await this.#save(file, bytes))
      onRead(file.rows, file.bytes)
    })
  }

  /** Copies the records whose timestamps `takes` accepts. */
  async add({ partition, records }: Piece, takes: (timestampMs: number) => boolean): Promise<void> {
    let [taken, from, count, bytes] = [[] as NewRecord[], 0, 0, 0]
    const seal = (): void => {
      if (taken.length === 0) return
      const batch = buildBatch(taken, { baseOffset: from }, this.#sources.tools)
      this.#slices.push({ partition, from, batch })
      this.#bytes += batch.length
      taken = []
    }
    for (const { offset, timestampMs, key, value, headers } of records) {
      count++
      bytes += (key?.length ?? 0) + (value?.length ?? 0)
      if (!takes(timestampMs)) continue
      if (offset - from > OFFSET_DELTA_MAX) seal()
      if (taken.length === 0) from = offset
      taken.push({ timestampMs, key, value, headers, offsetDelta: offset - from })
    }
    seal()
    this.#sources.onRead(count, bytes)
    if (this.#bytes >= JOB_BYTES) await this.flush()
  }

  async #fetch(key: SchemaKey): Promise<void> {
    const { registry } = this.#sources
    this.#origins ??= await registry.origins(this.#name)
    // Any producer can name any id, so one record must not end the query.
    const unlessForbidden = (error: unknown): null => {
      if ((error as { status?: number }).status !== 403) throw error
      this.notes.push(`you may not read the schema ${key}, so it counts as unknown`)
      return null
    }
    const source =
      key === VERSIONS ? null : await registry.source(key, this.#name).catch(unlessForbidden)
    if (key !== VERSIONS)
      this.#schemas.set(key, source && { ...(typeof key === 'number' && { id: key }), ...source })
    const load = (subject: string): Promise<Version[]> =>
      lastVersions((at) => registry.version(subject, at, true)).catch((error: unknown) => {
        // Records with ids can do without a subject that is forbidden.
        if (key === VERSIONS || (error as { status?: number }).status !== 403) throw error
        this.#forbidden.add(subject)
        return []
      })
    const own = `${this.#name}-value`
    if (key === VERSIONS) this.#versions = await load(own)
    this.#subjects ??= new Subjects(this.#name, this.#versions ?? (await load(own)))
    await this.#subjects.add([this.#schemas.get(key) ?? null], load)
  }

  /** Checks the names of the fields. If no record was decoded, the table's writer has done so. */
  async vouch(): Promise<void> {
    if (this.#subjects === undefined) return
    const ids = idsToVouch(this.columns)
    for (const id of ids) if (!this.#subjects.found.has(id)) await this.#fetch(id)
    this.columns = vouched(this.columns, this.#subjects)
    for (const subject of ids.length > 0 ? this.#forbidden : [])
      this.notes.push(`renames cannot be checked without the right to read the subject ${subject}`)
  }

  async #latest(): Promise<Row | null> {
    const source = await this.#sources.registry.version(`${this.#name}-value`)
    return source && membersOf((await this.#compiler())(source).codec().shape)
  }

  /** Adds the columns of the topic's latest schema, if it has one. */
  async addLatestColumns(): Promise<void> {
    const row = await this.#latest()
    if (row !== null) this.columns = evolve(this.columns, row, 0).columns
  }

  /** A table knows no `json_name` of an unused version, nor any that an older release has seen. */
  async addJsonNames(): Promise<void> {
    const hasText = holdsText(this.columns) || this.deadLetters.length > 0
    const hasProtobuf = this.columns.fields[0]?.some(({ owners }) => owners.some(isNumbered))
    const row = hasText && hasProtobuf === true ? await this.#latest() : null
    if (row !== null) this.columns = withJsonNames(this.columns, row.whole.source)
  }

  get #lineage(): Lineage {
    return historyFor(
      this.#subjects ?? new Subjects(this.#name, []),
      this.columns,
      this.#schemas.values(),
    )
  }

  /** Returns the columns with the fields of unread versions, and those of them that rename. */
  async withVersions(): Promise<[Columns, Renaming[]]> {
    const subjects = this.#subjects
    if (subjects === undefined) return [this.columns, []]
    const { ranks, ownRanks, withdrawn } = this.#lineage
    const versions = subjects.named.flatMap((all) =>
      all.filter(({ id = 0, version }) => version <= (all[0]?.version ?? 0) && !withdrawn.has(id)),
    )
    if (versions.length === 0) return [this.columns, []]
    const used = new Set(Array.from(this.#schemas.values(), idOf))
    const history = { versions, ranks, ownRanks, compile: await this.#compiler() }
    const [columns, skipped] = withAllVersions(history, this.columns)
    return [
      withLinks(columns, this.columns, subjects),
      [...skipped].filter(([{ id = 0 }]) => !used.has(id)),
    ]
  }

  async #compiler(): Promise<ConvertTools['compile']> {
    const { compileCodecs } = await import('../../../schemas/core/codec/compile.ts')
    return (source) => {
      const codecs = this.#codecs.get(source) ?? compileCodecs(source, this.#origins?.decimalForm)
      this.#codecs.set(source, codecs)
      return codecs
    }
  }

  async flush(): Promise<void> {
    if (this.#slices.length === 0) return
    const compile = await this.#compiler()
    while (this.#slices.length > 0) {
      const slices = this.#slices
      const job = {
        kind: 'convert',
        slices,
        columns: this.columns,
        schemas: this.#schemas,
        origins: this.#origins,
        hasSubject: false,
        takesText: this.takesText,
        versions: this.#versions,
        ...this.#lineage,
      } as const
      const views = slices.map(({ batch }) => batch)
      const { columns, stop, wanted, ...made } = convert(job, views, {
        ...this.#sources.tools,
        compile,
      })
      // The schemas of later records can rename the fields of earlier ones.
      for (const key of wanted) await this.#fetch(key)
      if (wanted.length > 0) continue
      this.columns = columns
      for (const kind of ['files', 'deadLetters'] as const) {
        for (const file of made[kind]) this[kind].push(await this.#save(file, file.content))
      }
      const rest = stop === null ? [] : slices.slice(stop.slice)
      this.#slices = rest.map((slice, at) =>
        at === 0 && stop ? { ...slice, from: stop.offset } : slice,
      )
    }
    this.#bytes = 0
  }
}

/** Says why a table may have other rows than the brokers' log, as after a start from a backup. */
async function doubtsOfTable(
  { logs }: Sources,
  topic: Topic,
  table: TableContents,
): Promise<string[]> {
  if (logs.storeError === undefined) return []
  const isAhead = async (next: number, partition: number): Promise<boolean> =>
    partition >= topic.partitions || next > (await logs.range(topic, partition)).to
  const ahead = (await Promise.all(table.nextOffsets.map(isAhead))).indexOf(true)
  const cause = ahead < 0 ? await logs.storeError(topic) : `It is ahead in partition ${ahead}`
  return cause === null ? [] : [`its Iceberg table may differ from the log. ${cause}`]
}

/** Reads the table's files and the later records, as far as they may lie within `times`. */
export async function gatherFiles(
  sources: Sources,
  topic: Topic,
  times: Times | null,
  usesFields: boolean,
  first?: Start,
): Promise<TopicFiles> {
  const { logs, store } = sources
  const gatherer = new Gatherer(sources, topic.name)
  if (first) Object.assign(gatherer, first)
  const tables = store && (await readTables(store, topic.id))
  if (store !== null && tables !== null) {
    const { topics: table, dead_letters: refused } = tables
    gatherer.notes.push(...(await doubtsOfTable(sources, topic, table)))
    gatherer.columns = table.columns
    gatherer.takesText = table.files.length === 0
    const files = table.files.filter((file) => overlaps(file, times))
    const [smallest] = table.files.toSorted((a, b) => a.bytes - b.bytes)
    await gatherer.take(store, files.length === 0 && smallest ? [smallest] : files, gatherer.files)
    await gatherer.take(
      store,
      refused.files.filter((file) => overlaps(file, times)),
      gatherer.deadLetters,
    )
  }
  if (store !== null && tables === null && (await logs.hasTable(topic)))
    gatherer.notes.push('this store lacks its Iceberg table, which can have more rows than the log')
  const read = async (
    within: Times | null,
    countMax: number,
    takes: (ms: number) => boolean,
  ): Promise<void> => {
    const ranges = Array.from({ length: topic.partitions }, async (_, partition) => {
      const { from, to } = await logs.range(topic, partition, within)
      return {
        partition,
        from: Math.max(from, to - countMax, tables?.topics.nextOffsets[partition] ?? 0),
        to,
      }
    })
    const due = (await Promise.all(ranges)).filter(({ from, to }) => from < to)
    for await (const piece of logs.read(topic, due, within)) await gatherer.add(piece, takes)
    await gatherer.flush()
  }
  const isSelected = (ms: number): boolean =>
    times === null || (ms >= times.fromMs && ms < times.toMs)
  await read(times, Infinity, isSelected)
  // Columns are found in rows. The query's own condition removes these again.
  if (times !== null && gatherer.files.length === 0)
    await read(null, SAMPLE_RECORDS, (ms) => !isSelected(ms))
  if (usesFields) await gatherer.vouch()
  // A table has seen all its records, and its readers must find the same names here.
  if (usesFields && tables === null) {
    let [columns, renaming] = await gatherer.withVersions()
    if (times !== null && renaming.length > 0) {
      await read(null, SAMPLE_RECORDS, (ms) => !isSelected(ms))
      await gatherer.vouch()
      ;[columns, renaming] = await gatherer.withVersions()
      // The table that a second gathering starts from has seen them all.
      if (first === undefined) gatherer.unread = renaming
    }
    gatherer.columns = columns
  }
  // Without rows the topic may have no schema, and a table needs none, so the registry may fail.
  if (usesFields && gatherer.files.length === 0)
    await gatherer.addLatestColumns().catch(() => undefined)
  else if (usesFields && tables !== null) await gatherer.addJsonNames().catch(() => undefined)
  return gatherer
}
