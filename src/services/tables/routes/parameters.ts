// Parses the URL and headers of a table request. A key is the rest of the path, percent-encoded.
// URLs cannot carry "." and "..", or bytes that are not UTF-8, so `?encoding=base64url` exists.
import type { Context } from 'hono'
import { badRequest } from '../../../../edge/problems.ts'
import {
  enumParameter,
  integerParameter,
  parseUnsigned,
  type IntegerRange,
} from '../../../../edge/query.ts'
import { checkTopicName } from '../../../../edge/topic-cache.ts'
import { fromBase64 } from '../../../base/base64.ts'
import { keyFault } from '../core/record.ts'
import { ABSENT, PRESENT } from '../ports/tables.ts'
import type { KeyRange, Paging, TableCall } from '../ports/tables.ts'

/** The number of entries in a page. */
export const LIMIT: IntegerRange = { min: 1, max: 1000 }
/** The page size of a request that names none. */
export const LIMIT_DEFAULT = 100
/** A time to live, of up to a hundred years. */
export const TTL: IntegerRange = { min: 0, max: 876_000 * 3_600_000 }
/** A revision. */
export const REVISION: IntegerRange = { min: 0, max: Number.MAX_SAFE_INTEGER }

const CONSISTENCIES = ['linearizable', 'any'] as const
const ETAG = /^(?:W\/)?"(\d+)"$/
const STEP = /^(?:0|-?[1-9]\d{0,18})$/
/** Deno leaves these in a path. A URL parser resolves them, and may end up in another table. */
const UNRESOLVED = /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?#]|$))/i
const encoder = new TextEncoder()

/** Returns the table's name. Throws KafkaError if it is invalid. */
export function tableOf(context: Context): string {
  const name = context.req.param('table') ?? ''
  checkTopicName(name)
  return name
}

/** Returns the table and the consistency of a read. */
export const readOf = (context: Context): TableCall => ({
  table: tableOf(context),
  consistency: enumParameter(context, 'consistency', CONSISTENCIES, 'linearizable'),
})

/** Returns the key in the path. */
export function keyOf(context: Context): Uint8Array {
  const text = context.req.param('key') ?? ''
  if (text.includes('%') && /^[^?]*%(?![0-9a-f]{2})/i.test(context.req.url)) {
    throw badRequest('The key has a % that starts no escape: write it as %25.')
  }
  if (UNRESOLVED.test(context.req.url)) {
    throw badRequest('The key has a dot segment or a backslash: send it with ?encoding=base64url.')
  }
  if (text === '') {
    throw badRequest('The key is missing. Send the keys "." and ".." with ?encoding=base64url.')
  }
  return checkedKey(decoded(context, text))
}

/** Returns `key`, or throws a 400 problem if no table can hold it. */
export function checkedKey(key: Uint8Array): Uint8Array {
  const fault = keyFault(key)
  if (fault === null) return key
  throw badRequest(`${fault}.`)
}

function decoded(context: Context, text: string): Uint8Array {
  const isText = enumParameter(context, 'encoding', ['utf8', 'base64url'], 'utf8') === 'utf8'
  const bytes = isText ? encoder.encode(text) : fromBase64(text)
  if (bytes !== null) return bytes
  throw badRequest('With encoding=base64url, a key must be in base64url (RFC 4648, section 5).')
}

/** Returns the keys that satisfy all of `prefix`, `from` and `to`. */
export function rangeOf(context: Context): KeyRange {
  const [prefix = null, from = null, to = null] = ['prefix', 'from', 'to'].map((name) => {
    const text = context.req.query(name) ?? ''
    return text === '' ? null : checkedKey(decoded(context, text))
  })
  if (prefix === null) return { from, to }
  const last = prefix.findLastIndex((byte) => byte < 0xff)
  const end = last < 0 ? null : Uint8Array.of(...prefix.subarray(0, last), (prefix[last] ?? 0) + 1)
  return {
    from: from === null || precedes(from, prefix) ? prefix : from,
    to: to === null || (end !== null && precedes(end, to)) ? end : to,
  }
}

function precedes(a: Uint8Array, b: Uint8Array): boolean {
  const at = a.findIndex((byte, index) => byte !== b[index])
  return at < 0 ? a.length < b.length : (a[at] ?? 0) < (b[at] ?? -1)
}

/** Returns the page that the query string asks for. */
export const pagingOf = (context: Context): Paging => ({
  limit: integerParameter(context, 'limit', LIMIT) ?? LIMIT_DEFAULT,
  cursor: context.req.query('cursor') || null,
  isDescending: enumParameter(context, 'descending', ['true', 'false'], 'false') === 'true',
})

/**
 * Returns the revision in a header, `PRESENT` for `*`, or undefined. A weak tag counts, because a
 * proxy that compresses a response weakens its tag.
 */
export function tagOf(context: Context, name: 'If-Match' | 'If-None-Match'): number | undefined {
  const text = context.req.header(name)
  if (text === undefined) return undefined
  const revision = text === '*' ? PRESENT : parseUnsigned(ETAG.exec(text)?.[1] ?? text)
  if (revision !== null) return revision
  throw badRequest(`${name} must be * or one revision, such as "17".`)
}

/** Returns the condition of a write, or undefined. */
export function conditionOf(context: Context): number | undefined {
  const [match, noneMatch] = [tagOf(context, 'If-Match'), tagOf(context, 'If-None-Match')]
  if (noneMatch === undefined) return match
  if (noneMatch === PRESENT && match === undefined) return ABSENT
  throw badRequest('A write takes either If-Match, or If-None-Match: * to create a key.')
}

/** Returns the step of an increment, or throws a 400 problem. */
export function checkedStep(text: string): string {
  if (STEP.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text)) return text
  throw badRequest("'by' must be an integer of at most 64 bits.")
}

/** Returns a boolean or a choice in its canonical form. A topic keeps it as it was typed. */
export const wordOf = (settings: Readonly<Record<string, string>>, name: string): string =>
  (settings[name] ?? '').trim().toLowerCase()
