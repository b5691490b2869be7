// Confluent's framing, which names the schema of a key or value. It has two forms:
//
//   prefix   0, a 32-bit schema id, message indexes, the payload
//   header   `__key_schema_id` or `__value_schema_id` holds 1, a 16-byte GUID and message indexes;
//            the key or value is the payload alone
//
// Only Protobuf has message indexes: a count and the path to the message, as zigzag varints.
import { uuidText } from '../../../../base/bytes.ts'
import { DEPTH_MAX, PayloadError, type Codec, type Codecs } from './codec.ts'

/** The half of a record that a schema describes. */
export type Part = 'key' | 'value'

/** A schema's id, or its GUID in lower case. */
export type SchemaKey = number | string

/** The names of the headers that can hold the framing. */
export const SCHEMA_HEADERS: Readonly<Record<Part, string>> = {
  key: '__key_schema_id',
  value: '__value_schema_id',
}

const ID_END = 5
const GUID_END = 17

/**
 * Returns the schema that a key or value names. `header` is the value of the record's last header
 * of the name in SCHEMA_HEADERS, or null. Throws PayloadError if there is no framing.
 */
export function schemaKeyOf(bytes: Uint8Array, header: Uint8Array | null): SchemaKey {
  const from = header ?? bytes
  if (from[0] === 0 && from.length >= ID_END) {
    let id = 0
    for (let at = 1; at < ID_END; at++) id = (id << 8) | (from[at] as number)
    return id
  }
  if (from[0] === 1 && from.length >= GUID_END) return uuidText(from, 1)
  throw new PayloadError(
    header === null
      ? 'does not start with a schema id; use a serializer for the schema registry'
      : 'has a malformed schema id in its header',
  )
}

/** A payload without its framing, and its codec. */
export interface Unframed {
  readonly codec: Codec
  readonly payloadView: Uint8Array
}

/** Removes the framing. `codecs` belong to the result of `schemaKeyOf`. Throws PayloadError. */
export function unframe(codecs: Codecs, bytes: Uint8Array, header: Uint8Array | null): Unframed {
  const from = header ?? bytes
  let at = from[0] === 0 ? ID_END : GUID_END
  let indexes: number[] | undefined
  // A count of 0 is short for the first message. A header may omit even that.
  if (codecs.hasIndexes && (header === null || at < from.length)) {
    const next = (): number => {
      for (let value = 0, shift = 0; shift < 28 && at < from.length; shift += 7) {
        const byte = from[at++] as number
        value |= (byte & 0x7f) << shift
        if (byte < 0x80 && value % 2 === 0) return value / 2
        if (byte < 0x80) break
      }
      throw new PayloadError('has malformed message indexes')
    }
    const count = next()
    if (count > DEPTH_MAX) throw new PayloadError('has malformed message indexes')
    if (count > 0) indexes = Array.from({ length: count }, next)
  }
  return { codec: codecs.codec(indexes), payloadView: header === null ? bytes.subarray(at) : bytes }
}

/** Returns the prefix for a schema id. `indexes` is null unless the schema is Protobuf. */
export function prefixOf(id: number, indexes: readonly number[] | null): Uint8Array {
  const bytes = [0, id >>> 24, id >>> 16, id >>> 8, id]
  if (indexes === null) return new Uint8Array(bytes)
  const isFirst = indexes.length === 1 && indexes[0] === 0
  for (const index of isFirst ? [0] : [indexes.length, ...indexes]) {
    let rest = index * 2
    for (; rest >= 0x80; rest >>>= 7) bytes.push(rest | 0x80)
    bytes.push(rest)
  }
  return new Uint8Array(bytes)
}
