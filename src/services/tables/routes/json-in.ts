// Parses the JSON bodies of table requests: a batch, a list of keys and a query. Values stay the
// client's bytes. An unknown member is an error, because a misspelled condition must not pass.
import { JsonReader } from '../../../../edge/json/json-reader.ts'
import { jsonText } from '../../../../edge/json/json-text.ts'
import { BYTES_TYPE, JSON_TYPE } from '../../../../edge/media-types.ts'
import { badRequest } from '../../../../edge/problems.ts'
import type { IntegerRange } from '../../../../edge/query.ts'
import { fromBase64 } from '../../../base/base64.ts'
import { KEYS_PER_CALL_MAX, contentTypeFault, keyId } from '../core/record.ts'
import { ABSENT, PRESENT } from '../ports/tables.ts'
import type { Change, Filter, Lookup, Paging, Query, Term } from '../ports/tables.ts'
import { LIMIT, LIMIT_DEFAULT, REVISION, TTL, checkedKey, checkedStep } from './parameters.ts'

const KINDS = ['put', 'delete', 'increment', 'check'] as const
const COMPARISONS = ['eq', 'lt', 'lte', 'gt', 'gte', 'prefix'] as const
const TEXT_TYPE = 'text/plain; charset=utf-8'
const decoder = new TextDecoder()

/** The parser of each member that an object allows. */
type Members = Readonly<Record<string, () => unknown>>

/** Reads an object that has each of `members` at most once. */
export function readObject(reader: JsonReader, members: Members): void {
  const seen: string[] = []
  reader.object((name, at) => {
    const read = Object.hasOwn(members, name) && !seen.includes(name) ? members[name] : undefined
    if (read === undefined) {
      throw reader.problem(`Expected only ${Object.keys(members).join(', ')}, once each`, at)
    }
    seen.push(name)
    read()
  })
}

/** Reads a body that is one object. An empty body counts as `{}`. */
export function parseObject(body: Uint8Array, membersOf: (reader: JsonReader) => Members): void {
  if (body.length === 0) return
  const reader = new JsonReader(jsonText(body))
  readObject(reader, membersOf(reader))
  reader.finish()
}

/** Reads an integer in a range. */
export function readInteger(reader: JsonReader, { min, max }: IntegerRange): number {
  const at = reader.position()
  const value = reader.number()
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw reader.problem(`Expected an integer from ${min} to ${max}`, at)
}

function readChoice<T extends string>(reader: JsonReader, choices: readonly T[]): T {
  const at = reader.position()
  const text = reader.string()
  const choice = choices.find((candidate) => candidate === text)
  if (choice !== undefined) return choice
  throw reader.problem(`Expected one of ${choices.join(', ')}`, at)
}

function readBase64(reader: JsonReader): Uint8Array {
  const at = reader.position()
  const bytes = fromBase64(reader.string())
  if (bytes !== null) return bytes
  throw reader.problem('The string is not base64 (RFC 4648)', at)
}

function readKey(reader: JsonReader): Uint8Array {
  if (reader.kind() !== 'object') return checkedKey(reader.stringBytes())
  let key: Uint8Array = new Uint8Array(0)
  readObject(reader, { base64: () => (key = readBase64(reader)) })
  return checkedKey(key)
}

function readList<T>(reader: JsonReader, read: (reader: JsonReader) => T): T[] {
  const items: T[] = []
  reader.array(() => {
    if (items.length === KEYS_PER_CALL_MAX) {
      throw reader.problem(`A request can hold at most ${KEYS_PER_CALL_MAX} keys: split it`)
    }
    items.push(read(reader))
  })
  return items
}

/** Returns a media type, or throws a 400 problem if a table cannot store it. */
export function checkedType(text: string): string {
  const fault = contentTypeFault(text)
  if (fault === null) return text
  throw badRequest(`${fault}.`)
}

function readChange(reader: JsonReader): Change {
  const at = reader.position()
  const found: { -readonly [Name in keyof Change]?: Change[Name] } = {}
  const values: (readonly [bytes: Uint8Array, type: string])[] = []
  let named: string | null | undefined
  readObject(reader, {
    op: () => (found.kind = readChoice(reader, KINDS)),
    key: () => (found.key = readKey(reader)),
    value: () => values.push([reader.raw(), JSON_TYPE]),
    text: () => values.push([reader.stringBytes(), TEXT_TYPE]),
    base64: () => values.push([readBase64(reader), BYTES_TYPE]),
    contentType: () => (named = readNullable(reader, () => checkedType(reader.string()))),
    by: () => {
      const isText = reader.kind() === 'string'
      found.by = checkedStep(isText ? reader.string() : decoder.decode(reader.raw()))
    },
    ifRevision: () => (found.ifRevision = readCondition(reader)),
    ttlMs: () => (found.ttlMs = readInteger(reader, TTL)),
    context: () => (found.context = reader.string()),
  })
  const { kind = 'put', key, by, ifRevision, ttlMs, context } = found
  if (key === undefined) throw reader.problem("A change needs a 'key'", at)
  if (values.length !== (kind === 'put' ? 1 : 0)) {
    throw reader.problem("A put, and only a put, needs one of 'value', 'text' and 'base64'", at)
  }
  if (by !== undefined && kind !== 'increment') {
    throw reader.problem("Only an increment takes 'by'", at)
  }
  if (kind === 'check' && ifRevision === undefined) {
    throw reader.problem("A check needs 'ifRevision'", at)
  }
  const [given] = values
  const value = given && { bytes: given[0], contentType: named === undefined ? given[1] : named }
  const step = kind === 'increment' ? (by ?? '1') : undefined
  return { kind, key, value, by: step, ifRevision, ttlMs, context }
}

