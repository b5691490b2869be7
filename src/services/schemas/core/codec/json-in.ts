// Turns parsed JSON into a value of a shape. It reads what json-out.ts writes, and the usual other
// spellings: numbers in strings, times as counts, Avro's wrapped unions and Protobuf's camel case.
// It never rounds an integer or a decimal, and never drops a member that a schema lacks.
// A union takes the branch that changes the value least, and never one that rounds its number.
import { fromBase64 } from '../../../../base/base64.ts'
import type { Field, RecordShape, Shape, Value } from '../shape.ts'
import { VALUE_STEPS, spend } from './budget.ts'
import { PayloadError, within } from './codec.ts'
import { Digits, isObject, stringify } from './exact-json.ts'
import { jsonTypeOf } from './json-out.ts'
import { compareExact, exactOf, floatText, holds } from './numbers.ts'
import { timeText, timeValue, type TimeShape } from './times.ts'

/** The text of a UUID. */
export const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i
const NUMBER = /^(-?\d+)(?:\.(\d+))?(?:[eE]([+-]?\d{1,3}))?$/
const DIGITS_MAX = 1000
/** Smaller numbers could be today's time in seconds, milliseconds or microseconds. */
const NANOS_MIN = 10n ** 17n
/** An error's stack trace costs as much as many values. */
const ATTEMPT_STEPS = 400
const TIME_FORMS = { date: '2030-01-31', time: '23:59:59.999', timestamp: '2030-01-31T23:59:59' }

/** The loss of a value that is stored in another form. */
const REINTERPRETED = 1
/** The loss of a value that is stored as another value. */
export const CHANGED: number = 2 ** 24

/** Returns how much `value`, which `json` gave, differs from it. */
function lossOf(shape: Shape, json: unknown, value: Value): number {
  const type = jsonTypeOf(shape)
  if (type === 'number' && typeof json === 'string' && !NUMBER.test(json)) return 0
  const quoted = type === 'number' && typeof json === 'string' ? REINTERPRETED : 0
  switch (shape.kind) {
    case 'float':
    case 'double': {
      const text = json instanceof Digits ? json.text : String(json)
      if (holds(value as number, text)) return quoted
      const short = shape.kind === 'float' && exactOf(floatText(value as number))
      return short && compareExact(short, exactOf(text)) === 0 ? REINTERPRETED : CHANGED
    }
    case 'int':
    case 'long':
    case 'decimal':
      return Object.is(json, -0) ? REINTERPRETED : quoted
    case 'bytes':
    case 'fixed':
      return REINTERPRETED
    case 'uuid':
      return json === (json as string).toLowerCase() ? 0 : REINTERPRETED
    case 'enum':
      spend(shape.symbols.length >> 2)
      return shape.symbols.includes(json as string) ? 0 : CHANGED
    case 'date':
    case 'time':
    case 'timestamp':
      return timeText(shape, value as bigint) === json ? 0 : REINTERPRETED
    default:
      return 0
  }
}

/** The loss of the branch that is being tried, or null outside a choice. */
let loss: number | null = null

/** Returns the result of a conversion from JSON, and how much it differs from the JSON. */
export function withLoss<T>(convert: () => T): readonly [T, number] {
  const outer = loss
  loss = 0
  try {
    return [convert(), loss]
  } finally {
    loss = outer
  }
}

const attempt = (shape: Shape, json: unknown): readonly [Value, number] =>
  withLoss(() => valueFromJson(shape, json))

function fail(expected: string): never {
  throw new PayloadError(`must be ${expected}`)
}

/** Returns a number times 10^scale, or null unless that is an integer. */
function scaled(json: unknown, scale: number): bigint | null {
  if (scale === 0 && Number.isSafeInteger(json)) return BigInt(json as number)
  const text = json instanceof Digits ? json.text : typeof json === 'number' ? String(json) : json
  if (typeof text !== 'string' || text.length > DIGITS_MAX) return null
  const [, whole, fraction = '', exponent = '0'] = NUMBER.exec(text) ?? []
  if (whole === undefined) return null
  const shift = scale + Number(exponent) - fraction.length
  spend(Math.abs(shift))
  const [digits, factor] = [BigInt(whole + fraction), 10n ** BigInt(Math.abs(shift))]
  if (shift >= 0) return digits * factor
  return digits % factor === 0n ? digits / factor : null
}

function integerOf(json: unknown, bits: number): bigint {
  const value = scaled(json, 0)
  if (value === null) fail('an integer')
  return BigInt.asIntN(bits, value) === value ? value : fail(`an integer of ${bits} bits`)
}

function floatOf(json: unknown, isSingle: boolean): number {
  if (json === 'NaN' || json === 'Infinity' || json === '-Infinity') return Number(json)
  const text = json instanceof Digits ? json.text : json
  const double = typeof text === 'string' && NUMBER.test(text) ? Number(text) : text
  if (typeof double !== 'number') fail('a number')
  const value = isSingle ? Math.fround(double) : double
  return Number.isFinite(value) ? value : fail(`a number of ${isSingle ? 32 : 64} bits`)
}

