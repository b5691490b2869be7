// Converts keys and values to the text that people see and type, and back. A text area rewrites
// line endings and cannot show control characters, so each value gets a form that returns its
// bytes.
import type { Value } from '../../../src/services/tables/ports/tables.ts'
import { parseHex } from '../records/bytes.ts'
import { indentJson } from '../ui/json.ts'

/** How bytes are typed. `crlf` is text whose lines all end in CR LF. */
export type Form = 'text' | 'crlf' | 'hex'

const PREVIEW_BYTES = 240
const DIGITS = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))
const encoder = new TextEncoder()

/** Returns null unless the bytes are UTF-8 with no control characters but tabs and line ends. */
export function textOf(bytes: Uint8Array, { isCut = false } = {}): string | null {
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
    const text = decoder.decode(bytes, { stream: isCut })
    return /[^\P{Cc}\t\n\r]/u.test(text) ? null : text
  } catch {
    return null
  }
}

/** Formats bytes as pairs of digits, 16 to a line. */
export function hexOf(bytes: Uint8Array): string {
  const parts = Array.from(bytes, (byte, at) => `${at % 16 === 0 ? '\n' : ' '}${DIGITS[byte]}`)
  return parts.join('').trimStart()
}

/** Returns null for hex that is not pairs of digits. White space in hex does not count. */
export function bytesOf(text: string, form: Form): Uint8Array | null {
  if (form === 'hex') return parseHex(text)
  return encoder.encode(form === 'crlf' ? text.replaceAll('\n', '\r\n') : text)
}

/** Returns the most readable form from which `bytesOf` restores the bytes. */
export function typedOf(bytes: Uint8Array): { readonly form: Form; readonly text: string } {
  const text = textOf(bytes)
  if (text === null) return { form: 'hex', text: hexOf(bytes) }
  if (!text.includes('\r')) return { form: 'text', text }
  if (/\r(?!\n)|(?<!\r)\n/.test(text)) return { form: 'hex', text: hexOf(bytes) }
  return { form: 'crlf', text: text.replaceAll('\r', '') }
}

/** Returns a key as one line. It is hex if two keys could otherwise look the same. */
export function keyText(key: Uint8Array): { readonly isHex: boolean; readonly text: string } {
  const text = textOf(key)
  if (text !== null && !/[\p{Cc}\p{Cf}]|^\s|\s$|\s\s/u.test(text)) return { isHex: false, text }
  return { isHex: true, text: hexOf(key).replaceAll('\n', ' ') }
}

/** Returns the start of a value as one line. */
export function previewOf({ bytes }: Value): string {
  const start = bytes.subarray(0, PREVIEW_BYTES)
  const isCut = start.length < bytes.length
  return (textOf(start, { isCut }) ?? hexOf(start)).replaceAll(/\s+/g, ' ') + (isCut ? '…' : '')
}

/** Returns two versions as texts that differ if the versions do. A deletion has no values. */
export function comparable(
  before: readonly Value[],
  after: readonly Value[],
): { readonly before: string; readonly after: string } {
  const all = [...before, ...after]
  const hasTypes = new Set(all.map(({ contentType }) => contentType)).size > 1
  const isText = all.every(({ bytes }) => textOf(bytes) !== null)
  const textsOf = (layOut: (text: string) => string) => {
    const one = ({ bytes, contentType }: Value, at: number, values: readonly Value[]): string =>
      (values.length > 1 ? `Sibling ${at + 1}\n` : '') +
      (hasTypes ? `Content type: ${contentType ?? 'none'}\n` : '') +
      (isText ? layOut(textOf(bytes) ?? '') : hexOf(bytes))
    const [a = '', b = ''] = [before, after].map((values) =>
      values.length === 0 ? '(no such key)' : values.map(one).join('\n'),
    )
    return { before: a, after: b }
  }
  const indented = textsOf((text) => indentJson(text) ?? text)
  return indented.before === indented.after ? textsOf((text) => text) : indented
}
