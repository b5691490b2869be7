// The records of `_schemas`. They are those of Confluent's registry and of Karapace, so this
// registry can take over their topic. Keys and values are JSON.
//
//   SCHEMA          subject, version   A version. A tombstone deletes it permanently.
//   DELETE_SUBJECT  subject            Soft-deletes the earlier versions up to a number.
//   CLEAR_SUBJECT   subject            Removes soft-deleted versions. Only Confluent writes it.
//   CONFIG, MODE    subject or null    Settings.
//   NOOP            id:N, or ids       Retired or skipped ids. Other registries ignore it.
//   NOOP            had:N:subject      How the schema N has left a subject. See lineage.ts.
//
// Outside the default context a subject has its context's prefix, also that of a NOOP. Releases
// without contexts skip such records.
import { SCHEMA_TYPES, type SchemaType } from '../../ports/schemas.ts'
import { isObject } from '../json-text.ts'

/** A record in the log. */
export interface Encoded {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** A version of another subject, under the name by which a schema imports it. */
export interface Reference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

/** All that an id stands for. The registry stores metadata and rules, and clients apply them. */
export interface Content {
  readonly schemaType: SchemaType
  readonly references: readonly Reference[]
  readonly metadata?: { readonly properties?: Readonly<Record<string, unknown>> }
  readonly ruleSet?: object
  readonly schema: string
}

/** The metadata property that follows the number of its version. */
export const VERSION_PROPERTY = 'confluent:version'

/** The value of a CONFIG record. */
export interface Config {
  readonly compatibilityLevel?: string
  readonly compatibilityPolicy?: string
  readonly compatibilityGroup?: string
  readonly normalize?: boolean
}

/** A key. The global settings have the subject ''. */
export interface Key {
  readonly keytype: string
  readonly subject: string
  readonly version?: number
}

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()]

/** Returns the text of a key, in Confluent's order of members. */
export const keyText = ({ keytype, subject, version }: Key): string =>
  JSON.stringify({
    keytype,
    subject: subject || null,
    version,
    magic: Number(keytype === 'SCHEMA'),
  })

/** Encodes a record. A null value is a tombstone. */
export const encodeRecord = (key: string, value: object | null): Encoded => ({
  key: encoder.encode(key),
  value: value && encoder.encode(JSON.stringify(value)),
})

/** Whether a value can be an id or a version. */
export const isPositive = (value: unknown): value is number =>
  typeof value === 'number' && value === (value | 0) && value > 0

function objectOf(bytes: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  try {
    const json: unknown = JSON.parse(decoder.decode(bytes))
    return isObject(json) ? json : undefined
  } catch {
    return undefined
  }
}

/** A decoded record. `spelling` is the text of its key, which other registries order otherwise. */
export interface Decoded {
  readonly key: Key
  readonly spelling: string
  readonly value: Readonly<Record<string, unknown>> | null
}

/** Returns null for a malformed record. Any producer could write to another registry's topic. */
export function decodeRecord(record: Encoded): Decoded | null {
  const { keytype, subject, version } = objectOf(record.key) ?? {}
  const value = record.value && objectOf(record.value)
  if (typeof keytype !== 'string' || value === undefined) return null
  const key = { keytype, subject: typeof subject === 'string' ? subject : '' }
  const isVersion = keytype === 'SCHEMA' && isPositive(version)
  return { key: isVersion ? { ...key, version } : key, spelling: decoder.decode(record.key), value }
}

/** Returns the content of a record or a request, or the name of its invalid member. */
export function contentOf(json: Readonly<Record<string, unknown>>): Content | string {
  const { schema, metadata, ruleSet } = json
  const schemaType = SCHEMA_TYPES.find((type) => type === (json['schemaType'] || 'AVRO'))
  const listed: unknown = json['references'] ?? []
  if (typeof schema !== 'string') return 'schema'
  if (schemaType === undefined) return 'schemaType'
  if (!Array.isArray(listed)) return 'references'
  const references: Reference[] = []
  for (const item of listed) {
    const { name, subject, version } = isObject(item) ? item : {}
    const isVersion = isPositive(version) || version === -1
    if (typeof name !== 'string' || typeof subject !== 'string' || !isVersion) return 'references'
    references.push({ name, subject, version })
  }
  const extras = { ...(isObject(metadata) && { metadata }), ...(isObject(ruleSet) && { ruleSet }) }
  return { schemaType, references, ...extras, schema }
}
