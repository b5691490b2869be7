// Avro container files of one uncompressed block, for manifests and manifest lists. It has only the
// types that those need. An Avro library would drop the field ids from the header's schema.
import { equalBytes } from '../../../../base/bytes.ts'
import { crc32c } from '../../../../base/crc32c.ts'
import { FormatError } from '../../../../base/errors.ts'
import { Reader } from '../../../../base/reader.ts'
import { Writer } from '../../../../base/writer.ts'

/** A type in Avro's JSON form. A record's value is an array in the order of its fields. */
export type AvroType =
  | 'boolean'
  | 'int'
  | 'long'
  | 'string'
  | 'bytes'
  | readonly ['null', AvroType]
  | { readonly type: 'int'; readonly logicalType: 'date' }
  | { readonly type: 'array'; readonly items: AvroType; readonly [attribute: string]: unknown }
  | { readonly type: 'record'; readonly name: string; readonly fields: readonly AvroField[] }

/** A field with its Iceberg id. */
export interface AvroField {
  readonly name: string
  readonly 'field-id': number
  readonly type: AvroType
}

const MAGIC = Uint8Array.of(0x4f, 0x62, 0x6a, 1)
const SYNC_BYTES = 16
const encoder = new TextEncoder()

/** Creates a record type from rows of id, name and type. */
export const record = (name: string, ...fields: [number, string, AvroType][]): AvroType => ({
  type: 'record',
  name,
  fields: fields.map(([id, name, type]) => {
    return { name, 'field-id': id, type, ...(Array.isArray(type) && { default: null }) }
  }),
})

/** Avro writes a map like an array of pairs. */
const HEADER: AvroType = {
  type: 'array',
  items: record('entry', [0, 'key', 'string'], [0, 'value', 'string']),
}

function write(out: Writer, type: AvroType, value: unknown): void {
  if (type === 'boolean') out.bool(value as boolean)
  else if (type === 'string') write(out, 'bytes', encoder.encode(value as string))
  else if (type === 'bytes') {
    out.varlong((value as Uint8Array).length)
    out.raw(value as Uint8Array)
  } else if (typeof type === 'string') out.varlong(value as number)
  else if (!('type' in type)) {
    out.varlong(value === null ? 0 : 1)
    if (value !== null) write(out, type[1], value)
  } else if (type.type === 'int') out.varlong(value as number)
  else if (type.type === 'record') {
    type.fields.forEach((field, at) => write(out, field.type, (value as unknown[])[at]))
  } else {
    const items = value as unknown[]
    if (items.length > 0) out.varlong(items.length)
    for (const item of items) write(out, type.items, item)
    out.varlong(0)
  }
}

function read(from: Reader, type: AvroType): unknown {
  if (type === 'boolean') return from.bool()
  if (type === 'string') return from.text(from.varlong())
  if (type === 'bytes') return from.raw(from.varlong())
  if (typeof type === 'string') return from.varlong()
  if (!('type' in type)) return from.varlong() === 0 ? null : read(from, type[1])
  if (type.type === 'int') return from.varlong()
  if (type.type === 'record') return type.fields.map((field) => read(from, field.type))
  const items: unknown[] = []
  for (let count = from.varlong(); count > 0; count = from.varlong()) {
    while (count-- > 0) items.push(read(from, type.items))
  }
  return items
}

/** The sync marker is free to choose, so it holds the checksum of the header and the rows. */
function syncOf(headerView: Uint8Array, rowsView: Uint8Array): Uint8Array {
  const sum = crc32c(rowsView, crc32c(headerView)).toString(16).padStart(8, '0')
  return encoder.encode(`crc32c: ${sum}`)
}

/** Encodes a container file. */
export function encodeAvro(
  type: AvroType,
  header: Readonly<Record<string, string>>,
  rows: readonly unknown[],
): Uint8Array {
  const [out, block] = [new Writer(), new Writer()]
  for (const row of rows) write(block, type, row)
  out.raw(MAGIC)
  const own = { 'avro.schema': JSON.stringify(type), 'avro.codec': 'null' }
  write(out, HEADER, Object.entries({ ...own, ...header }))
  const sync = syncOf(out.bytes(), block.bytes())
  out.raw(sync)
  if (rows.length > 0) {
    out.varlong(rows.length)
    write(out, 'bytes', block.bytes())
    out.raw(sync)
  }
  return out.copy()
}

/** Decodes a file of `encodeAvro`. Bytes in the rows are views. Throws FormatError. */
export function decodeAvro(
  typeOf: (header: ReadonlyMap<string, string>) => AvroType,
  bytes: Uint8Array,
): { readonly header: ReadonlyMap<string, string>; readonly rows: unknown[] } {
  const from = new Reader(bytes, MAGIC.length)
  const header = new Map(read(from, HEADER) as [string, string][])
  const headerView = bytes.subarray(0, from.at)
  const sync = from.raw(SYNC_BYTES)
  let count = from.left > 0 ? from.varlong() : 0
  const block = new Reader(from.raw(count > 0 ? from.varlong() : 0))
  const rows: unknown[] = []
  if (!equalBytes(sync, syncOf(headerView, block.bytes))) throw new FormatError('Wrong checksum')
  for (const type = typeOf(header); count > 0; count--) rows.push(read(block, type))
  if (block.left > 0) throw new FormatError('Wrong row count')
  return { header, rows }
}
