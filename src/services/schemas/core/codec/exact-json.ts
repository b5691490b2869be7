// Parses JSON without rounding its numbers, and within a limit of depth.
// The engine's parser does the work. Only a text with a long number takes its slower path, which
// hands over the source of each number.
import { DEPTH_MAX, PayloadError } from './codec.ts'
import { tooDeep } from './cursor.ts'
import { noteDoubt } from './doubts.ts'
import { exactOf } from './numbers.ts'

/** A number whose digits a double may not hold. */
export class Digits {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A double holds any 15 digits. */
const LONG_NUMBER = /(?:^|[:,[\s])-?[\d.]{16}|\d[eE][+-]?\d{3}/

const STRING_OR_OTHER = /"[^"\\]*(?:\\.[^"\\]*)*"|[^":]+/g

function checkDepth(text: string): void {
  for (let at = 0, depth = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === 0x22) {
      for (at++; at < text.length && text.charCodeAt(at) !== 0x22; at++) {
        if (text.charCodeAt(at) === 0x5c) at++
      }
    } else if ((code | 0x20) === 0x7d) depth--
    else if ((code | 0x20) === 0x7b && ++depth > DEPTH_MAX) throw tooDeep()
  }
}

const keepDigits = (_name: string, value: unknown, context?: { source?: string }): unknown =>
  typeof value === 'number' && LONG_NUMBER.test(context?.source ?? '')
    ? new Digits(context?.source ?? '')
    : value

/** Parses like `JSON.parse`. Throws PayloadError. */
function parseRounded(text: string, reviver?: typeof keepDigits): unknown {
  if (text.length > 2 * DEPTH_MAX) checkDepth(text)
  try {
    return JSON.parse(text, reviver)
  } catch {
    throw new PayloadError('is not JSON')
  }
}

/** Parses JSON, with long numbers as Digits. Throws PayloadError. */
export const parseExact = (text: string): unknown =>
  parseRounded(text, LONG_NUMBER.test(text) ? keepDigits : undefined)

function memberCount(json: unknown): number {
  if (typeof json !== 'object' || json === null || json instanceof Digits) return 0
  let count = 0
  if (Array.isArray(json)) for (const item of json) count += memberCount(item)
  else for (const name in json) count += 1 + memberCount((json as Record<string, unknown>)[name])
  return count
}

/** Notes a doubt if parsing `text` to `json` has dropped a member. Returns `json`. */
export function checkMembers<Json>(text: string, json: Json): Json {
  let colons = 0
  // A member's colon follows the quote that ends its name, or white space. Few in strings do.
  for (let at = text.indexOf(':'); at >= 0; at = text.indexOf(':', at + 1))
    if (text.charCodeAt(at - 1) <= 0x22) colons++
  const members = memberCount(json)
  if (colons > members && text.replaceAll(STRING_OR_OTHER, '').length > members)
    noteDoubt('repeated')
  return json
}

/** Maps each array and object of rounded JSON to the same one with Digits. */
export type Twins = Map<unknown, Readonly<Record<string, unknown>>>

/** Returns `exact` with finite doubles in place of Digits, and adds its parts to `twins`. */
export function rounded(exact: unknown, twins: Twins): unknown {
  if (exact instanceof Digits) {
    return Math.max(-Number.MAX_VALUE, Math.min(Number(exact.text), Number.MAX_VALUE))
  }
  if (typeof exact !== 'object' || exact === null) return exact
  const copy = Array.isArray(exact)
    ? exact.map((item) => rounded(item, twins))
    : Object.fromEntries(Object.entries(exact).map(([key, item]) => [key, rounded(item, twins)]))
  twins.set(copy, exact as Record<string, unknown>)
  return copy
}

/** Whether a double may lose digits of a number in the text. */
export const hasLongNumber = (text: string): boolean => LONG_NUMBER.test(text)

/** Parses JSON that is known to be valid, at any depth, with long numbers as Digits. */
export const parseDigits = (text: string): unknown => JSON.parse(text, keepDigits)

/** Whether a parsed value is a JSON object. */
export const isObject = (json: unknown): json is Readonly<Record<string, unknown>> =>
  typeof json === 'object' && json !== null && !Array.isArray(json) && !(json instanceof Digits)

/** Writes a parsed value as JSON. With `isSorted`, equal values give equal texts. */
export function stringify(json: unknown, isSorted = false): string {
  if (isSorted && (json instanceof Digits || typeof json === 'number')) {
    const { sign, digits, exponent } = exactOf(json instanceof Digits ? json.text : String(json))
    return `${sign < 0 ? '-' : ''}${digits}e${exponent}`
  }
  if (json instanceof Digits) return json.text
  if (Array.isArray(json)) return `[${json.map((item) => stringify(item, isSorted)).join(',')}]`
  if (!isObject(json)) return JSON.stringify(json)
  const names = isSorted ? Object.keys(json).sort() : Object.keys(json)
  const members = names.map((name) => `${JSON.stringify(name)}:${stringify(json[name], isSorted)}`)
  return `{${members.join(',')}}`
}
