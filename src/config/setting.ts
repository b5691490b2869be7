// Defines the shape of a setting and validates its values. Values are text, as in the Kafka
// protocol. Validation produces a canonical form, and only that form is ever parsed, so parsing a
// valid value cannot fail. Validation accepts the same text as Kafka's ConfigDef.
import { redactUrls } from '../base/redact.ts'
import { assert } from '../base/assert.ts'

/** The type codes in a DescribeConfigs response. */
export const SettingTypeCode = {
  boolean: 1,
  string: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
  password: 9,
} as const

/** The type of a setting. */
export type SettingType = keyof typeof SettingTypeCode

/** A broker setting that supplies the default of a topic setting. */
export interface Synonym {
  readonly name: string
  /** Multiplier from the broker's unit to the topic's, such as hours to milliseconds. */
  readonly scale?: number
}

/** The definition of one broker or topic setting. */
export interface Setting {
  readonly name: string
  readonly type: SettingType
  /** The default as text, or null if there is none. */
  readonly default: string | null
  /** The user-facing description. */
  readonly doc: string
  /** Inclusive bounds of a numeric value. */
  readonly min?: number
  readonly max?: number
  /** Smaller numbers are accepted and raised to this value. */
  readonly floor?: number
  /** The allowed values of a string or of each list item. */
  readonly oneOf?: readonly string[]
  /** Lists only. Duplicate items are accepted and ignored. */
  readonly repeatable?: boolean
  /** Lists only. Empty items are accepted and ignored. */
  readonly blankable?: boolean
  /** Maps special values to their replacements, such as Kafka's -1 to a finite limit. */
  readonly aliases?: Readonly<Record<string, string>>
  /** Maps canonical values that only earlier versions accepted to their replacements. */
  readonly legacyValues?: Readonly<Record<string, string>>
  /** Additional validation of the canonical value. Returns the error text, or null. */
  readonly check?: (value: string) => string | null
  /** Topic and group settings only. The broker settings to inherit from, in order of precedence. */
  readonly synonyms?: readonly Synonym[]
  /** Broker settings only. The setting can change at runtime. */
  readonly dynamic?: boolean
  /** Broker settings only. A listener can override it as `listener.name.NAME.SETTING`. */
  readonly perListener?: boolean
  /** The value is a path. In a settings file, it is relative to that file's directory. */
  readonly isPath?: boolean
  /** Marks a setting that is accepted but ignored. The text says why and what to do instead. */
  readonly noEffect?: string
}

/** Optional properties of a setting. */
export type SettingExtras = Omit<Setting, 'name' | 'type' | 'default' | 'doc'>

/** Text of the largest int64, which Kafka uses for "no limit". */
export const LONG_MAX = '9223372036854775807'
/** The largest int32. */
export const INT_MAX = 2147483647

const RANGES = {
  int: [-(2n ** 31n), 2n ** 31n - 1n],
  short: [-(2n ** 15n), 2n ** 15n - 1n],
  long: [-(2n ** 63n), 2n ** 63n - 1n],
} as const

/** Trims like Java's String.trim(), which strips all characters up to U+0020. */
export const javaTrim = (value: string): string => {
  let from = 0
  let to = value.length
  while (from < to && value.charCodeAt(from) <= 0x20) from++
  while (to > from && value.charCodeAt(to - 1) <= 0x20) to--
  return value.slice(from, to)
}

/** Splits a comma-separated list, trims the items and drops empty ones. */
export const listItems = (value: string): readonly string[] =>
  value
    .split(',')
    .map(javaTrim)
    .filter((item) => item !== '')

/** Parses a canonical number. Clamps it to ±(2^53 − 1), which is unlimited in practice. */
export const numberOf = (value: string): number => {
  const number = Number(value)
  assert(!Number.isNaN(number), 'A number setting is canonical before it is parsed')
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, number))
}

/** Parses a canonical boolean. */
export const booleanOf = (value: string): boolean => value === 'true'

/** A canonical value or a validation error. */
type ParseResult = { readonly value: string } | { readonly fault: string }

const readBoolean = (text: string): ParseResult => {
  const value = text.toLowerCase()
  return value === 'true' || value === 'false' ? { value } : { fault: 'it must be true or false' }
}

const readInteger = (type: keyof typeof RANGES, text: string): ParseResult => {
  if (!/^[+-]?\d+$/.test(text)) return { fault: `it is not a whole number of type ${type}` }
  const number = Number(text)
  const exact = Number.isSafeInteger(number) ? number : BigInt(text.replace('+', ''))
  const [min, max] = RANGES[type]
  return exact < min || exact > max
    ? { fault: `it does not fit type ${type}` }
    : { value: String(exact) }
}

