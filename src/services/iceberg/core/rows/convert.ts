// Converts committed batches to Parquet files. Every record becomes exactly one row: in the topic's
// table, or else in its dead-letter table, with the reason. The conversion stops early at a schema
// that the job lacks, and when its output reaches a limit.
import { assert } from '../../../../base/assert.ts'
import { equalBytes } from '../../../../base/bytes.ts'
import { FormatError } from '../../../../base/errors.ts'
import { MiB, offset as offsetOf } from '../../../../base/units.ts'
import type { RecordHeader } from '../../../../record/cursor.ts'
import * as header from '../../../../record/header.ts'
import { readBatch, type BatchRecord } from '../../../../record/reader.ts'
import type { RecordTools } from '../../../../record/section.ts'
import { stepsSpent } from '../../../schemas/core/codec/budget.ts'
import {
  PayloadError,
  orRefusal,
  type Codecs,
  type Typed,
} from '../../../schemas/core/codec/codec.ts'
import { takeDoubt, type Doubt } from '../../../schemas/core/codec/doubts.ts'
import {
  SCHEMA_HEADERS,
  schemaKeyOf,
  unframe,
  type SchemaKey,
} from '../../../schemas/core/codec/framing.ts'
import { checkOrigin } from '../../../schemas/core/codec/records.ts'
import type { Shape, Value } from '../../../schemas/core/shape.ts'
import { foreignClusters, type Origins } from '../../../schemas/ports/origins.ts'
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { DEAD_LETTER_COLUMNS, FIRST_COLUMNS, HAS_TEXT, type Columns } from '../format/columns.ts'
import type { BuiltFile } from '../parquet/file.ts'
import { DayFiles, isUtf8 } from './day-files.ts'
import { Inexact, evolve, type Feed } from './evolve.ts'
import { idOf, withUsed, withoutAliases, type Lineage } from './history.ts'
import { PlainJson } from './plain.ts'
import { withDoubt, withTypeDoubt } from './review.ts'
import { shredderOf, type Shredder } from './shred.ts'
import { TEXT, membersOf } from './source.ts'
import { withRenamesUpTo, type History } from './unread.ts'
import { VERSIONS } from './versions.ts'

/** The output of one job before compression. Small batches can expand to far more. */
const RAW_BYTES_MAX = 64 * MiB
/** The codecs' work in one job, some seconds. All tables of a broker may share one thread. */
const STEPS_MAX = 256_000_000
/** Likewise, the further versions that one job tries for plain JSON. */
const RETRIES_MAX = 300_000
/** Bounds the files of one job, if its schema changes often. */
const LEAVES_MAX = 20_000
/** The most unknown schemas that one job reports. */
export const WANTED_MAX = 1_000
/** Above the limit for produced batches of any usual `max.message.bytes`. */
const DECOMPRESSED_MAX = 512 * MiB

const SCHEMA_HEADER = new TextEncoder().encode(SCHEMA_HEADERS.value)
const NOTHING: Shape = { kind: 'null' }
const DEAD_LETTER: Shape = {
  kind: 'record',
  name: '',
  fields: [
    { name: 'value', shape: { kind: 'bytes' } },
    { name: 'reason', shape: { kind: 'string' } },
  ],
}

const isSchemaHeader = ({ key }: RecordHeader): boolean => equalBytes(key, SCHEMA_HEADER)

/** Whether a value starts like a JSON object or array. */
function isJson(value: Uint8Array): boolean {
  const first = value.find((byte) => byte !== 0x20 && (byte < 0x09 || byte > 0x0d))
  return (first === 0x7b || first === 0x5b) && isUtf8(value)
}

export { holdsText } from '../format/columns.ts'

/** The batches of one partition. Records below `from` are in the table already. */
export interface Slice {
  readonly partition: number
  readonly from: number
}

/** A conversion. Its input has one view of whole batches for each slice. */
export interface ConvertJob extends Partial<Lineage> {
  readonly kind: 'convert'
  readonly slices: readonly Slice[]
  readonly columns: Columns
  /** Null stands for a schema that the registry does not have. */
  readonly schemas: ReadonlyMap<SchemaKey, SchemaSource | null>
  /** Without them, all ids belong to the registry of `schemas`. */
  readonly origins?: Origins | null | undefined
  /** Whether the registry has a schema for the topic's values. */
  readonly hasSubject: boolean
  /** Whether values without a schema are text, whichever record comes first. */
  readonly takesText?: boolean
  /** The result of `lastVersions`, once a conversion has wanted it. */
  readonly versions?: readonly SchemaSource[] | undefined
  readonly listsRefusals?: boolean
}

/** A record that has become a dead letter. */
export interface Refusal {
  readonly partition: number
  readonly offset: number
  readonly reason: string
}

