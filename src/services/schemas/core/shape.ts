// The logical type model that Avro, JSON Schema and Protobuf map to. A codec decodes bytes to a
// value of its shape, so consumers such as Iceberg tables know no schema format.
//
// A value carries no type of its own: its shape says how to read it. Records may contain
// themselves, so a walk over shapes must stop at a record that it has already entered.
//
// Shapes are natural: Debezium's counts are dates, and Google's Duration is a decimal. A payload
// with a value that such a type cannot hold has a wider shape (`Codec.read`, codec/meaning.ts).

/** The resolution of a time or a timestamp. */
export type TimeUnit = 'ms' | 'us' | 'ns'

/** The date `infinity`, as DuckDB stores it. Its negation is `-infinity`. */
export const DATE_INFINITY: number = 2 ** 31 - 1
/** The timestamp `infinity` in microseconds, likewise. In nanoseconds it is 1,000 times this. */
export const TIMESTAMP_INFINITY: bigint = 2n ** 63n - 1n

/** A member of a record. */
export interface Field {
  readonly name: string
  readonly shape: Shape
  /** Protobuf's field number, which survives a rename. */
  readonly number?: number
  /** Protobuf's declared `json_name`. */
  readonly jsonName?: string
  /** Avro's former names of the field. */
  readonly aliases?: readonly string[]
  readonly doc?: string
  /** Set if it has the values that the named field lacks. '' stands for undeclared members. */
  readonly spillOf?: string
  /** Protobuf's declared default. A row has it in place of null, but JSON shows the absence. */
  readonly preset?: Value
  /** Returns the value of a field that a JSON text omits. */
  readonly fallback?: () => Value
}

/** Named fields. The value is an array with one value per field, in the order of `fields`. */
export interface RecordShape {
  readonly kind: 'record'
  /** The full name, or '' in JSON Schema, whose objects may have further members. */
  readonly name: string
  /** Avro's former full names of the record. */
  readonly aliases?: readonly string[]
  readonly fields: readonly Field[]
}

/** A type. Each comment names the JavaScript type of its values. */
export type Shape =
  /** `null` */
  | { readonly kind: 'null' }
  /** `boolean` */
  | { readonly kind: 'boolean' }
  /** `number`: a signed 32-bit integer, or a float of 32 or 64 bits. */
  | { readonly kind: 'int' | 'float' | 'double' }
  /** `bigint`: a signed 64-bit integer. Protobuf's uint64 is a decimal of 20 digits. */
  | { readonly kind: 'long' }
  /** `string`. A valid `uuid` has 36 characters, and `json` is the text of any JSON value. */
  | { readonly kind: 'string' | 'uuid' | 'json' }
  /** `string`. Protobuf allows a number without a symbol, which becomes its digits. */
  | { readonly kind: 'enum'; readonly name: string; readonly symbols: readonly string[] }
  /** `Uint8Array`, a view of the payload. */
  | { readonly kind: 'bytes' }
  | { readonly kind: 'fixed'; readonly name: string; readonly size: number }
  /** `bigint`: the number times 10^scale, of at most `precision` digits. 0 ≤ scale ≤ precision. */
  | { readonly kind: 'decimal'; readonly precision: number; readonly scale: number }
  /** `number`: days since 1970-01-01. */
  | { readonly kind: 'date' }
  /** `bigint`: units since midnight. Databases also send 24:00:00, and MySQL more or less. */
  | { readonly kind: 'time'; readonly unit: TimeUnit }
  /** `bigint`: units since 1970. Protobuf's nanoseconds exceed 64 bits outside 1678 to 2262. */
  | {
      readonly kind: 'timestamp'
      readonly unit: TimeUnit
      readonly isUtc: boolean
      /** Set if the schema does not name the unit, as in Protobuf. */
      readonly hidesUnit?: true
    }
  /** `null`, or a value of `of`, which is not optional itself. */
  | { readonly kind: 'optional'; readonly of: Shape }
  /** An array of values. */
  | { readonly kind: 'list'; readonly of: Shape }
  /** A `Map`. Its keys are strings, except in Protobuf. */
  | { readonly kind: 'map'; readonly key: Shape; readonly of: Shape }
  /** `[index of the branch, its value]`. There are two or more branches, and none is null. */
  | { readonly kind: 'union'; readonly branches: readonly Field[] }
  | RecordShape

/** A decoded value. See `Shape`. */
export type Value =
  | null
  | boolean
  | number
  | bigint
  | string
  | Uint8Array
  | readonly Value[]
  | ReadonlyMap<Value, Value>

/** Returns `shape` with null as a further value. */
export const optional = (shape: Shape): Shape =>
  shape.kind === 'optional' || shape.kind === 'null' ? shape : { kind: 'optional', of: shape }
