// Encodes records as JSON. Valid UTF-8 becomes a string, other bytes become {"base64": "…"}, and
// null stays null. Producing these values again stores the same bytes. Headers are encoded as pairs
// because their names may repeat.
import { toBase64 } from '../../src/base/base64.ts'
import { equalBytes } from '../../src/base/bytes.ts'
import type { BatchRecord } from '../../src/record/reader.ts'
import type { Job } from '../../src/services/queues/ports/queues.ts'

// Keep a leading U+FEFF, which is part of the stored data.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const encoder = new TextEncoder()

/** One record as a JSON object. `members` precede the record's own, and end in a comma. */
export function recordJson(record: BatchRecord | Job, members = ''): string {
  const { offset, timestampMs, key, value, headers } = record
  return (
    `{${members}"offset":${offset},"timestamp":${timestampMs},"key":${bytesJson(key)},` +
    `"value":${bytesJson(value)},"headers":${headersJson(headers)}}`
  )
}

/** Headers as an array of pairs. */
export function headersJson(headers: BatchRecord['headers']): string {
  const pairs = headers.map((header) => `[${bytesJson(header.key)},${bytesJson(header.value)}]`)
  return `[${pairs.join(',')}]`
}

/** Decodes UTF-8. Returns null if `bytes` is not valid UTF-8. */
export function textOf(bytes: Uint8Array): string | null {
  const text = decoder.decode(bytes)
  // U+FFFD marks malformed input, unless the input contained it. Encoding again tells which.
  return !text.includes('\ufffd') || equalBytes(encoder.encode(text), bytes) ? text : null
}

/** Bytes as a string, or as `{"base64": "…"}` if they are not UTF-8. */
export function bytesJson(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null'
  const text = textOf(bytes)
  return text === null ? `{"base64":"${toBase64(bytes)}"}` : JSON.stringify(text)
}