/** The result of a conversion. */
export interface Converted {
  readonly columns: Columns
  readonly files: readonly BuiltFile[]
  readonly deadLetters: readonly BuiltFile[]
  /** Empty unless the job lists them. */
  readonly refusals: readonly Refusal[]
  /** The slice and the offset of the first record that was not converted, or null. */
  readonly stop: { readonly slice: number; readonly offset: number } | null
  /** The schemas that the remaining records need and the job lacks. */
  readonly wanted: readonly SchemaKey[]
}

/** The ports of a conversion. `compile` throws SchemaError. */
export interface ConvertTools extends RecordTools {
  compile(source: SchemaSource, decimalForm?: string): Codecs
}

/** A table's files, and the shapes that were fitted into its columns. */
class Rows {
  columns: Columns
  readonly files: DayFiles
  readonly #fits = new Map<Shape, Feed | PayloadError>()
  readonly #shredders = new Map<Shape, Shredder>()
  readonly #history: History

  constructor(columns: Columns, tools: RecordTools, history: History) {
    this.#history = history
    this.columns = columns
    this.files = new DayFiles(columns.schema, tools)
  }

  /** Adds a row, or throws PayloadError. `id` is the rank of the shape's schema, or 0. */
  add(partition: number, record: BatchRecord, shape: Shape, value: Value, id = 0): void {
    for (;;) {
      const shredder = this.#shredders.get(shape) ?? this.#compile(shape, id)
      try {
        return this.files.add(partition, record, shredder, value)
      } catch (error) {
        if (!(error instanceof Inexact)) throw error
        this.#fits.set(shape, this.#fit(shape, id, error.columnId))
        this.#shredders.delete(shape)
      }
    }
  }

  #compile(shape: Shape, id: number): Shredder {
    const feed = this.#fits.get(shape) ?? orRefusal(() => this.#fit(shape, id))
    this.#fits.set(shape, feed)
    if (feed instanceof PayloadError) throw feed
    const shredder = shredderOf(this.files, feed)
    this.#shredders.set(shape, shredder)
    return shredder
  }

  #fit(shape: Shape, id: number, inexactId?: number): Feed {
    const { ownRanks } = this.#history
    const row = membersOf(shape, ownRanks.includes(id) ? ownRanks : [])
    const renamed = withRenamesUpTo(this.#history, this.columns, id)
    const { columns, feed } = evolve(renamed, row, id, inexactId)
    if (columns.schema !== this.columns.schema) {
      this.files.change(columns.schema)
      this.#shredders.clear()
    }
    const aliases = { ...columns.aliases, ...(shape === TEXT && { [HAS_TEXT]: 1 }) }
    this.columns = { ...columns, aliases }
    return feed
  }
}

class Conversion {
  readonly rows: Rows
  readonly deadLetters: Rows
  readonly refusals: Refusal[] = []
  readonly wanted = new Set<SchemaKey>()
  readonly #job: ConvertJob
  readonly #tools: ConvertTools
  readonly #codecs = new Map<SchemaSource, Codecs | PayloadError>()
  readonly #plain: PlainJson
  /** The ids of this job's rows. */
  readonly #used = new Set<number>()
  readonly #stepsEnd = stepsSpent() + STEPS_MAX

  constructor(job: ConvertJob, tools: ConvertTools) {
    this.#job = job
    this.#tools = tools
    this.#plain = new PlainJson(job.versions ?? [], (source) => this.#codecsOf(source).codec())
    const { renames: versions = [], ranks = new Map<number, number>(), ownRanks = [] } = job
    const compile = (source: SchemaSource): Codecs => this.#codecsOf(source)
    const history = { versions, ranks, ownRanks, compile }
    this.rows = new Rows(job.columns, tools, history)
    this.deadLetters = new Rows(DEAD_LETTER_COLUMNS, tools, history)
  }

