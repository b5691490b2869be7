// Encodes entries as JSON. A value appears in one of three members: `value` holds JSON exactly as
// it was written, `text` holds other UTF-8, and `base64` the rest. A batch accepts the same.
import { bytesJson, textOf } from '../../../../edge/json/records-out.ts'
import { BYTES_TYPE } from '../../../../edge/media-types.ts'
import { toBase64 } from '../../../base/base64.ts'
import type { Entry, Page, Value } from '../ports/tables.ts'

/** Saves the exception of `JSON.parse` for most other text. */
const STARTS_AS_JSON = /^\s*(?:[-\d"[{]|true|false|null)/

function isJson(text: string): boolean {
  try {
    return STARTS_AS_JSON.test(text) && JSON.parse(text) !== undefined
  } catch {
    return false
  }
}

function valueMembers({ bytes, contentType }: Value): string {
  const type = `"contentType":${JSON.stringify(contentType)}`
  const text = contentType === BYTES_TYPE ? null : textOf(bytes)
  if (text === null) return `${type},"base64":"${toBase64(bytes)}"`
  const isValue = contentType?.startsWith('text/') !== true && isJson(text)
  return isValue ? `${type},"value":${text}` : `${type},"text":${JSON.stringify(text)}`
}

/** One entry as a JSON object. */
export function entryJson(entry: Entry): string {
  const { key, revision, timestampMs, expiresMs, values, context } = entry
  let json = `{"key":${bytesJson(key)},"revision":${revision},"timestamp":${timestampMs}`
  if (expiresMs !== null) json += `,"expires":${expiresMs}`
  if (context !== null) json += `,"context":${JSON.stringify(context)}`
  const members = values.map(valueMembers)
  if (members.length > 1) return `${json},"siblings":[{${members.join('},{')}}]}`
  return `${json},${members[0] ?? '"deleted":true'}}`
}

/** The member `entries` of a response. */
export const entriesMember = (entries: readonly (Entry | null)[]): string =>
  `"entries":[${entries.map((entry) => (entry === null ? 'null' : entryJson(entry))).join(',')}]`

/** One page as a JSON object. */
export const pageJson = ({ entries, cursor }: Page): string =>
  `{${entriesMember(entries)},"cursor":${JSON.stringify(cursor)}}`
