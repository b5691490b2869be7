// Converts between bytes, text and values without loss. State and shuffled records are always kept
// as text, so a value behaves alike whether it comes from the cache, the disk or another worker.
import { bytesOf, toBase64 } from '../../client/records.ts'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()
/** Below this length a loop is faster than a call of the decoder. */
const SHORT_BYTES = 13
const ESCAPED_BYTE = 0xdc00

/** Decodes `bytes[from, to)`. If they are not UTF-8, bytes above 127 become lone surrogates. */
export function decodeText(bytes: Uint8Array, from = 0, to: number = bytes.length): string {
  let text = ''
  let at = from
  if (to - from < SHORT_BYTES) {
    while (at < to && (bytes[at] as number) < 128)
      text += String.fromCharCode(bytes[at++] as number)
    if (at === to) return text
  }
  try {
    return decoder.decode(bytes.subarray(from, to))
  } catch {
    for (const byte of bytes.subarray(at, to))
      text += String.fromCharCode(byte < 128 ? byte : ESCAPED_BYTE + byte)
    return text
  }
}

/** The inverse of `decodeText`. */
export function encodeText(text: string): Uint8Array {
  if (text.isWellFormed()) return encoder.encode(text)
  const bytes: number[] = []
  for (const char of text) {
    const code = char.charCodeAt(0)
    if (code < 128 || code >> 7 === (ESCAPED_BYTE + 128) >> 7) bytes.push(code & 255)
    else bytes.push(...encoder.encode(char))
  }
  return new Uint8Array(bytes)
}

/** Whether `text` takes more than `bytesMax` bytes. */
export const exceeds = (text: string, bytesMax: number): boolean =>
  text.length * 3 > bytesMax && encodeText(text).length > bytesMax

const isPlain = (value: object): boolean => Object.getPrototypeOf(value) === Object.prototype

/** Whether JSON keeps `value` as it is. */
function isJson(value: unknown): boolean {
  if (typeof value === 'number') return Number.isFinite(value)
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'boolean'
  if (value === null) return true
  if (Array.isArray(value)) {
    for (const item of value) if (!isJson(item)) return false
    return true
  }
  if (!isPlain(value)) return false
  for (const name in value) if (!isJson((value as Record<string, unknown>)[name])) return false
  return true
}

/** Turns everything but JSON's scalars into `[type, content]`. */
function tag(value: unknown): unknown {
  if (value === undefined) return ['undefined']
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (typeof value === 'number') return Number.isFinite(value) ? value : ['number', String(value)]
  if (typeof value === 'bigint') return ['bigint', String(value)]
  if (value instanceof Uint8Array) return ['bytes', toBase64(value)]
  if (value instanceof Date) return ['date', String(value.getTime())]
  if (Array.isArray(value)) return ['array', Array.from(value, tag)]
  if (value instanceof Set) return ['set', Array.from(value, tag)]
  if (value instanceof Map) return ['map', Array.from(value, tag)]
  if (isPlain(value)) return ['object', Object.entries(value).map(tag)]
  if (Object.getPrototypeOf(value) === null) return ['bare', Object.entries(value).map(tag)]
  throw new TypeError(
    `Cannot store a ${value.constructor.name}: use JSON, bigint, Uint8Array, Date, Set or Map`,
  )
}

function untag(json: unknown): unknown {
  if (!Array.isArray(json)) return json
  const [type, content] = json as [string, unknown]
  if (type === 'undefined') return undefined
  if (type === 'number') return Number(content)
  if (type === 'bigint') return BigInt(content as string)
  if (type === 'bytes') return bytesOf(content as { base64: string })
  if (type === 'date') return new Date(Number(content))
  const items = (content as unknown[]).map(untag) as [string, unknown][]
  if (type === 'array') return items
  if (type === 'set') return new Set(items)
  if (type === 'bare') return Object.setPrototypeOf(Object.fromEntries(items), null)
  return type === 'map' ? new Map(items) : Object.fromEntries(items)
}

/** Written out, because V8 then skips ahead, which is seven times as fast. */
const LONG_INTEGER = new RegExp(`${'\\d'.repeat(16)}(?<![.\\d]\\d{16})`)

/** Parses an input. An integer that a number cannot hold becomes a bigint. */
export const parseJson = (text: string): unknown =>
  JSON.parse(text, LONG_INTEGER.test(text) ? exactly : undefined)

const exactly = (_: string, value: unknown, { source = '' }: { source?: string } = {}): unknown =>
  !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value

/** Throws if a packed state has gained a number that would spoil all later results. */
export function checkNumbers(text: string, before: string): string {
  if (text[0] !== '~') return text
  for (const [found, name] of text.matchAll(/\["(?:number|date)","-?(NaN|Infinity)"/g))
    if (name === 'NaN' || !before.includes(found))
      throw new RangeError(`The state would hold ${name}: check the record's value`)
  return text
}

/** Returns JSON, or `~` and tagged JSON. Throws a TypeError for a value that would change. */
export function pack(value: unknown): string {
  if (Number.isFinite(value)) return String(value)
  return isJson(value) ? JSON.stringify(value) : `~${JSON.stringify(tag(value))}`
}

/** The inverse of `pack`. */
export function unpack<T>(text: string): T {
  if (text.charCodeAt(0) >> 4 === 3) return Number(text) as T // It starts with a digit.
  return (text[0] === '~' ? untag(JSON.parse(text.substring(1))) : JSON.parse(text)) as T
}

/** Returns the JSON of an output. Throws a TypeError for a value that has none. */
export function jsonOf(value: unknown): string {
  if (Number.isFinite(value)) return String(value)
  const json = JSON.stringify(value, isJson(value) ? undefined : widen) as string | undefined
  if (json !== undefined) return json
  throw new TypeError('The value is undefined: return a value, or null to delete the key')
}

function widen(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name] // `value` is the result of its `toJSON`.
  if (original instanceof Date && value === null)
    throw new TypeError('JSON cannot hold an Invalid Date')
  if (typeof value === 'number' && !Number.isFinite(value))
    throw new TypeError(`JSON cannot hold ${value}`)
  if (typeof value === 'bigint')
    return (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(String(value))
  if (original instanceof Uint8Array) return toBase64(original)
  if (value instanceof Uint8Array) return toBase64(value)
  if (value instanceof Set) return [...value]
  if (value instanceof Map) {
    const object = Object.fromEntries(value) as object
    if (Object.keys(object).length === value.size && !('[object Object]' in object)) return object
    throw new TypeError('JSON cannot hold the keys of this Map: use strings')
  }
  // A promise, an iterator or an ArrayBuffer would become `{}`.
  if (value instanceof Object && Symbol.toStringTag in value && Object.keys(value).length === 0)
    throw new TypeError(`JSON cannot hold this ${String(value[Symbol.toStringTag])}`)
  return value
}
