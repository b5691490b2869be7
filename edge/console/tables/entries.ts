// Reads the entries of the table routes back into bytes. A response holds a JSON value exactly as
// it was written. `JSON.parse` would round its numbers and drop its white space, so it becomes a
// string first.
import { fromBase64 } from '../../../src/base/base64.ts'
import type { Entry, Page, TableInfo, Value } from '../../../src/services/tables/ports/tables.ts'

/** A table as `GET /v1/tables/{table}` returns it. */
export type TableState = Omit<TableInfo, 'indexes'> & {
  readonly indexes: Readonly<Record<string, string>>
}

interface ValueJson {
  readonly text?: string
  readonly base64?: string
  readonly contentType: string | null
}

interface EntryJson extends ValueJson {
  readonly key: string | { readonly base64: string }
  readonly revision: number
  readonly timestamp: number
  readonly expires?: number
  readonly siblings?: readonly ValueJson[]
  readonly deleted?: true
}

const VALUE = '"value":'
const encoder = new TextEncoder()

/** Turns each member `value` into a member `text`. A value is the last member of its object. */
function withValuesQuoted(json: string): string {
  let result = ''
  let from = 0
  // The depth of objects within the current value, or -1 outside one.
  let depth = -1
  for (let at = 0; at < json.length; at++) {
    const character = json[at]
    if (depth < 0 && json.startsWith(VALUE, at)) {
      result += `${json.slice(from, at)}"text":`
      from = at + VALUE.length
      at = from - 1
      depth = 0
    } else if (character === '"') {
      for (at++; at < json.length && json[at] !== '"'; at++) if (json[at] === '\\') at++
    } else if (depth >= 0 && character === '{') depth++
    else if (depth >= 0 && character === '}' && depth-- === 0) {
      result += JSON.stringify(json.slice(from, at))
      from = at
    }
  }
  return result + json.slice(from)
}

const bytesOf = ({ text = '', base64 }: Omit<ValueJson, 'contentType'>): Uint8Array =>
  (base64 === undefined ? null : fromBase64(base64)) ?? encoder.encode(text)

const valueOf = (json: ValueJson): Value => ({
  bytes: bytesOf(json),
  contentType: json.contentType,
})

const entryOf = (json: EntryJson): Entry => ({
  key: bytesOf(typeof json.key === 'string' ? { text: json.key } : json.key),
  revision: json.revision,
  timestampMs: json.timestamp,
  expiresMs: json.expires ?? null,
  values: (json.siblings ?? (json.deleted ? [] : [json])).map(valueOf),
  context: null,
})

/** Parses the response of a scan, a query, a history or a get. Missing keys are left out. */
export function parsePage(json: string): Page {
  const { entries, cursor = null } = JSON.parse(withValuesQuoted(json)) as {
    readonly entries: readonly (EntryJson | null)[]
    readonly cursor?: string | null
  }
  return { entries: entries.filter((entry) => entry !== null).map(entryOf), cursor }
}