  get isFull(): boolean {
    const a = this.rows.files
    const b = this.deadLetters.files
    if (stepsSpent() > this.#stepsEnd || this.#plain.retries > RETRIES_MAX) return true
    return a.rawBytes + b.rawBytes > RAW_BYTES_MAX || a.leafCount + b.leafCount > LEAVES_MAX
  }

  /** Adds the record's row, unless a schema is wanted. It then only looks for further ones. */
  add(partition: number, record: BatchRecord): void {
    try {
      this.#convert(partition, record)
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      this.refuse(partition, record, error.field === '' ? `value ${error.reason}` : error.message)
    }
  }

  refuse(partition: number, record: BatchRecord, reason: string): void {
    if (this.wanted.size > 0) return
    if (this.#job.listsRefusals) this.refusals.push({ partition, offset: record.offset, reason })
    this.deadLetters.add(partition, record, DEAD_LETTER, [record.value, `The ${reason}`])
  }

  #convert(partition: number, record: BatchRecord): void {
    const { value, headers } = record
    const framing = headers.findLast(isSchemaHeader)?.value ?? null
    const isFramed = framing !== null || (value?.[0] ?? 2) <= 1
    const needsSchema = value !== null && (isFramed || !this.#takesText)
    if (needsSchema && !isFramed && this.#job.versions?.length !== 0 && isJson(value)) {
      return this.#convertJson(partition, record, new TextDecoder().decode(value))
    }
    const key = needsSchema ? schemaKeyOf(value, framing) : null
    if (key !== null) checkOrigin(key, foreignClusters(this.#job.origins, partition, record))
    if (key !== null && !this.#job.schemas.has(key)) this.wanted.add(key)
    if (this.wanted.size > 0) return
    if (value === null) return this.rows.add(partition, record, NOTHING, null)
    if (key === null) {
      if (!isUtf8(value)) throw new PayloadError('has no schema and is not UTF-8')
      return this.rows.add(partition, record, TEXT, value)
    }
    const source = this.#job.schemas.get(key) ?? null
    if (source === null) {
      throw new PayloadError(`names the schema ${key}, which the registry does not have`)
    }
    if (source.refusal !== undefined) this.#doubt('context')
    const { codec, payloadView } = unframe(this.#codecsOf(source), value, framing)
    takeDoubt()
    const typed = codec.read(payloadView)
    this.#add(partition, record, typed, source, key)
    this.#doubt(codec.doubt)
  }

  #add(
    partition: number,
    record: BatchRecord,
    { shape, value }: Typed,
    source: SchemaSource,
    key?: SchemaKey,
  ): void {
    const id = typeof key === 'number' ? key : idOf(source)
    const doubt = takeDoubt()
    this.rows.add(partition, record, shape, value, this.#job.ranks?.get(id) ?? id)
    this.#doubt(doubt)
    if (this.#used.has(id)) return
    this.#used.add(id)
    this.rows.columns = withUsed(this.rows.columns, source, typeof key === 'string')
  }

  #doubt(doubt: Doubt | undefined): void {
    if (doubt) this.rows.columns = withTypeDoubt(this.rows.columns, doubt)
  }

  #convertJson(partition: number, record: BatchRecord, text: string): void {
    if (this.#job.versions === undefined) this.wanted.add(VERSIONS)
    if (this.wanted.size > 0) return
    takeDoubt()
    const [fit, doubts] = this.#plain.read(text)
    this.#add(partition, record, fit, fit.source)
    for (const path of doubts) this.rows.columns = withDoubt(this.rows.columns, path)
  }

  /** In a topic with schemas, a value without one is a mistake, unless the table began as text. */
  get #takesText(): boolean {
    const { aliases, lastId } = this.rows.columns
    if (this.#job.takesText === true) return true
    return HAS_TEXT in aliases || (lastId === FIRST_COLUMNS.lastId && !this.#job.hasSubject)
  }

  #codecsOf(source: SchemaSource): Codecs {
    let codecs = this.#codecs.get(source)
    if (codecs === undefined) {
      const { withdrawn, origins } = this.#job
      const own = withdrawn?.has(idOf(source)) ? withoutAliases(source) : source
      codecs = orRefusal(() => this.#tools.compile(own, origins?.decimalForm))
      this.#codecs.set(source, codecs)
    }
    if (codecs instanceof PayloadError) throw codecs
    return codecs
  }
}

/** Runs a conversion. It converts at least one record, unless it wants that record's schema. */
export function convert(
  job: ConvertJob,
  views: readonly Uint8Array[],
  tools: ConvertTools,
): Converted {
  const conversion = new Conversion(job, tools)
  const { rows, deadLetters, refusals, wanted } = conversion
  const source = { compression: tools.compression, decompressedMax: DECOMPRESSED_MAX }
  let stop: Converted['stop'] = null
  let count = 0
  slices: for (const [slice, { partition, from }] of job.slices.entries()) {
    const bytes = views[slice] as Uint8Array
    for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
      let next = Math.max(from, header.baseOffset(bytes, at))
      try {
        for (const record of readBatch(bytes, at, source)) {
          if (record.offset < from) continue
          const { isFull } = conversion
          if (!isFull) conversion.add(partition, record)
          if (isFull || wanted.size > 0) stop ??= { slice, offset: record.offset }
          else count++
          if (isFull || wanted.size >= WANTED_MAX) break slices
          next = record.offset + 1
        }
      } catch (error) {
        if (!(error instanceof FormatError)) throw error
        const value = bytes.subarray(at, at + header.batchLength(bytes, at))
        const times = { offset: offsetOf(next), timestampMs: header.maxTimestamp(bytes, at) }
        const batch = { ...times, key: null, value, headers: [], attributes: 0 }
        conversion.refuse(partition, batch, `value is an unreadable batch: ${error.message}`)
        if (wanted.size === 0) count++
      }
    }
  }
  const files = { files: rows.files.finish(), deadLetters: deadLetters.files.finish() }
  const made = [...files.files, ...files.deadLetters].reduce((sum, file) => sum + file.rows, 0)
  assert(made === count, 'Each record before the stop is one row or one dead letter')
  return { columns: rows.columns, ...files, refusals, stop, wanted: [...wanted] }
}
