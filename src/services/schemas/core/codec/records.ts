// Applies codecs to the keys and values of records. Brokers and the command line share these rules.
import { equalBytes } from '../../../../base/bytes.ts'
import { SYNCED_SETTING, withOrigin } from '../../ports/origins.ts'
import { PayloadError, type Codec, type Codecs } from './codec.ts'
import { utf8Bytes, utf8Of } from './cursor.ts'
import { DOUBTS, takeDoubt } from './doubts.ts'
import { SCHEMA_HEADERS, prefixOf, schemaKeyOf, unframe } from './framing.ts'
import type { Part, SchemaKey } from './framing.ts'

/** Both parts, in the order in which they are checked. */
export const PARTS: readonly Part[] = ['key', 'value']

/** A record's header. */
export interface Header {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** The parts of a record that a schema concerns. */
export interface Payloaded {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly Header[]
}

const NAMES = { key: utf8Bytes(SCHEMA_HEADERS.key), value: utf8Bytes(SCHEMA_HEADERS.value) }
const ERROR_HEADER = utf8Bytes('stratalog-decode-error')
const WARNING_HEADER = utf8Bytes('stratalog-decode-warning')

/** Returns the header that holds the framing of a part, or null. */
export const framingHeader = ({ headers }: Payloaded, part: Part): Uint8Array | null =>
  headers.length === 0
    ? null
    : (headers.findLast(({ key }) => equalBytes(key, NAMES[part]))?.value ?? null)

/** Returns the schema that a part names, or null if the part is null or has no framing. */
export function namedSchema(record: Payloaded, part: Part): SchemaKey | null {
  const bytes = record[part]
  const header = bytes && framingHeader(record, part)
  const from = header ?? bytes
  const isFramed =
    from !== null && from.length >= (from[0] === 0 ? 5 : 17) && (from[0] as number) < 2
  return isFramed && bytes !== null ? schemaKeyOf(bytes, header) : null
}

/** Creates the error for a schema that the registry lacks. */
export const unknownSchema = (key: SchemaKey): PayloadError =>
  new PayloadError(`names the schema ${key}, which is not registered`)

/** Throws PayloadError for an id of another registry. `foreign` is from `foreignClusters`. */
export function checkOrigin(key: SchemaKey, foreign: string): void {
  if (foreign === '' || typeof key !== 'number') return
  throw new PayloadError(
    `names the schema ${key} of another cluster's registry: decode it there, or link with ` +
      `--schemas. If both registries have the same ids, add ${foreign} to ${SYNCED_SETTING} ` +
      'of the topic _schemas',
  )
}

/** Returns the errors and doubts that `decodeRecord` has added, as predicates. */
export function decodeNotesOf({ headers }: Payloaded): string[] {
  // A producer's header of the same name is another array.
  return headers.flatMap(({ key, value }) => {
    if (key === ERROR_HEADER && value) return `is printed undecoded. ${utf8Of(value)}`
    return key === WARNING_HEADER && value ? `may be wrong: ${utf8Of(value)}` : []
  })
}

/** Returns a record that keeps its origin in another topic. `foreign` is from `foreignClusters`. */
export function forCopy<Stored extends Payloaded>(record: Stored, foreign: string): Stored {
  const isPlain = foreign === '' && record.headers.length === 0
  if (isPlain || !PARTS.some((part) => typeof namedSchema(record, part) === 'number')) return record
  return { ...record, headers: withOrigin(record.headers, foreign) }
}

/** Encodes JSON for one type of one schema. */
export class JsonEncoder {
  readonly codec: Codec
  readonly #prefix: Uint8Array

  /** `message` names a Protobuf message. Throws PayloadError if the schema lacks it. */
  constructor(id: number, codecs: Codecs, message: string | null) {
    const indexes = message === null || !codecs.hasIndexes ? [0] : codecs.indexesOf(message)
    if (indexes === null) throw new PayloadError(`names a message that the schema ${id} lacks`)
    this.codec = codecs.codec(indexes)
    this.#prefix = prefixOf(id, codecs.hasIndexes ? indexes : null)
  }

  /** Returns the framed payload. A schema of a string also takes text without quotes. */
  encode(json: Uint8Array): Uint8Array {
    const text = utf8Of(json)
    const isBare = this.codec.isText && !text.startsWith('"')
    const payload = this.codec.fromJson(isBare ? JSON.stringify(text) : text)
    const bytes = new Uint8Array(this.#prefix.length + payload.length)
    bytes.set(this.#prefix)
    bytes.set(payload, this.#prefix.length)
    return bytes
  }
}

/**
 * Returns the record with one line of JSON in place of each part that names a schema. A part that
 * cannot be decoded stays, and a header gives the reason. Another one gives a codec's doubt.
 * `foreign` is from `foreignClusters`. `codecsOf` may throw PayloadError.
 */
export function decodeRecord<Stored extends Payloaded>(
  record: Stored,
  foreign: string,
  codecsOf: (key: SchemaKey, part: Part) => Codecs,
): Stored {
  let decoded = forCopy(record, foreign)
  for (const part of PARTS) {
    const key = namedSchema(record, part)
    if (key === null) continue
    try {
      checkOrigin(key, foreign)
      const header = framingHeader(record, part)
      const { codec, payloadView } = unframe(
        codecsOf(key, part),
        record[part] as Uint8Array,
        header,
      )
      takeDoubt()
      const json = utf8Bytes(codec.toJson(payloadView).replaceAll(/[\r\n]/g, ' '))
      const headers = decoded.headers.filter((other) => !equalBytes(other.key, NAMES[part]))
      for (const doubt of [codec.doubt, takeDoubt()])
        if (doubt) headers.push({ key: WARNING_HEADER, value: utf8Bytes(DOUBTS[doubt]) })
      decoded = { ...decoded, [part]: json, headers }
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error
      const value = utf8Bytes(`The ${part}${error.field && "'s"} ${error.message}`)
      decoded = { ...decoded, headers: [...decoded.headers, { key: ERROR_HEADER, value }] }
    }
  }
  return decoded
}