function timeOf(shape: TimeShape, json: unknown): Value {
  const zone = shape.kind === 'timestamp' && shape.isUtc ? 'Z' : ''
  const unit = shape.kind === 'date' ? 'days' : shape.unit
  const value =
    (typeof json === 'string' ? timeValue(shape, json) : scaled(json, 0)) ??
    fail(`a ${shape.kind} like ${TIME_FORMS[shape.kind]}${zone}, in whole ${unit}`)
  const isVague = 'hidesUnit' in shape && value !== 0n && value < NANOS_MIN && value > -NANOS_MIN
  if (isVague && typeof json !== 'string') {
    fail(`a timestamp like ${TIME_FORMS.timestamp}${zone}, because a number has no unit`)
  }
  return shape.kind === 'date' ? Number(integerOf(String(value), 32)) : value
}

const camelCase = (name: string): string =>
  name.replaceAll(/_+(.?)/g, (_, letter: string) => letter.toUpperCase())

function recordOf({ name: type, fields }: RecordShape, json: unknown): Value {
  if (!isObject(json)) fail('an object')
  const used: string[] = []
  const values = fields.map(({ name, shape, fallback, number, jsonName }) => {
    const member =
      number === undefined || Object.hasOwn(json, name) ? name : (jsonName ?? camelCase(name))
    const isGiven = Object.hasOwn(json, member)
    if (isGiven) used.push(member)
    try {
      // Protobuf reads null as absent.
      if (isGiven && (json[member] !== null || number === undefined)) {
        return valueFromJson(shape, json[member])
      }
      spend(VALUE_STEPS >> 1)
      if (fallback !== undefined) return fallback()
      if (shape.kind === 'optional' || shape.kind === 'null') return null
      throw new PayloadError('is missing')
    } catch (error) {
      throw within(error, name)
    }
  })
  const members = type === '' ? used : Object.keys(json)
  if (members.length <= used.length) return values
  spend(members.length)
  const known = new Set(used)
  const unknown = members.find((member) => !known.has(member)) ?? ''
  throw within(new PayloadError('is not in the schema'), unknown)
}

/** Returns the only member of an object, or nothing. */
function unwrap(json: unknown): readonly [string, unknown] | readonly [] {
  const names = isObject(json) ? Object.keys(json) : []
  spend(names.length)
  const [name] = names
  return name === undefined || names.length > 1 ? [] : [name, Reflect.get(json as object, name)]
}

/** Returns the branches that have another JSON type, but also accept a value of `type`. */
function otherBranches(branches: readonly Field[], type: string): number[] {
  const where = (test: (shape: Shape) => boolean): number[] =>
    branches.flatMap(({ shape }, index) => (test(shape) ? [index] : []))
  const numbers = where((shape) => jsonTypeOf(shape) === 'number')
  if (type === 'string') return numbers
  const times = where(({ kind }) => Object.hasOwn(TIME_FORMS, kind))
  // The size of a number must not choose its meaning.
  return type === 'number' && numbers.length === 0 && times.length === 1 ? times : []
}

function unionOf(branches: readonly Field[], json: unknown): Value {
  spend(branches.length)
  const [name, wrapped] = unwrap(json)
  const type = Array.isArray(json) ? 'list' : json instanceof Digits ? 'number' : typeof json
  const attempts = branches.flatMap((branch, index) => {
    return jsonTypeOf(branch.shape) === type ? [{ index, json }] : []
  })
  const named = branches.findIndex((branch) => branch.name === name)
  if (named >= 0) attempts.unshift({ index: named, json: wrapped })
  const usual = attempts.length
  for (const index of otherBranches(branches, type)) attempts.push({ index, json })
  let first: unknown = null
  let best: { value: Value; lost: number } | null = null
  for (const [at, { index, json: candidate }] of attempts.entries()) {
    if (at === usual && best !== null && best.lost < CHANGED) break
    try {
      const [value, lost] = attempt((branches[index] as Field).shape, candidate)
      const isNamed = candidate !== json
      if ((type === 'number' || at >= usual) && lost >= CHANGED)
        fail('a number that a branch holds without rounding')
      if (best === null || lost < best.lost) best = { value: [index, value], lost }
      if (isNamed || lost === 0) break
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      first ??= error
      spend(ATTEMPT_STEPS)
    }
  }
  if (best !== null) {
    if (loss !== null) loss += best.lost
    return best.value
  }
  if (first instanceof PayloadError && (named >= 0 || usual === 1)) throw first
  return fail(`one of ${some(branches.map((branch) => branch.name))}`)
}

