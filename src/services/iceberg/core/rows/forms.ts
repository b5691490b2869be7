// The form of a column is its Iceberg type with its meaning: a string may be JSON text, and a long
// may be a time of day. This file decides which form holds the values of another, and converts
// single values. A column never changes its meaning, so equal values are equal in it.
import { spend } from '../../../schemas/core/codec/budget.ts'
import { valueToJson } from '../../../schemas/core/codec/json-out.ts'
import type { Shape, Value } from '../../../schemas/core/shape.ts'
import { decimalOf, type ColumnType, type Meaning, type Primitive } from '../format/columns.ts'

/** A form that is no list or map. The members of a struct or union have their own forms. */
export type Item = Primitive | Meaning | 'struct'

/** A list has no `key`. */
export type Form = Item | { readonly key?: Form; readonly of: Form }

/** Iceberg's limit for decimals. */
const DIGITS_MAX = 38
/** The scale that a column has if it cannot have all digits. It is also Spark's default. */
const SCALE_MAX = 18
const LONG_MAX = 2n ** 63n - 1n
const WHOLE_DIGITS: Readonly<Record<string, number>> = { boolean: 1, int: 10, long: 19 }

/** The other forms whose values a column takes. */
const TAKES: Readonly<Record<string, readonly Item[]>> = {
  int: ['boolean'],
  long: ['boolean', 'int'],
  double: ['int', 'long', 'float'],
  binary: ['string'],
}
/** The types that Iceberg lets a column take later. */
const WIDER: Readonly<Record<string, Item>> = { int: 'long', float: 'double' }

/** Returns the decimal type that comes closest. */
export function decimalForm(precision: number, scale: number): Primitive {
  if (precision <= DIGITS_MAX) return `decimal(${precision}, ${scale})`
  return `decimal(${DIGITS_MAX}, ${Math.min(scale, SCALE_MAX)})`
}

/** Returns the digits before and after the point, or null if the form is no exact number. */
function digitsOf(item: Item): { whole: number; scale: number } | null {
  const decimal = decimalOf(item as Primitive)
  if (decimal !== null) return { whole: decimal.precision - decimal.scale, scale: decimal.scale }
  const whole = WHOLE_DIGITS[item]
  return whole === undefined ? null : { whole, scale: 0 }
}

/** Returns the form of a column. */
export function formOf(type: ColumnType, meaning?: Meaning): Form {
  if (typeof type === 'string') return meaning ?? type
  if (type.type === 'struct') return meaning ?? 'struct'
  if (type.type === 'list') return { of: formOf(type.element, meaning) }
  return { key: formOf(type.key), of: formOf(type.value, meaning) }
}

/** Returns the form inside all lists and maps. */
export const itemOf = (form: Form): Item => (typeof form === 'string' ? form : itemOf(form.of))

/** Returns the meaning that the Iceberg type of a form does not show. */
export const meaningOf = (form: Form): Meaning | undefined =>
  (['json', 'time', 'null', 'union'] as const).find((meaning) => meaning === itemOf(form))

/** Spark cannot open a table with a column of Iceberg's type `time`. */
export const primitiveOf = (item: Item): Primitive =>
  item === 'time' ? 'long' : item === 'json' || item === 'null' ? 'string' : (item as Primitive)

