// Turns keys, values and headers into text for people, and hex back into bytes.
import { fromBase64 } from '../../../src/base/base64.ts'
import { hex } from '../../../src/base/bytes.ts'
import type { Bytes } from '../../search/messages.ts'
import { indentJson } from '../ui/json.ts'

/** Longer JSON is shown as it is stored. */
const JSON_LENGTH_MAX = 200_000
/** The bytes of binary data that a hex dump shows. */
export const DUMP_BYTES = 4_096

/** Returns the stored bytes. */
export const bytesOf = (bytes: NonNullable<Bytes>): Uint8Array<ArrayBuffer> =>
  typeof bytes === 'string'
    ? new TextEncoder().encode(bytes)
    : new Uint8Array(fromBase64(bytes.base64) ?? [])

/** Whether the bytes are binary. Avro and Protobuf are often valid UTF-8, but start with a NUL. */
const isBinary = (bytes: NonNullable<Bytes>): boolean =>
  typeof bytes !== 'string' || bytes.slice(0, 256).includes('\0')

/** Returns text as it is, and the first `bytesMax` of binary data as hex. */
export function textOf(bytes: Bytes, bytesMax = 64): string {
  if (bytes === null) return ''
  if (typeof bytes === 'string' && !isBinary(bytes)) return bytes
  const start =
    typeof bytes === 'string'
      ? bytes.slice(0, bytesMax + 1)
      : { base64: bytes.base64.slice(0, Math.ceil(bytesMax / 3) * 4) }
  return hex(bytesOf(start).subarray(0, bytesMax)).replaceAll(/..(?!$)/g, '$& ')
}

/** A key or value as the detail panel shows it. */
export interface Formatted {
  readonly kind: 'null' | 'empty' | 'binary' | 'JSON' | 'text'
  readonly text: string
}

/** Indents JSON, and dumps the start of binary data. */
export function formatted(bytes: Bytes): Formatted {
  if (bytes === null || bytes === '') return { kind: bytes === null ? 'null' : 'empty', text: '' }
  if (typeof bytes !== 'string' || isBinary(bytes)) {
    return { kind: 'binary', text: textOf(bytes, DUMP_BYTES).replaceAll(/(.{47}) /g, '$1\n') }
  }
  const isShort = bytes.length <= JSON_LENGTH_MAX
  const json = isShort && /^\s*[[{]/.test(bytes) ? indentJson(bytes) : null
  return json === null ? { kind: 'text', text: bytes } : { kind: 'JSON', text: json }
}

/** Whether the text is one JSON value. */
export function isJson(text: string): boolean {
  try {
    return JSON.parse(text) !== undefined
  } catch {
    return false
  }
}

/** Parses hex digits with any white space. Returns null if they are malformed. */
export function parseHex(text: string): Uint8Array | null {
  const digits = text.replaceAll(/\s/g, '')
  if (/[^\da-f]/i.test(digits) || digits.length % 2 === 1) return null
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))
}