function readNullable<T>(reader: JsonReader, read: () => T): T | null {
  if (reader.kind() !== 'null') return read()
  reader.raw()
  return null
}

function readCondition(reader: JsonReader): number {
  if (reader.kind() !== 'string') return readInteger(reader, REVISION)
  return readChoice(reader, ['absent', 'present']) === 'absent' ? ABSENT : PRESENT
}

/** Parses `{"changes": […]}`. The changes borrow from the body. */
export function parseChanges(body: Uint8Array): readonly Change[] {
  let changes: Change[] = []
  parseObject(body, (reader) => ({ changes: () => (changes = readList(reader, readChange)) }))
  if (changes.length === 0) throw badRequest("A batch needs at least one item in 'changes'.")
  if (changes.length > 1 && new Set(changes.map(({ key }) => keyId(key))).size < changes.length) {
    throw badRequest('A batch can name each key only once.')
  }
  return changes
}

/** Parses `{"keys": […]}`. An item is a key, or an object with the key and its revisions. */
export function parseLookups(body: Uint8Array): readonly Lookup[] {
  let lookups: Lookup[] = []
  parseObject(body, (reader) => ({ keys: () => (lookups = readList(reader, readLookup)) }))
  return lookups
}

function readLookup(reader: JsonReader): Lookup {
  if (reader.kind() !== 'object') return { key: readKey(reader) }
  const lookup: { -readonly [Name in keyof Lookup]: Lookup[Name] } = { key: new Uint8Array(0) }
  readObject(reader, {
    key: () => (lookup.key = readKey(reader)),
    base64: () => (lookup.key = readBase64(reader)),
    minRevision: () => (lookup.minRevision = readInteger(reader, REVISION)),
    revision: () => (lookup.atRevision = readInteger(reader, REVISION)),
  })
  checkedKey(lookup.key)
  return lookup
}

/** Parses the body of a query. */
export function parseQuery(body: Uint8Array): Query & Paging {
  let filter: Filter | null = null
  let orderBy: string | null = null
  let cursor: string | null = null
  let limit = LIMIT_DEFAULT
  let isDescending = false
  parseObject(body, (reader) => ({
    where: () => (filter = readWhere(reader)),
    orderBy: () => (orderBy = reader.string()),
    descending: () => {
      const kind = reader.kind()
      if (kind !== 'true' && kind !== 'false') throw reader.problem('Expected true or false')
      isDescending = readTerm(reader) === true
    },
    limit: () => (limit = readInteger(reader, LIMIT)),
    cursor: () => (cursor = readNullable(reader, () => reader.string())),
  }))
  return { filter, orderBy, cursor, limit, isDescending }
}

/** Parses the body of a count. */
export function parseCount(body: Uint8Array): Filter | null {
  let filter: Filter | null = null
  parseObject(body, (reader) => ({ where: () => (filter = readWhere(reader)) }))
  return filter
}

/** Reads `{"status": "open", "total": {"gte": 10}, "$or": […], "$not": {…}}`. Null matches all. */
function readWhere(reader: JsonReader): Filter | null {
  const filters: Filter[] = []
  reader.object((index, at) => {
    if (index === '$not') filters.push({ op: 'not', filter: readOperand(reader) })
    else if (index === '$and' || index === '$or') {
      const operands = readList(reader, readOperand)
      if (operands.length === 0) throw reader.problem('The list needs a condition', at)
      filters.push({ op: index === '$or' ? 'or' : 'and', filters: operands })
    } else if (reader.kind() !== 'object') filters.push({ op: 'eq', index, term: readTerm(reader) })
    else {
      const count = filters.length
      const parserOf = (op: (typeof COMPARISONS)[number]) =>
        [op, () => filters.push({ op, index, term: readTerm(reader) })] as const
      readObject(reader, Object.fromEntries(COMPARISONS.map(parserOf)))
      if (filters.length === count) throw reader.problem('The index needs a comparison', at)
    }
  })
  return filters.length > 1 ? { op: 'and', filters } : (filters[0] ?? null)
}

function readOperand(reader: JsonReader): Filter {
  const at = reader.position()
  const filter = readWhere(reader)
  if (filter !== null) return filter
  throw reader.problem('The condition is empty', at)
}

function readTerm(reader: JsonReader): Term {
  const [at, kind] = [reader.position(), reader.kind()]
  if (kind === 'string') return reader.string()
  if (kind === 'object' || kind === 'array') {
    throw reader.problem('Expected a string, a number, true, false or null')
  }
  const text = decoder.decode(reader.raw())
  const term = JSON.parse(text) as Term
  const isExact = /^-?\d+$/.test(text) ? Number.isSafeInteger(term) : Number.isFinite(term)
  if (kind !== 'number' || isExact) return term
  throw reader.problem('An index compares integers up to 2^53: store larger ones as strings', at)
}
