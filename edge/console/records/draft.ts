// Turns the fields of the produce form into a request, or into the reasons against it.
import { toBase64 } from '../../../src/base/base64.ts'
import type { Bytes } from '../../search/messages.ts'
import type { Query } from '../app/url.ts'
import { isJson, parseHex } from './bytes.ts'

/** How the text of a key or value becomes bytes. A file's text is its content in base64. */
export type Format = 'text' | 'schema' | 'hex' | 'file' | 'null'

/** The fields of the form. */
export interface Draft {
  /** An empty key is sent as null. */
  readonly key: string
  readonly keyFormat: Format
  readonly value: string
  readonly valueFormat: Format
  /** One `NAME=VALUE` a line. */
  readonly headers: string
  /** Empty lets the key decide. */
  readonly partition: string
}

/** A request, which is valid only if no field has an error. */
export interface Prepared {
  readonly query: Query
  readonly body: string
  readonly errors: Readonly<Record<'key' | 'value' | 'headers' | 'partition', string | null>>
}

function encode(text: string, format: Format): [Bytes, error: string | null] {
  if (format === 'null') return [null, null]
  if (format === 'file') return [{ base64: text }, null]
  // JSON travels as text, which keeps the digits of 64-bit numbers.
  if (format !== 'hex')
    return [text, format === 'text' || isJson(text) ? null : 'This is not JSON.']
  const bytes = parseHex(text)
  return bytes ? [{ base64: toBase64(bytes) }, null] : [null, 'Each byte needs two hex digits.']
}

/** Builds the request for a topic with `partitions`. */
export function prepare(draft: Draft, partitions: number): Prepared {
  const keyFormat = draft.key === '' ? 'null' : draft.keyFormat
  const [key, keyError] = encode(draft.key, keyFormat)
  const [value, valueError] = encode(draft.value, draft.valueFormat)
  const lines = draft.headers.split('\n').filter((line) => line.trim() !== '')
  const headers = lines.map((line) => /^([^=]+)=(.*)$/s.exec(line)?.slice(1))
  const partition = draft.partition === '' ? null : Number(draft.partition)
  const isKnown = partition === null || (/^\d+$/.test(draft.partition) && partition < partitions)
  return {
    query: {
      schema: draft.valueFormat === 'schema' ? 'latest' : null,
      keySchema: keyFormat === 'schema' ? 'latest' : null,
    },
    body: JSON.stringify({ key, value, headers, partition }),
    errors: {
      key: keyError,
      value: valueError,
      headers: headers.includes(undefined) ? 'Each line needs the form name=value.' : null,
      partition: isKnown ? null : `The topic has the partitions 0 to ${partitions - 1}.`,
    },
  }
}
