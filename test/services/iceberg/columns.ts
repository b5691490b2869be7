// A table in memory that takes one value at a time. DuckDB reads its files by their column ids.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DuckDBInstance } from '@duckdb/node-api'
import { afterAll, expect } from 'vitest'
import { concatBytes } from '../../../src/base/bytes.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import {
  FIRST_COLUMNS,
  stateOf,
  stateText,
} from '../../../src/services/iceberg/core/format/columns.ts'
import type { Columns, Schema } from '../../../src/services/iceberg/core/format/columns.ts'
import { convert } from '../../../src/services/iceberg/core/rows/convert.ts'
import { columnsForRebuild } from '../../../src/services/iceberg/core/rows/review.ts'
import { compileCodecs } from '../../../src/services/schemas/core/codec/compile.ts'
import { prefixOf } from '../../../src/services/schemas/core/codec/framing.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { JOB_TOOLS } from '../../sim/iceberg-jobs.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'

const directory = newFolder('columns')
const instance = await DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false' })
const duckdb = await instance.connect()
let written = 0
afterAll(() => {
  duckdb.closeSync()
  instance.closeSync()
  removeFolder(directory)
})

/** The id of a schema (its place in the list, from 1), a value as JSON, and a message's index. */
export type Sent = readonly [id: number, json: unknown, message?: number]

/** Returns a Protobuf schema. */
export const proto = (text: string): SchemaSource => ({
  type: 'PROTOBUF',
  references: [],
  text: `syntax = "proto3"; ${text}`,
})

/** Returns a JSON Schema of an object. */
export const object = (properties: object): SchemaSource => ({
  type: 'JSON',
  references: [],
  text: JSON.stringify({ type: 'object', properties }),
})

/** Converts each value in its own job, and expects no dead letter. */
export class Filled {
  columns: Columns
  readonly #schemas: readonly SchemaSource[]
  readonly #sent: readonly Sent[]
  readonly #files: { path: string; schema: Schema }[] = []

  constructor(schemas: readonly SchemaSource[], sent: readonly Sent[], columns = FIRST_COLUMNS) {
    this.columns = columns
    this.#schemas = schemas
    this.#sent = sent
    for (const each of sent) this.#add(each)
  }

  #add([id, json, message = 0]: Sent): void {
    const source = this.#schemas[id - 1] as SchemaSource
    const codecs = compileCodecs(source)
    const text = typeof json === 'string' ? json : JSON.stringify(json)
    const prefix = prefixOf(id, codecs.hasIndexes ? [message] : null)
    const value = concatBytes([prefix, codecs.codec([message]).fromJson(text)])
    const batch = buildBatch([{ timestampMs: 0, key: null, value }], {}, JOB_TOOLS)
    const job = { slices: [{ partition: 0, from: 0 }], schemas: new Map([[id, source]]) }
    const { files, deadLetters, columns } = convert(
      { ...job, kind: 'convert', columns: this.columns, hasSubject: true },
      [batch],
      JOB_TOOLS,
    )
    expect(deadLetters).toEqual([])
    this.columns = { ...columns, ...stateOf(stateText(columns)) }
    const path = join(directory, `${written++}.parquet`)
    writeFileSync(path, files[0]?.content ?? '')
    this.#files.push({ path, schema: columns.schema })
  }

  /** Converts the same values again, as a rebuild does. */
  rebuilt(): Filled {
    return new Filled(this.#schemas, this.#sent, columnsForRebuild(this.columns))
  }

  /** Returns the values that are not null, as DuckDB prints them, under their present names. */
  async rows(): Promise<Record<string, unknown>[]> {
    const names = new Map(this.columns.schema.fields.map(({ id, name }) => [id, name]))
    const rows = []
    for (const { path, schema } of this.#files) {
      const [row = []] = (
        await duckdb.runAndReadAll(`SELECT COLUMNS(*)::VARCHAR FROM '${path}'`)
      ).getRows()
      const entries = schema.fields.map(({ id }, at) => [names.get(id), row[at]] as const)
      rows.push(Object.fromEntries(entries.slice(5).filter(([, value]) => value !== null)))
    }
    return rows
  }
}
