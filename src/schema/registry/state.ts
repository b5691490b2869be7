// The registry's state. Only `apply` changes it, for replayed and new records alike, so the log
// always rebuilds it. Compaction keeps the log short.
//
// An id is never issued twice. Each id that was issued is in a SCHEMA record, or in a NOOP record
// that precedes the tombstone of its last version. Compaction removes neither.
import { uuidText } from '../../base/bytes.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { NamedText, SchemaSource } from '../../ports/gateway/schemas.ts'
import { keyOf, shown } from '../json-text.ts'
import { REFERENCES_MAX, SOURCE_LENGTH_MAX, SchemaError } from '../limits.ts'
import { contentOf, decodeRecord, isPositive, keyText } from './records.ts'
import type { Config, Content, Decoded, Encoded, Key, Reference } from './records.ts'

/** The memory that an entry is charged besides its text. */
const ENTRY_BYTES = 1024
const RETIRED_BYTES = 128
/** A deeper chain of references could exhaust the stack of a parser. */
const CHAIN_LENGTH_MAX = 100

/** A schema with its id. It exists as long as one of its versions does. */
export interface Stored {
  readonly id: number
  readonly guid: string
  readonly digest: string
  readonly content: Content
  readonly bytes: number
  readonly versions: Set<Version>
}

/** A version of a subject. */
export interface Version {
  readonly subject: string
  readonly version: number
  readonly stored: Stored
  isDeleted: boolean
}

const NONE: ReadonlySet<never> = new Set()

function addTo<K, V>(sets: Map<K, Set<V>>, key: K, value: V): void {
  sets.set(key, (sets.get(key) ?? new Set<V>()).add(value))
}

function removeFrom<K, V>(sets: Map<K, Set<V>>, key: K, value: V): void {
  if (sets.get(key)?.delete(value) === true && sets.get(key)?.size === 0) sets.delete(key)
}

const placeOf = ({ subject, version }: Omit<Reference, 'name'>): string => `${version} ${subject}`

/** Subjects, schemas and settings. */
export class State {
  readonly subjects = new Map<string, Map<number, Version>>()
  readonly ids = new Map<number, Stored>()
  readonly configs = new Map<string, Config>()
  readonly modes = new Map<string, string>()
  /** The digests of the permanently deleted schemas by id. */
  readonly retired = new Map<number, string>()
  /** The retired ids that have no record yet, because another registry deleted them. */
  readonly unrecorded = new Set<number>()
  /** The highest id that may have been issued. */
  lastId = 0
  /** The billions of offsets and the restores for which ids have been skipped. */
  gaps = 0
  readonly #crypto: Pick<Crypto, 'sha256'>
  /** Schemas by digest and by GUID. An import can give equal schemas several ids. */
  readonly #named = new Map<string, Set<Stored>>()
  readonly #referrers = new Map<string, Set<Stored>>()
  /** The other spellings of keys. Compaction takes each for a key of its own. */
  readonly #spellings = new Map<string, Set<string>>()
  #bytes = 0

  constructor(crypto: Pick<Crypto, 'sha256'>) {
    this.#crypto = crypto
  }

  /** The approximate memory of the state. */
  get bytes(): number {
    const settings = this.configs.size + this.modes.size
    return this.#bytes + settings * ENTRY_BYTES + this.retired.size * RETIRED_BYTES
  }

