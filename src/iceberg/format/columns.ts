// The schema of an Iceberg table, in the JSON form of the specification, and the columns that every
// table has. Engines find a column by its id, so a column can be renamed without rewriting files.

/** A primitive type. */
export type Primitive =
  | 'boolean'
  | 'int'
  | 'long'
  | 'float'
  | 'double'
  | 'date'
  | 'timestamp'
  | 'timestamptz'
  | 'string'
  | 'binary'
  | `decimal(${number}, ${number})`

/** A member of a struct. */
export interface Column {
  readonly id: number
  readonly name: string
  readonly required: boolean
  readonly type: ColumnType
}

/** Named columns. There is at least one. */
export interface Struct {
  readonly type: 'struct'
  readonly fields: readonly Column[]
}

/** The type of a column. */
export type ColumnType =
  | Primitive
  | Struct
  | {
      readonly type: 'list'
      readonly 'element-id': number
      readonly 'element-required': false
      readonly element: ColumnType
    }
  | {
      readonly type: 'map'
      readonly 'key-id': number
      readonly key: ColumnType
      readonly 'value-id': number
      readonly 'value-required': false
      readonly value: ColumnType
    }

/** One version of a table's columns. */
export interface Schema extends Struct {
  readonly 'schema-id': number
}

/** A schema and the state that its next change needs. */
export interface Columns {
  readonly schema: Schema
  /** The highest id that was ever assigned. */
  readonly lastId: number
  /** Column ids by former names and Protobuf numbers. See rows/evolve.ts. */
  readonly aliases: Readonly<Record<string, number>>
  /** The oldest version of the conversion rules that has written rows. */
  readonly rules: number
}

/** The version of the rules in rows/. Tables without one have version 1. */
export const RULES = 2

/** Creates an optional column. */
export const column = (id: number, name: string, type: ColumnType): Column => {
  return { id, name, required: false, type }
}

/** The id of the column by which tables are partitioned. */
export const TIMESTAMP_ID = 3

const HEADER: Struct = {
  type: 'struct',
  fields: [column(7, 'key', 'string'), column(8, 'value', 'binary')],
}

/** The first columns of every table. Spark reserves names such as `_partition`. */
export const RECORD_COLUMNS: readonly Column[] = [
  { ...column(1, 'kafka_partition', 'int'), required: true },
  { ...column(2, 'kafka_offset', 'long'), required: true },
  column(TIMESTAMP_ID, 'kafka_timestamp', 'timestamptz'),
  column(4, 'kafka_key', 'binary'),
  column(5, 'kafka_headers', {
    type: 'list',
    'element-id': 6,
    'element-required': false,
    element: HEADER,
  }),
]

const columnsWith = (...more: Column[]): Columns => ({
  schema: { type: 'struct', 'schema-id': 0, fields: [...RECORD_COLUMNS, ...more] },
  lastId: 8 + more.length,
  aliases: {},
  rules: RULES,
})

/** The columns of a table that has seen no value yet. */
export const FIRST_COLUMNS: Columns = columnsWith()

/** The columns of a dead-letter table. They never change. */
export const DEAD_LETTER_COLUMNS: Columns = columnsWith(
  column(9, 'value', 'binary'),
  column(10, 'reason', 'string'),
)

/** Returns the precision and scale of a decimal type, or null for another type. */
export function decimalOf(type: ColumnType): { precision: number; scale: number } | null {
  const match = typeof type === 'string' ? /^decimal\((\d+), (\d+)\)$/.exec(type) : null
  return match && { precision: Number(match[1]), scale: Number(match[2]) }
}
