// The meanings of JSON's scalars, with the types that Connect's converter names in `title` and
// `connect.type`. Each takes any parsed JSON, and a value of another type is odd.
import { fromBase64 } from '../../../../base/base64.ts'
import { CONNECT_DECIMAL, VARIABLE_DECIMAL, countMeaning, textMeaning } from '../codec/connect.ts'
import { decimalMeaning, fromBytes, fromText, integerOf, type Scaled } from '../codec/decimals.ts'
import { Digits, isObject } from '../codec/exact-json.ts'
import { Odd, TOO_NARROW, type Meaning } from '../codec/meaning.ts'
import { compareExact, exactOf, floatText, holds } from '../codec/numbers.ts'
import type { Value } from '../shape.ts'
import type { JsonObject } from './types.ts'

const numeral = (json: unknown): string | null =>
  json instanceof Digits ? json.text : typeof json === 'number' ? String(json) : null
const bytesOf = (json: unknown): Uint8Array | null =>
  typeof json === 'string' ? fromBase64(json) : null

function longOf(json: unknown): bigint | Odd {
  if (Number.isSafeInteger(json)) return BigInt(json as number)
  const [digits, scale] = fromText(numeral(json) ?? '') ?? [0n, 1]
  if (scale > 0 || scale < -18) return new Odd()
  const value = digits * 10n ** BigInt(-scale)
  return BigInt.asIntN(64, value) === value ? value : new Odd()
}

function doubleOf(json: unknown): number | Odd {
  if (typeof json === 'number') return json
  const double = json instanceof Digits ? Number(json.text) : NaN
  if (!Number.isFinite(double)) return new Odd()
  return holds(double, (json as Digits).text) ? double : new Odd(double)
}

const stringOf = (json: unknown): string | Odd =>
  typeof json !== 'string' ? new Odd() : json.isWellFormed() ? json : new Odd(json.toWellFormed())

const BOOLEAN: Meaning = {
  shape: { kind: 'boolean' },
  convert: (json: unknown) => (typeof json === 'boolean' ? json : new Odd()),
}
const LONG: Meaning = { shape: { kind: 'long' }, convert: longOf }
const DOUBLE: Meaning = { shape: { kind: 'double' }, convert: doubleOf }
const STRING: Meaning = { shape: { kind: 'string' }, convert: stringOf }
const BYTES: Meaning = {
  shape: { kind: 'bytes' },
  convert: (json: unknown) => bytesOf(json) ?? new Odd(),
}
const INT: Meaning = {
  shape: { kind: 'int' },
  convert(json: unknown) {
    const value = typeof json === 'number' ? json : Number(numeral(json) ?? NaN)
    return value === (value | 0) && !(longOf(json) instanceof Odd) ? value | 0 : TOO_NARROW
  },
  wider: LONG,
}
const FLOAT: Meaning = {
  shape: { kind: 'float' },
  convert(json: unknown) {
    const text = numeral(json)
    const float = Math.fround(Number(text ?? NaN))
    if (text === null || !Number.isFinite(float)) return new Odd()
    const isKept = compareExact(exactOf(floatText(float)), exactOf(text)) === 0
    return isKept || holds(float, text) ? float : new Odd(float)
  },
}

/** Connect's converter writes the floats that JSON lacks as strings. */
const orNamed = ({ shape, convert }: Meaning): Meaning => ({
  shape,
  convert: (json: unknown) =>
    json === 'NaN' || json === 'Infinity' || json === '-Infinity'
      ? Number(json)
      : convert(json as never),
})
const CONNECT_FLOATS = new Map<unknown, Meaning>([
  ['float32', orNamed(FLOAT)],
  ['float64', orNamed(DOUBLE)],
])

/** Whether Connect's converter can write a string although `node` declares a number. */
export const mayBeText = (node: JsonObject): boolean =>
  node['type'] === 'number' &&
  (node['title'] === CONNECT_DECIMAL || CONNECT_FLOATS.has(node['connect.type']))

/** Applies `second`, if there is one, to the results of `first`. */
const chained = (first: Meaning, second: Meaning | undefined): Meaning | undefined =>
  second && {
    shape: second.shape,
    convert(json: never): Value | Odd {
      const value = first.convert(json)
      return value instanceof Odd ? new Odd() : second.convert(value as never)
    },
  }

const variableOf = (json: unknown): Scaled | null =>
  isObject(json) && Number.isInteger(json['scale']) && Object.keys(json).length === 2
    ? fromBytes(bytesOf(json['value']), json['scale'] as number)
    : null

/** Returns the meaning of a JSON type as `node` declares it. Arrays and objects may have none. */
export function scalarMeaning(type: string, node: JsonObject): Meaning | undefined {
  const { title, 'connect.type': connectType, 'connect.parameters': parameters } = node
  if (title === CONNECT_DECIMAL && isObject(parameters) && /string|number/.test(type)) {
    const { scale, 'connect.decimal.precision': precision } = parameters
    const read = (json: unknown): Scaled | null =>
      typeof json === 'string'
        ? fromBytes(bytesOf(json), integerOf(scale))
        : fromText(numeral(json) ?? '')
    if (Number.isInteger(integerOf(scale))) return decimalMeaning({ precision, scale }, read)
  }
  switch (type) {
    case 'boolean':
      return BOOLEAN
    case 'integer': {
      const isShort = ['int8', 'int16', 'int32'].includes(connectType as string)
      return chained(LONG, countMeaning(title)) ?? (isShort ? INT : LONG)
    }
    case 'number':
      return CONNECT_FLOATS.get(connectType) ?? DOUBLE
    case 'string':
      return chained(STRING, textMeaning(title)) ?? (connectType === 'bytes' ? BYTES : STRING)
    default:
      return title === VARIABLE_DECIMAL ? decimalMeaning({}, variableOf) : undefined
  }
}