  /** Returns a hash of the content in the form of a GUID. */
  digestOf({ schemaType, references, metadata, ruleSet, schema }: Content): string {
    const rest = keyOf([schemaType, references, metadata, ruleSet])
    return uuidText(this.#crypto.sha256(new TextEncoder().encode(rest + schema)), 0)
  }

  /** Returns the first schema with this digest or GUID. */
  named(name: string): Stored | undefined {
    return this.#named.get(name)?.values().next().value
  }

  /** Returns all schemas with this digest or GUID. */
  allNamed(name: string): ReadonlySet<Stored> {
    return this.#named.get(name) ?? NONE
  }

  /** Returns the versions of a subject in ascending order. */
  versions(subject: string, includesDeleted = false): Version[] {
    const all = [...(this.subjects.get(subject)?.values() ?? [])]
    return all
      .filter((at) => includesDeleted || !at.isDeleted)
      .sort((a, b) => a.version - b.version)
  }

  /** Returns the schemas that refer to a version. */
  referrers(to: Version): ReadonlySet<Stored> {
    return this.#referrers.get(placeOf(to)) ?? NONE
  }

  /** Returns the texts that a key has in the log besides its own. */
  spellings(key: string): ReadonlySet<string> {
    return this.#spellings.get(key) ?? NONE
  }

  /** Collects the texts of all references. Throws SchemaError. */
  sourceOf({ schemaType: type, schema: text, references }: Content): SchemaSource {
    const texts: NamedText[] = []
    const isDone = new Map<string, boolean>()
    let length = text.length
    const visit = (reference: Reference, depth: number): void => {
      const { name, subject, version } = reference
      const [key, about] = [
        `${placeOf(reference)} ${name}`,
        `version ${version} of ${shown(subject)}`,
      ]
      if (isDone.get(key) === true) return
      if (isDone.has(key)) throw new SchemaError(`${about} is in a cycle of references`)
      const content = this.subjects.get(subject)?.get(version)?.stored.content
      if (content?.schemaType !== type) throw new SchemaError(`${about} is no ${type} schema`)
      isDone.set(key, false)
      length += content.schema.length + 10 * content.references.length
      if (depth > CHAIN_LENGTH_MAX || isDone.size > REFERENCES_MAX || length > SOURCE_LENGTH_MAX) {
        throw new SchemaError('its references are too many, too deep or too long')
      }
      for (const inner of content.references) visit(inner, depth + 1)
      isDone.set(key, true)
      texts.push({ name, text: content.schema })
    }
    for (const reference of references) visit(reference, 1)
    return { type, text, references: texts }
  }

  /** Applies a record. It ignores unknown and malformed ones, and those of other contexts. */
  apply(record: Encoded): void {
    const decoded = decodeRecord(record)
    if (decoded === null || decoded.key.subject.startsWith(':.')) return
    const { key, spelling, value } = decoded
    const { keytype, subject } = key
    if (keytype === 'NOOP') return this.#note(subject, value ?? {})
    if (value === null) removeFrom(this.#spellings, keyText(key), spelling)
    else if (spelling !== keyText(key)) addTo(this.#spellings, keyText(key), spelling)
    if (keytype === 'SCHEMA') this.#version(key, value)
    else if (keytype === 'CONFIG') {
      if (value === null) this.configs.delete(subject)
      else this.configs.set(subject, Object.fromEntries(Object.entries(value).filter(isSet)))
    } else if (keytype === 'MODE') {
      if (typeof value?.['mode'] === 'string') this.modes.set(subject, value['mode'])
      else this.modes.delete(subject)
    } else if (keytype === 'DELETE_SUBJECT' && value !== null) {
      for (const at of this.versions(subject)) at.isDeleted = at.version <= Number(value['version'])
    } else if (keytype === 'CLEAR_SUBJECT' && value !== null) {
      for (const name of subject === '' ? [...this.subjects.keys()] : [subject]) {
        for (const at of this.versions(name, true)) if (at.isDeleted) this.#remove(at)
      }
    }
  }

  #note(subject: string, { id, digest, gaps }: NonNullable<Decoded['value']>): void {
    if (!isPositive(id)) return
    this.lastId = Math.max(this.lastId, id)
    if (subject === 'ids') this.gaps = Number(gaps)
    else {
      this.retired.set(id, String(digest))
      this.unrecorded.delete(id)
    }
  }

  #version({ subject, version }: Key, value: Decoded['value']): void {
    if (version === undefined) return
    const { id, guid, deleted } = value ?? {}
    const content = value && contentOf(value)
    if (isPositive(id)) this.lastId = Math.max(this.lastId, id)
    const before = this.subjects.get(subject)?.get(version)
    if (before !== undefined && before.stored.id === id) before.isDeleted = deleted === true
    else if (before !== undefined) this.#remove(before)
    if (before?.stored.id === id || !isPositive(id) || !content || typeof content === 'string')
      return
    const stored = this.ids.get(id) ?? this.#store(id, content, guid)
    const added = { subject, version, stored, isDeleted: deleted === true }
    stored.versions.add(added)
    this.subjects.set(
      subject,
      (this.subjects.get(subject) ?? new Map<number, Version>()).set(version, added),
    )
    this.#bytes += ENTRY_BYTES
  }

  #store(id: number, content: Content, given: unknown): Stored {
    const digest = this.digestOf(content)
    const guid = typeof given === 'string' ? given : digest
    const bytes = JSON.stringify(content).length
    const stored = { id, guid, digest, content, bytes, versions: new Set<Version>() }
    this.ids.set(id, stored)
    for (const name of [digest, guid]) addTo(this.#named, name, stored)
    for (const reference of content.references) addTo(this.#referrers, placeOf(reference), stored)
    this.#bytes += bytes
    return stored
  }

  #remove(removed: Version): void {
    const { subject, version, stored } = removed
    this.subjects.get(subject)?.delete(version)
    if (this.subjects.get(subject)?.size === 0) this.subjects.delete(subject)
    this.#bytes -= ENTRY_BYTES
    stored.versions.delete(removed)
    if (stored.versions.size > 0) return
    const { id, digest, guid, content, bytes } = stored
    this.ids.delete(id)
    for (const name of [digest, guid]) removeFrom(this.#named, name, stored)
    for (const reference of content.references)
      removeFrom(this.#referrers, placeOf(reference), stored)
    this.#bytes -= bytes
    if (!this.retired.has(id)) this.unrecorded.add(id)
    this.retired.set(id, digest)
  }
}

const isSet = ([, value]: readonly [string, unknown]): boolean => value !== null
