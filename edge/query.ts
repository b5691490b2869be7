// Strict parsers for values in URLs and headers. An integer consists of digits only, and the error
// for an out-of-range value states the valid range. Unknown parameters are ignored.
import type { Context } from 'hono'
import { badRequest } from './problems.ts'

const DIGITS = /^\d{1,16}$/
const DATE = /(\d{4})-(\d\d)-(\d\d)/
const TIME = /(\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?/
/** A space counts as a plus sign, because that is how a URL's unescaped `+` arrives. */
const ZONE = / ?(?:Z|UTC|GMT|([-+ ]\d\d)(?::?(\d\d))?)/
const ISO = new RegExp(`^${DATE.source}(?:[T ]${TIME.source}${ZONE.source})?$`, 'i')
const DAYS_TO_1970 = 719_468

/** The forms that `parseTime` accepts, for error messages. */
export const TIME_FORMS =
  'a Unix time in ms, a date, or a time with a zone like 2026-01-01T00:00:00Z'

/** Parses a non-negative integer. Returns null if the text is malformed or at least 2^53. */
export function parseUnsigned(text: string): number | null {
  if (!DIGITS.test(text)) return null
  const value = Number(text)
  return Number.isSafeInteger(value) ? value : null
}

/**
 * Parses a Unix time in ms, an ISO 8601 date, or an ISO 8601 time with a zone. A space may replace
 * the `T` and precede the zone. Returns Unix time in ms, or null if the text is malformed.
 */
export function parseTime(text: string): number | null {
  const match = ISO.exec(text)
  if (match === null) return parseUnsigned(text)
  const part = (index: number): number => Number(match[index] ?? 0)
  const [year, month, day] = [part(1), part(2), part(3)]
  const [hour, minute, second] = [part(4), part(5), part(6)]
  const isDate = month >= 1 && month <= 12 && day >= 1 && day <= daysInMonth(year, month)
  if (!isDate || hour > 23 || minute > 59 || second > 59 || part(9) > 59) return null
  const zone = part(8) * 60 + (match[8]?.startsWith('-') === true ? -part(9) : part(9))
  const minutes = (daysSinceEpoch(year, month, day) * 24 + hour) * 60 + minute - zone
  const ms = Number((match[7] ?? '').padEnd(3, '0').substring(0, 3))
  return (minutes * 60 + second) * 1000 + ms
}

function daysInMonth(year: number, month: number): number {
  if (month !== 2) return month === 4 || month === 6 || month === 9 || month === 11 ? 30 : 31
  return year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0) ? 29 : 28
}

/** Days since 1970. Years are counted from March, so that leap days come last. */
function daysSinceEpoch(year: number, month: number, day: number): number {
  const from = month <= 2 ? year - 1 : year
  const leaps = Math.floor(from / 4) - Math.floor(from / 100) + Math.floor(from / 400)
  const ofYear = Math.floor((153 * ((month + 9) % 12) + 2) / 5) + day - 1
  return from * 365 + leaps + ofYear - DAYS_TO_1970
}

/** Throws a 400 problem for %-escapes that are not UTF-8, which would decode to the wrong text. */
export function checkEscapes(url: string): void {
  if (!url.includes('%')) return
  for (const { 0: escapes, index } of url.matchAll(/(?:%[0-9A-Fa-f]{2})+/g)) {
    if (isUtf8(escapes)) continue
    const at = index - url.indexOf('/', url.indexOf('//') + 2)
    throw badRequest(`The URL has %-escapes that are not UTF-8 (at character ${at} of its path).`)
  }
}

/** Whether each % starts an escape, and the escapes are UTF-8. */
export const hasValidEscapes = (url: string): boolean => !url.includes('%') || isUtf8(url)

function isUtf8(escapes: string): boolean {
  try {
    // Use the result, or bundlers remove the call as dead code.
    return decodeURIComponent(escapes) !== ''
  } catch {
    return false
  }
}

/** An inclusive range of integers. */
export interface IntegerRange {
  readonly min: number
  readonly max: number
}

/** Returns an integer query parameter, or null if absent. Throws a 400 problem if invalid. */
export function integerParameter(
  context: Context,
  name: string,
  range: IntegerRange,
): number | null {
  const text = context.req.query(name)
  if (text === undefined) return null
  const value = parseUnsigned(text)
  if (value !== null && value >= range.min && value <= range.max) return value
  throw badRequest(`'${name}' must be an integer from ${range.min} to ${range.max}.`)
}

/**
 * Returns an enumerated query parameter, or `fallback` if absent. Throws a 400 problem if invalid.
 */
export function enumParameter<T extends string>(
  context: Context,
  name: string,
  choices: readonly T[],
  fallback: T,
): T {
  const text = context.req.query(name)
  if (text === undefined) return fallback
  const choice = choices.find((candidate) => candidate === text)
  if (choice !== undefined) return choice
  throw badRequest(`'${name}' must be one of ${choices.join(', ')}.`)
}

/** Returns the `partition` path parameter. Throws a 400 problem if invalid. */
export function partitionOf(context: Context): number {
  const partition = parseUnsigned(context.req.param('partition') ?? '')
  if (partition !== null && partition <= PARTITION_MAX) return partition
  throw badRequest('The partition must be a non-negative integer.')
}

/** The Kafka protocol encodes a partition as an int32. */
export const PARTITION_MAX = 0x7fffffff