/** Returns a form as a part of a column's name. */
export function labelOf(form: Form): string {
  if (typeof form === 'string') return form.replace(/\(.*/, '')
  return `${form.key === undefined ? 'list' : 'map'}_${labelOf(form.of)}`
}

/** Whether two forms are equal. */
export const isSame = (a: Form, b: Form): boolean => JSON.stringify(a) === JSON.stringify(b)

function itemHolding(column: Item, values: Item): Item | null {
  if (column === values || TAKES[column]?.includes(values) === true) return column
  if (WIDER[column] === values) return values
  const [own, other] = [digitsOf(column), digitsOf(values)]
  if (!column.startsWith('decimal') || !own || !other || other.scale > own.scale) return null
  const precision = Math.max(own.whole, other.whole) + own.scale
  if (precision > DIGITS_MAX && own.scale > SCALE_MAX) return null
  return decimalForm(precision, own.scale)
}

/** Returns the form in which a column holds `values` too without a rewrite of files, or null. */
export function holding(column: Form, values: Form): Form | null {
  if (values === 'null' || column === 'json' || column === 'union') return column
  if (typeof column === 'string') {
    return typeof values === 'string' ? itemHolding(column, values) : null
  }
  if (typeof values === 'string') {
    // Protobuf lets a single value become a list.
    const isItem = column.key === undefined && values !== 'json' && values !== 'union'
    const of = isItem ? holding(column.of, values) : null
    return of && { of }
  }
  const { key } = column
  // Iceberg cannot widen the keys of a map.
  if (key !== values.key && !(key && values.key && holding(key, values.key) === key)) return null
  const of = holding(column.of, values.of)
  return of && { ...column, of }
}

/** Returns the form of a new column for the values of both, or null. */
export function commonForm(a: Form, b: Form): Form | null {
  if (a === 'json' || b === 'json') return 'json'
  const held = holding(a, b) ?? holding(b, a)
  if (held !== null) return held
  if (typeof a === 'object' && typeof b === 'object') {
    const of = commonForm(a.of, b.of)
    const key = a.key && b.key && commonForm(a.key, b.key)
    return of && (key ? { key, of } : (a.key ?? b.key) ? null : { of })
  }
  const [nested, item] = typeof a === 'object' ? [a, b] : [b, a]
  if (typeof nested === 'object' && nested.key === undefined)
    return commonForm(nested, { of: item })
  const [first, second] = [a, b].map(labelOf).sort() as [string, string]
  if (first.startsWith('map_') && second === 'struct') return 'json'
  if ([a, b].every((form) => holding('double', form) !== null)) return 'double'
  return null
}

/** Turns the values of a shape into those of a column. Neither function gets null. */
export interface Conversion {
  readonly convert?: (value: Value) => Value
  /** Returns the text of a value that the column holds only approximately, or else null. */
  readonly exact?: (value: Value) => string | null
}

/** Symbols and names take no bytes in a payload, so their text is paid from its budget. */
function paid(symbol: Value): Value {
  spend((symbol as string).length)
  return symbol
}

const jsonOf = (shape: Shape, value: Value): string =>
  valueToJson(shape, value, (steps) => spend(4 * steps))

const textOf = (shape: Shape, value: Value): string => jsonOf(shape, value).replaceAll('"', '')

/** The ends of the range stand for all times beyond them. DuckDB shows them as infinity. */
function timeConversion(shape: Extract<Shape, { unit: unknown }>): Conversion {
  if (shape.unit === 'us') return {}
  const isFine = shape.unit === 'ns'
  const convert = (value: Value): bigint => {
    const units = value as bigint
    const micros = isFine ? (units < 0n ? units - 999n : units) / 1000n : units * 1000n
    return micros > LONG_MAX ? LONG_MAX : micros < -LONG_MAX ? -LONG_MAX : micros
  }
  const isExact = (value: bigint): boolean =>
    isFine ? convert(value) * 1000n === value : convert(value) === value * 1000n
  return { convert, exact: (value) => (isExact(value as bigint) ? null : textOf(shape, value)) }
}

/** Further digits after the point are rounded. A number that is too large becomes null. */
function decimalConversion(shape: Shape, precision: number, scale: number): Conversion {
  const own = shape.kind === 'decimal' ? shape : { precision: WHOLE_DIGITS[shape.kind], scale: 0 }
  const factor = 10n ** BigInt(Math.abs(scale - own.scale))
  const raised = (value: Value): bigint => BigInt(value as bigint) * factor
  if (own.scale <= scale && (own.precision ?? 0) - own.scale <= precision - scale) {
    return shape.kind === 'decimal' && own.scale === scale ? {} : { convert: raised }
  }
  const end = 10n ** BigInt(precision)
  const rounded = (value: bigint): bigint => (value + (value < 0n ? -factor : factor) / 2n) / factor
  const convert = (value: Value): bigint | null => {
    const digits = own.scale <= scale ? raised(value) : rounded(value as bigint)
    return digits > -end && digits < end ? digits : null
  }
  const isExact = (value: Value): boolean =>
    convert(value) !== null && (own.scale <= scale || (value as bigint) % factor === 0n)
  return { convert, exact: (value) => (isExact(value) ? null : textOf(shape, value)) }
}

/** Returns the conversion for a column that holds the shape's form. */
export function conversionOf(shape: Shape, column: Item): Conversion {
  if (column === 'json') {
    return shape.kind === 'json' ? {} : { convert: (value) => jsonOf(shape, value) }
  }
  if (shape.kind === 'enum') return { convert: paid }
  if (shape.kind === 'time' || shape.kind === 'timestamp') return timeConversion(shape)
  const decimal = decimalOf(column as Primitive)
  if (decimal !== null) return decimalConversion(shape, decimal.precision, decimal.scale)
  if (shape.kind !== 'long' || column !== 'double') return {}
  const isExact = (value: Value): boolean => BigInt(Number(value)) === value
  return { convert: Number, exact: (value) => (isExact(value) ? null : textOf(shape, value)) }
}