/** Java's syntax for decimal numbers, including the optional type suffix. */
const DECIMAL = /^([+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?|[+-]?Infinity)[dDfF]?$/

/** Formats a double as Java does, because Kafka's tools expect that form. */
const formatDouble = (number: number): string => {
  const size = Math.abs(number)
  if (number === 0 || !Number.isFinite(number) || (size >= 1e-3 && size < 1e7)) {
    return Number.isInteger(number) ? `${Object.is(number, -0) ? '-0' : number}.0` : String(number)
  }
  const [digits = '', exponent = ''] = number.toExponential().split('e')
  return `${digits}${digits.includes('.') ? '' : '.0'}E${exponent.replace('+', '')}`
}

const readDouble = (text: string): ParseResult => {
  const number = DECIMAL.exec(text)?.[1]
  return number === undefined
    ? { fault: 'it is not a number' }
    : { value: formatDouble(Number(number)) }
}

const readList = ({ repeatable, blankable }: Setting, text: string): ParseResult => {
  const items = text === '' ? [] : text.split(',').map(javaTrim)
  if (blankable === true) return { value: items.join(',') }
  if (items.includes('')) return { fault: 'it has an empty item; leave out the comma beside it' }
  const distinct = [...new Set(items)]
  return repeatable !== true && distinct.length < items.length
    ? { fault: 'it names an item twice' }
    : { value: distinct.join(',') }
}

const readType = (setting: Setting, text: string): ParseResult => {
  const { type, oneOf } = setting
  switch (type) {
    case 'boolean':
      return readBoolean(javaTrim(text))
    case 'int':
    case 'short':
    case 'long':
      return readInteger(type, javaTrim(text))
    case 'double':
      return readDouble(javaTrim(text))
    case 'list':
      return readList(setting, javaTrim(text))
    default:
      return { value: oneOf === undefined ? text : javaTrim(text) }
  }
}

/** Checks a well-typed value against the setting's constraints. Returns the error or null. */
const checkConstraints = (
  { type, min, max, oneOf, check }: Setting,
  value: string,
): string | null => {
  if (min !== undefined && Number(value) < min) return `it must be at least ${min}`
  if (max !== undefined && Number(value) > max) return `it must be at most ${max}`
  if (oneOf !== undefined && type === 'list') {
    if (listItems(value).some((item) => !oneOf.includes(item))) {
      return `its items must be among ${oneOf.join(', ')}`
    }
  } else if (oneOf !== undefined && !oneOf.includes(value)) {
    return `it must be one of ${oneOf.join(', ')}`
  }
  return check?.(value) ?? null
}

/** Parses `text`, applies `replacements` to its canonical form, and validates the result. */
const read = (setting: Setting, text: string, replacements = setting.aliases): ParseResult => {
  const result = readType(setting, text)
  if ('fault' in result) return result
  const value = replacements?.[result.value] ?? result.value
  const fault = checkConstraints(setting, value)
  return fault === null ? { value } : { fault }
}

/** Validates a value. Returns an error message that names the setting and the value, or null. */
export const settingFault = (setting: Setting, value: string): string | null => {
  const result = read(setting, value)
  if (!('fault' in result)) return null
  const shown = setting.type === 'password' ? '(hidden)' : value
  return redactUrls(`Invalid value ${shown} for setting ${setting.name}: ${result.fault}`)
}

/**
 * Normalizes text as earlier versions did. They used JavaScript's rules for whitespace and numbers,
 * and dropped empty list items.
 */
const legacyText = ({ type }: Setting, text: string): string => {
  if (type === 'string' || type === 'password') return text
  const plain = text.trim()
  if (type === 'double') return plain === '' ? '' : String(Number(plain))
  if (type !== 'list') return plain
  const items = plain.split(',').map((item) => item.trim())
  return items.filter((item) => item !== '').join(',')
}

/**
 * Returns the canonical form that Kafka reports: no surrounding whitespace, leading zeros or empty
 * items. Text that only earlier versions accepted, such as a list with an extra comma, maps to the
 * nearest valid value. Returns null for any other invalid text.
 */
export const canonical = (setting: Setting, text: string): string | null => {
  const current = read(setting, text)
  if ('value' in current) return current.value
  const legacy = read(setting, legacyText(setting, text), setting.legacyValues)
  return 'value' in legacy ? legacy.value : null
}

/** Returns the value in effect: a number below the setting's `floor` is raised to it. */
export const effective = ({ floor }: Setting, value: string): string =>
  floor !== undefined && Number(value) < floor ? String(floor) : value

/** Returns a factory for settings of one type: `row(name, default, doc, extras)`. */
export const rowsOf =
  (type: SettingType) =>
  (
    name: string,
    value: string | number | null,
    doc: string,
    extras: SettingExtras = {},
  ): Setting => ({
    name,
    type,
    default: value === null ? null : String(value),
    doc,
    ...extras,
  })

/** The factories of the common types. */
export const ROWS = {
  boolean: rowsOf('boolean'),
  string: rowsOf('string'),
  int: rowsOf('int'),
  short: rowsOf('short'),
  long: rowsOf('long'),
  list: rowsOf('list'),
}
