// Reads tables as an engine does, and builds the batches of tests.
import { parquetReadObjects } from 'hyparquet'
import { must } from '../../../src/base/assert.ts'
import { concatBytes } from '../../../src/base/bytes.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { TableName } from '../../../src/services/iceberg/core/head.ts'
import { readTable } from '../../../src/services/iceberg/core/reader.ts'
import { compileCodecs } from '../../../src/services/schemas/core/codec/compile.ts'
import { prefixOf } from '../../../src/services/schemas/core/codec/framing.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { JOB_TOOLS } from '../../sim/iceberg-jobs.ts'
import type { SimBucket } from '../../sim/object-store.ts'

/** A row, by column name. */
export type Row = Readonly<Record<string, unknown>>

/** Reads a bucket at once and without faults. */
export const peeking = (bucket: SimBucket): Pick<ObjectStore, 'get'> => ({
  get(key) {
    const bytes = bucket.peek(key)
    return Promise.resolve(bytes && { bytes, token: '' })
  },
})

/** Decodes a Parquet file with hyparquet. */
export function rowsOfFile(content: Uint8Array): Promise<Row[]> {
  const ZSTD = (bytes: Uint8Array, size: number): Uint8Array =>
    JOB_TOOLS.compression.decompress('zstd', bytes, size)
  return parquetReadObjects({ file: new Uint8Array(content).buffer, compressors: { ZSTD } })
}

/** Returns the rows of a table's current snapshot, in no order. */
export async function rowsOfTable(
  store: Pick<ObjectStore, 'get'>,
  topicId: string,
  table: TableName = 'topics',
): Promise<Row[]> {
  const rows: Row[] = []
  for (const { key } of (await readTable(store, topicId, table))?.files ?? []) {
    rows.push(...(await rowsOfFile(must(await store.get(key), 'A listed file exists').bytes)))
  }
  return rows
}

/** Returns an Avro record schema. A field is a name and a type, and maybe further attributes. */
export const avro = (
  ...fields: readonly (readonly [string, unknown, object?])[]
): SchemaSource => ({
  type: 'AVRO',
  references: [],
  text: JSON.stringify({
    type: 'record',
    name: 'Event',
    fields: fields.map(([name, type, more]) => ({ name, type, ...more })),
  }),
})

/** Returns a function that encodes JSON as Confluent's serializers do. */
export function serializer(id: number, source: SchemaSource): (json: unknown) => Uint8Array {
  const codecs = compileCodecs(source)
  const prefix = prefixOf(id, codecs.hasIndexes ? [0] : null)
  return (json) => {
    const text = typeof json === 'string' ? json : JSON.stringify(json)
    return concatBytes([prefix, codecs.codec().fromJson(text)])
  }
}
