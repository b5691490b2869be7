// The types that describe Kafka messages as data. A schema is a list of fields. Each field states
// the versions in which it is present and nullable, and its tag if it is a tagged field (KIP-482).
// infra/codegen generates the schemas in messages/, and codec.ts interprets them.

/** A primitive type. `int64max` is an int64 whose value 2^63-1 decodes to `NO_LIMIT`. */
export type ScalarKind =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'uint16'
  | 'int32'
  | 'uint32'
  | 'int64'
  | 'int64max'
  | 'float64'
  | 'uuid'
  | 'string'
  | 'bytes'
  | 'records'

/** A field's type: a scalar, a struct, or a list of either. */
export type Kind = ScalarKind | `[]${ScalarKind}` | 'struct' | '[]struct'

/** Optional properties of a field. Version bounds are inclusive. */
export interface FieldOptions {
  /** The first version with this field. Defaults to the message's first version. */
  readonly from?: number
  /** The last version with this field. Defaults to the message's last version. */
  readonly to?: number
  /** The first version in which the field is nullable. If omitted, it is never nullable. */
  readonly nullFrom?: number
  /** The last version in which the field is nullable. Defaults to the message's last version. */
  readonly nullTo?: number
  /** The tag number of a tagged field. */
  readonly tag?: number
  /** The value of an absent field. Defaults to the type's zero value. */
  readonly default?: null | boolean | number | string
  /** The fields of a struct. */
  readonly fields?: readonly Field[]
}

/** A field definition. `name` is the property name in decoded values. */
export type Field = readonly [name: string, kind: Kind, options?: FieldOptions]

/** The definition of all versions of a message. `T` is the decoded type. */
export interface Schema<T> {
  readonly name: string
  /** The API key or coordinator record type, or null if the message has neither. */
  readonly key: number | null
  /** First version, inclusive. */
  readonly min: number
  /** Last version, inclusive. */
  readonly max: number
  /** The first version with compact encoding and tagged fields, or null if there is none. */
  readonly flexibleFrom: number | null
  readonly fields: readonly Field[]
  /** A phantom property that binds `T`. It is never set. */
  readonly type?: T
}

/** The input type of `encode`: `T` with every field optional, recursively. */
export type Input<T> = T extends Uint8Array
  ? Uint8Array
  : T extends readonly (infer E)[]
    ? readonly Input<E>[]
    : T extends object
      ? { readonly [K in keyof T]?: Input<T[K]> | undefined }
      : T

/** The UUID that means "none" on the wire. */
export const ZERO_UUID = '00000000-0000-0000-0000-000000000000'

/** The decoded form of 2^63-1 in an `int64max` field. */
export const NO_LIMIT: number = Number.MAX_SAFE_INTEGER

/** Whether `version` of the message is in the compact encoding with tagged fields. */
export const isFlexible = (schema: Schema<unknown>, version: number): boolean =>
  schema.flexibleFrom !== null && version >= schema.flexibleFrom

/** Whether `version` carries the field. */
export const isPresent = ([, , options]: Field, version: number): boolean =>
  version >= (options?.from ?? 0) && version <= (options?.to ?? Infinity)

/** Whether the field may be null in `version`. */
export const isNullable = ([, , options]: Field, version: number): boolean =>
  options?.nullFrom !== undefined &&
  version >= options.nullFrom &&
  version <= (options.nullTo ?? Infinity)

const zeros: Readonly<Record<ScalarKind, unknown>> = {
  bool: false,
  int8: 0,
  int16: 0,
  uint16: 0,
  int32: 0,
  uint32: 0,
  int64: 0,
  int64max: 0,
  float64: 0,
  uuid: ZERO_UUID,
  string: '',
  bytes: new Uint8Array(0),
  records: null,
}

/** Returns the value of an absent field. Structs and lists are frozen, so they can be shared. */
export const defaultOf = (field: Field): unknown =>
  field[2]?.default === undefined ? emptyOf(field) : field[2].default

/** Returns the zero value of the field's type, such as 0, false, '' or an empty list. */
export function emptyOf([, kind, options]: Field): unknown {
  if (kind === 'struct') return defaultStruct(options?.fields ?? [])
  if (kind.startsWith('[]')) return Object.freeze([])
  return zeros[kind as ScalarKind]
}

function defaultStruct(fields: readonly Field[]): Readonly<Record<string, unknown>> {
  const value: Record<string, unknown> = {}
  for (const field of fields) value[field[0]] = defaultOf(field)
  return Object.freeze(value)
}
