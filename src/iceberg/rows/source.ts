// Maps a shape to the Iceberg types that can hold its values. Every column is optional, so that
// records of all versions of a schema fit one table. A union becomes a struct with one member for
// each branch. A value without an Iceberg type becomes JSON text.
//
// Symbols and names take no bytes in a payload, so their text is paid from the payload's budget.
import { spend } from '../../schema/codec/budget.ts'
import { PayloadError } from '../../schema/codec/codec.ts'
import { valueToJson } from '../../schema/codec/json-out.ts'
import type { Field, Shape, TimeUnit, Value } from '../../schema/shape.ts'
import type { Primitive } from '../format/columns.ts'

/** The most columns of a table, with nested ones. Records that share types can expand hugely. */
export const COLUMNS_MAX = 2_000
/** Deeper values become JSON text. Engines limit the nesting of schemas. */
const DEPTH_MAX = 12

/** A field of a record, or a branch of a union. */
export interface Member {
  readonly name: string
  /** Its former names and its Protobuf number. Only a number has a dot. */
  readonly aliases: readonly string[]
  /** Takes the member's value from that of its parent. */
  readonly pick: (parent: readonly Value[]) => Value
  readonly source: Source
}

/** A shape in Iceberg's terms. `convert` never gets null, and may throw PayloadError. */
export type Source =
  | { readonly type: Primitive; readonly convert?: (value: Value) => Value }
  | { readonly type: 'struct'; readonly members: readonly Member[] }
  | { readonly type: 'list'; readonly of: Source }
  | { readonly type: 'map'; readonly key: Source; readonly of: Source }

const TYPES: Readonly<Partial<Record<Shape['kind'], Primitive>>> = {
  boolean: 'boolean',
  int: 'int',
  long: 'long',
  float: 'float',
  double: 'double',
  date: 'date',
  string: 'string',
  uuid: 'string',
  json: 'string',
  bytes: 'binary',
  fixed: 'binary',
}

/** Creates the error of a schema that would exceed COLUMNS_MAX. */
export const tooWide = (): PayloadError =>
  new PayloadError(`has a schema that would give the table over ${COLUMNS_MAX} columns`)

function micros(value: bigint, unit: TimeUnit): bigint {
  if (unit === 'us') return value
  const scaled = unit === 'ms' ? value * 1000n : (value < 0n ? value - 999n : value) / 1000n
  if (BigInt.asIntN(64, scaled) === scaled) return scaled
  throw new PayloadError('has a time beyond 64 bits of microseconds')
}

function paid(symbol: Value): Value {
  spend((symbol as string).length)
  return symbol
}

/** Iceberg joins nested names with dots, and Parquet readers refuse an empty name. */
const columnName = (name: string): string => name.toWellFormed().replaceAll('.', '_') || '_'

/** Returns the top-level columns of a shape. Anything but a record is one column, `value`. */
export function membersOf(top: Shape): readonly Member[] {
  let count = 0
  const members = (shape: Shape, fields: readonly Field[], outer: readonly Shape[]): Member[] =>
    fields.flatMap(({ name, number, aliases = [], shape: inner }, at) => {
      const source = sourceOf(inner, [...outer, shape])
      if (source === null) return []
      const numbered = number !== undefined && 'name' in shape ? [`${shape.name}.${number}`] : []
      const pick: Member['pick'] =
        shape.kind === 'union'
          ? (parent) => (parent[0] === at ? (parent[1] as Value) : null)
          : (parent) => parent[at] as Value
      const former = [...aliases.map(columnName), ...numbered]
      return { name: columnName(name), aliases: former, pick, source }
    })
  /** Returns null for a shape without data. Parquet has no empty struct. */
  const sourceOf = (shape: Shape, outer: readonly Shape[]): Source | null => {
    if (shape.kind === 'optional') return sourceOf(shape.of, outer)
    if (++count > COLUMNS_MAX) throw tooWide()
    const type = TYPES[shape.kind]
    if (type !== undefined) return { type }
    if (shape.kind === 'null') return null
    if (shape.kind === 'enum') return { type: 'string', convert: paid }
    if (shape.kind === 'time' || shape.kind === 'timestamp') {
      const convert = (value: Value): Value => micros(value as bigint, shape.unit)
      // Spark cannot open a table with a column of Iceberg's type `time`.
      if (shape.kind === 'time') return { type: 'long', convert }
      return { type: shape.isUtc ? 'timestamptz' : 'timestamp', convert }
    }
    if (shape.kind === 'decimal' && shape.precision <= 38) {
      return { type: `decimal(${shape.precision}, ${shape.scale})` }
    }
    const isNested = outer.length < DEPTH_MAX && !outer.includes(shape)
    if (isNested && (shape.kind === 'record' || shape.kind === 'union')) {
      const own = members(shape, shape.kind === 'record' ? shape.fields : shape.branches, outer)
      return own.length === 0 ? null : { type: 'struct', members: own }
    }
    if (isNested && (shape.kind === 'list' || shape.kind === 'map')) {
      const of = sourceOf(shape.of, [...outer, shape])
      if (of === null || shape.kind === 'list') return of && { type: 'list', of }
      return { type: 'map', key: sourceOf(shape.key, outer) as Source, of }
    }
    return {
      type: 'string',
      convert: (value) => valueToJson(shape, value, (steps) => spend(4 * steps)),
    }
  }
  const shape = top.kind === 'optional' ? top.of : top
  if (shape.kind === 'record') return members(shape, shape.fields, [])
  const source = sourceOf(shape, [])
  return source === null ? [] : [{ name: 'value', aliases: [], pick: (value) => value, source }]
}
