// Splits request bodies into messages and joins messages for readers. In a JSON stream each value
// is a message, and a top-level array is flattened. The bytes are kept as sent, so numbers lose no
// precision. In other streams each request body is one message.
import { bomLength } from '../../src/base/text.ts'
import { jsonText } from '../json/json-text.ts'
import { badRequest } from '../problems.ts'

const JSON_TYPE = 'application/json'
const TYPE_SHAPE = /^[\w!#$&^.+-]+\/[\w!#$&^.+-]+/
const [QUOTE, BACKSLASH, COMMA] = [0x22, 0x5c, 0x2c]
const [OPEN, CLOSE, OPEN_BRACE, CLOSE_BRACE] = [0x5b, 0x5d, 0x7b, 0x7d]
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })

/** Content type of a stream that was created without one. */
export const TYPE_DEFAULT = 'application/octet-stream'

/** Lower-case type and subtype without parameters, for comparisons. */
export const plainType = (type: string): string =>
  (type.split(';', 1)[0] ?? '').trim().toLowerCase()

/** Whether `type` looks like a content type at all. */
export const isType = (type: string): boolean => TYPE_SHAPE.test(type)

/** Whether a stream of this type is made of JSON values. */
export const isJson = (type: string): boolean => plainType(type) === JSON_TYPE

/** Whether messages of this type are text, which server-sent events carry as it is. */
export const isText = (type: string): boolean => isJson(type) || plainType(type).startsWith('text/')

const isSpace = (byte: number | undefined): boolean =>
  byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09

function trimmed(bytes: Uint8Array, from: number, end: number): Uint8Array {
  while (from < end && isSpace(bytes[from])) from++
  while (end > from && isSpace(bytes[end - 1])) end--
  return bytes.subarray(from, end)
}

/** Returns views of at most `countMax` + 1 elements. The array must be valid JSON. */
function elementsOf(array: Uint8Array, countMax: number): Uint8Array[] {
  const elements: Uint8Array[] = []
  let depth = 0
  let from = 1
  for (let at = 0; at < array.length && elements.length <= countMax; at++) {
    const byte = array[at]
    if (byte === QUOTE) {
      while (array[++at] !== QUOTE) if (array[at] === BACKSLASH) at++
    } else if (byte === OPEN || byte === OPEN_BRACE) depth++
    else if (byte === CLOSE || byte === CLOSE_BRACE) depth--
    else if (byte === COMMA && depth === 1) {
      elements.push(trimmed(array, from, at))
      from = at + 1
    }
  }
  const last = trimmed(array, from, array.length - 1)
  return last.length === 0 ? elements : [...elements, last]
}

/**
 * Returns the messages as views of `body`. Throws a 400 problem for invalid JSON or more than
 * `countMax` messages.
 */
export function splitMessages(
  body: Uint8Array,
  type: string,
  countMax: number,
): readonly Uint8Array[] {
  if (body.length === 0) return []
  if (!isJson(type)) return [body]
  const marked = jsonText(body)
  const text = marked.subarray(bomLength(marked))
  try {
    JSON.parse(decoder.decode(text))
  } catch {
    throw badRequest('The body is not valid JSON, which this stream requires')
  }
  const value = trimmed(text, 0, text.length)
  const messages = value[0] === OPEN ? elementsOf(value, countMax) : [value]
  if (messages.length <= countMax) return messages
  throw badRequest(`A request may have at most ${String(countMax)} messages: split it`)
}

/** Builds the response body for `messages` in memory from `allocate`. */
export function joinMessages(
  messages: readonly Uint8Array[],
  type: string,
  allocate: (bytes: number) => Uint8Array = (bytes) => new Uint8Array(bytes),
): Uint8Array {
  const isArray = isJson(type)
  let size = isArray ? Math.max(2, messages.length + 1) : 0
  for (const message of messages) size += message.length
  const body = allocate(size)
  if (isArray) body[0] = OPEN
  let at = isArray ? 1 : 0
  for (const message of messages) {
    if (isArray && at > 1) body[at++] = COMMA
    body.set(message, at)
    at += message.length
  }
  if (isArray) body[at] = CLOSE
  return body
}