/** An object whose only member is `map` can be a wrapper, or a map with that key. */
function unwrappedMap(shape: Shape, json: unknown, wrapped: object): Value {
  if (Object.keys(wrapped).length === 0) return new Map()
  const [inner, outer] = [wrapped, json].map((candidate) => {
    try {
      return valueFromJson(shape, candidate)
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      spend(ATTEMPT_STEPS)
      return error
    }
  }) as [Value | PayloadError, Value | PayloadError]
  if (!(inner instanceof PayloadError)) {
    if (outer instanceof PayloadError) return inner
    throw new PayloadError('is ambiguous, because "map" could be a key or a wrapper')
  }
  if (outer instanceof PayloadError) throw outer
  return outer
}

/** Removes the wrapper that Avro's JSON encoding puts around an optional value. */
function optionalOf(of: Shape, json: unknown): Value {
  if (json === null) return null
  if (of.kind === 'union' || of.kind === 'json') return valueFromJson(of, json)
  const [name, wrapped] = unwrap(json)
  if (of.kind === 'map') {
    const mayBeWrapped = name === 'map' && isObject(wrapped)
    return mayBeWrapped ? unwrappedMap(of, json, wrapped) : valueFromJson(of, json)
  }
  const isWrapped =
    of.kind === 'record'
      ? name === of.name && name !== '' && of.fields.every((field) => field.name !== name)
      : name === ('name' in of ? of.name : '') ||
        /^(array|boolean|bytes|double|float|int|long|string)$/.test(name ?? '')
  return valueFromJson(of, isWrapped ? wrapped : json)
}

const some = (names: readonly string[]): string =>
  names.slice(0, 10).join(', ') + (names.length > 10 ? ', …' : '')

function each<Item>(
  items: readonly Item[],
  convert: (item: Item) => void,
  step?: (item: Item) => string,
) {
  let at = 0
  try {
    for (; at < items.length; at++) convert(items[at] as Item)
  } catch (error) {
    throw within(error, step?.(items[at] as Item) ?? at)
  }
}

/** Converts a result of `parseExact`, within the current budget. Throws PayloadError. */
export function valueFromJson(shape: Shape, json: unknown): Value {
  spend(VALUE_STEPS)
  const value = valueOf(shape, json)
  if (loss !== null) loss += lossOf(shape, json, value)
  return value
}

function valueOf(shape: Shape, json: unknown): Value {
  switch (shape.kind) {
    case 'null':
      return json === null ? null : fail('null')
    case 'boolean':
      return typeof json === 'boolean' ? json : fail('true or false')
    case 'int':
      return Number(integerOf(json, 32))
    case 'long':
      return integerOf(json, 64)
    case 'float':
    case 'double':
      return floatOf(json, shape.kind === 'float')
    case 'string':
      return typeof json === 'string' && json.isWellFormed() ? json : fail('a string')
    case 'uuid':
      return typeof json === 'string' && UUID.test(json) ? json : fail('a UUID')
    case 'json':
      return stringify(json)
    case 'enum':
      // The codec knows the symbols, and whether a number may stand for one.
      return typeof json === 'string' || Number.isInteger(json)
        ? String(json)
        : notOneOf(shape.symbols)
    case 'bytes':
    case 'fixed': {
      const bytes = (typeof json === 'string' ? fromBase64(json) : null) ?? fail('base64')
      return shape.kind === 'bytes' || bytes.length === shape.size
        ? bytes
        : fail(`${shape.size} bytes`)
    }
    case 'decimal': {
      const { precision, scale } = shape
      const value = scaled(json, scale)
      if (value !== null && fitsPrecision(value, precision)) return value
      return fail(`a number of at most ${precision - scale} digits and ${scale} decimal places`)
    }
    case 'date':
    case 'time':
    case 'timestamp':
      return timeOf(shape, json)
    case 'optional':
      return optionalOf(shape.of, json)
    case 'union':
      return unionOf(shape.branches, json)
    case 'record':
      return recordOf(shape, json)
    case 'list': {
      const list: Value[] = []
      each(Array.isArray(json) ? json : fail('an array'), (item) =>
        list.push(valueFromJson(shape.of, item)),
      )
      return list
    }
    case 'map': {
      const map = new Map<Value, Value>()
      const put = ([name, item]: [string, unknown]): unknown => {
        const key =
          shape.key.kind === 'boolean' && /^(true|false)$/.test(name) ? name === 'true' : name
        return map.set(valueFromJson(shape.key, key), valueFromJson(shape.of, item))
      }
      each(Object.entries(isObject(json) ? json : fail('an object')), put, ([name]) => name)
      return map
    }
  }
}

/** Whether an unscaled decimal has at most `precision` digits. */
const fitsPrecision = (value: bigint, precision: number): boolean =>
  String(value < 0n ? -value : value).length <= precision

/** Throws the PayloadError for a value that is not a symbol of its enum. */
export function notOneOf(symbols: readonly string[]): never {
  return fail(`one of ${some(symbols)}`)
}
