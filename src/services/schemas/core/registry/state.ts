// The registry's state. Only `apply` changes it, for replayed and new records alike, so the log
// always rebuilds it. Compaction keeps the log short.
//
// A context never issues an id twice. Each issued id is in a SCHEMA record, or in a NOOP record
// that precedes the tombstone of its last version. Compaction removes neither.
import { uuidText } from '../../../../base/bytes.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import { contextOf, qualified, topicOf } from '../../ports/contexts.ts'
import { withoutOlder, type PlacedText, type SchemaSource } from '../../ports/schemas.ts'
import { keyOf, shown } from '../json-text.ts'
import { REFERENCES_MAX, SOURCE_LENGTH_MAX, SchemaError } from '../limits.ts'
import { confluentGuid } from './guid.ts'
import { contentOf, decodeRecord, isPositive, keyText } from './records.ts'
import type { Config, Content, Decoded, Encoded, Key, Reference } from './records.ts'

/** The memory that an entry is charged besides its text. */
const ENTRY_BYTES = 1024
const RETIRED_BYTES = 128
/** A deeper chain of references could exhaust the stack of a parser. */
const CHAIN_LENGTH_MAX = 100
/** The ids skipped for each offset gap or restore. The state cannot hold as many schemas. */
export const GAP_IDS = 1_000_000

/** A schema with its id. It exists as long as one of its versions does. */
export interface Stored {
  readonly context: string
  readonly id: number
  readonly guid: string
  /** The GUID that Confluent's registry would give it. */
  readonly alias: string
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

/** How a schema has last left a subject. See `Ancestor`. */
export interface Departure {
  readonly id: number
  readonly version: number
  readonly rank: number
  /** The id of the next live version, or else 'withdrawn' or 'none'. Any other value is unknown. */
  readonly heir: unknown
  /** How often it has left. */
  readonly count: number
}

/** The ids of one context. */
export class Ids {
  readonly schemas: Map<number, Stored> = new Map()
  /** The digests of the permanently deleted schemas by id. */
  readonly retired: Map<number, string> = new Map()
  /** The retired ids that have no record yet, because another registry deleted them. */
  readonly unrecorded: Set<number> = new Set()
  /** The highest id in a record. */
  last = 0
}

const NONE: ReadonlySet<never> = new Set()

function addTo<K, V>(sets: Map<K, Set<V>>, key: K, value: V): void {
  sets.set(key, (sets.get(key) ?? new Set<V>()).add(value))
}

function removeFrom<K, V>(sets: Map<K, Set<V>>, key: K, value: V): void {
  if (sets.get(key)?.delete(value) === true && sets.get(key)?.size === 0) sets.delete(key)
}

const placeOf = ({ subject, version }: Omit<Reference, 'name'>, context = ''): string =>
  `${version} ${qualified(context, subject)}`

const namesOf = ({ context, digest, guid, alias }: Stored): string[] => [
  context + digest,
  guid,
  alias,
]

/** Subjects, schemas and settings. */
export class State {
  readonly subjects = new Map<string, Map<number, Version>>()
  readonly contexts = new Map<string, Ids>([['', new Ids()]])
  readonly configs = new Map<string, Config>()
  readonly modes = new Map<string, string>()
  /** By subject and id. */
  readonly departures = new Map<string, Map<number, Departure>>()
  /** The billions of offsets and the restores for which ids have been skipped. */
  gaps = 0
  readonly #crypto: Pick<Crypto, 'sha256'>
  /** Schemas by context and digest, and by GUID. An import can give equal schemas several ids. */
  readonly #named = new Map<string, Set<Stored>>()
  readonly #referrers = new Map<string, Set<Stored>>()
  /** The other spellings of keys. Compaction takes each for a key of its own. */
  readonly #spellings = new Map<string, Set<string>>()
  readonly #formerOwners = new Map<string, Set<string>>()
  #bytes = 0

  constructor(crypto: Pick<Crypto, 'sha256'>) {
    this.#crypto = crypto
  }

  /** The approximate memory of the state. */
  get bytes(): number {
    const settings = this.configs.size + this.modes.size + this.contexts.size
    return this.#bytes + settings * ENTRY_BYTES
  }

  /** Returns the schema with this id. */
  byId(context: string, id: number): Stored | undefined {
    return this.contexts.get(context)?.schemas.get(id)
  }

  /** Returns the highest id that may have been issued. A gap may have lost a whole context. */
  lastId(context: string): number {
    return Math.max(this.contexts.get(context)?.last ?? 0, context === '' ? 0 : this.gaps * GAP_IDS)
  }

  /** Returns the digest of the schema that an id has or had. */
  digestAt(context: string, id: number): string | undefined {
    return this.byId(context, id)?.digest ?? this.contexts.get(context)?.retired.get(id)
  }

  /** Whether a version of the subject has this id. A topic's subject also remembers former ids. */
  hasHad(subject: string, id: number): boolean {
    if (this.departures.get(subject)?.has(id) && topicOf(subject) !== null) return true
    const versions = this.subjects.has(subject) && this.byId(contextOf(subject), id)?.versions
    return [...(versions || NONE)].some((at) => at.subject === subject)
  }

  /** Returns the subjects that have deleted a version with this schema. */
  formerOwners({ context, id }: Stored): ReadonlySet<string> {
    return this.#formerOwners.get(context + id) ?? NONE
  }

  /** Whether all these schemas read the same data. Equal references can differ by context. */
  areAlike(schemas: readonly Stored[]): boolean {
    if (schemas.length < 2) return true
    return new Set(schemas.map((at) => keyOf(this.sourceOf(at.content, at.context)))).size === 1
  }

  /** Returns a hash of the content in the form of a GUID. */
  digestOf({ schemaType, references, metadata, ruleSet, schema }: Content): string {
    const rest = keyOf([schemaType, references, metadata, ruleSet])
    return uuidText(this.#crypto.sha256(new TextEncoder().encode(rest + schema)), 0)
  }

  /** Returns the schemas of a context that have this digest. */
  byDigest(context: string, digest: string): Stored[] {
    const all = [...(this.#named.get(context + digest) ?? NONE)]
    return all.filter((stored) => stored.context === context && stored.digest === digest)
  }

  /** Returns the schemas with this GUID. Those of `context` come first. */
  byGuid(context: string, guid: string): Stored[] {
    const rank = (at: Stored): number =>
      2 * Number(at.context !== context) + Number(at.guid !== guid)
    return [...(this.#named.get(guid) ?? NONE)].sort((a, b) => rank(a) - rank(b))
  }

  /** Returns the versions of a subject in ascending order. */
  versions(subject: string, includesDeleted = false): Version[] {
    const all = [...(this.subjects.get(subject)?.values() ?? [])]
    return all
      .filter((at) => includesDeleted || !at.isDeleted)
      .sort((a, b) => a.version - b.version)
  }

  /** Returns the subjects of a context, or the subject itself. */
  covered(scope: string): string[] {
    if (scope !== contextOf(scope)) return [scope]
    return [...this.subjects.keys()].filter((subject) => contextOf(subject) === scope)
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
  sourceOf({ schemaType: type, schema: text, references }: Content, context: string): SchemaSource {
    const texts: PlacedText[] = []
    const isDone = new Map<string, boolean>()
    let length = text.length
    const visit = (reference: Reference, from: string, depth: number): void => {
      const { name, version } = reference
      const subject = qualified(from, reference.subject)
      const [key, about] = [
        `${placeOf(reference, from)} ${name}`,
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
      for (const inner of content.references) visit(inner, contextOf(subject), depth + 1)
      isDone.set(key, true)
      texts.push({ name, subject, version, text: content.schema })
    }
    for (const reference of references) visit(reference, context, 1)
    return { type, text, references: withoutOlder(type, texts) }
  }

  /** Applies a record. It ignores unknown and malformed ones. */
  apply(record: Encoded): void {
    const decoded = decodeRecord(record)
    if (decoded === null) return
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
      for (const name of this.covered(subject)) {
        for (const at of this.versions(name, true)) if (at.isDeleted) this.#remove(at)
      }
    }
  }

  #idsOf(context: string): Ids {
    const ids = this.contexts.get(context) ?? new Ids()
    this.contexts.set(context, ids)
    return ids
  }

  #retire({ retired }: Ids, id: number, digest: string): void {
    if (!retired.has(id)) this.#bytes += RETIRED_BYTES
    retired.set(id, digest)
  }

  #note(subject: string, value: NonNullable<Decoded['value']>): void {
    const { id, digest, gaps, formerId, of, version, rank, heir, count } = value
    if (isPositive(formerId) && typeof of === 'string') {
      const all = this.departures.get(of) ?? new Map<number, Departure>()
      if (!all.has(formerId)) this.#bytes += RETIRED_BYTES + of.length
      const place = {
        version: isPositive(version) ? version : 0,
        rank: typeof rank === 'number' ? rank : formerId,
        count: isPositive(count) ? count : 1,
      }
      this.departures.set(of, all.set(formerId, { id: formerId, ...place, heir }))
      addTo(this.#formerOwners, contextOf(of) + formerId, of)
    }
    if (!isPositive(id)) return
    const context = contextOf(subject)
    const ids = this.#idsOf(context)
    ids.last = Math.max(ids.last, id)
    if (subject === 'ids') this.gaps = Number(gaps)
    if (subject === `${context}ids`) return
    this.#retire(ids, id, String(digest))
    ids.unrecorded.delete(id)
  }

  #version({ subject, version }: Key, value: Decoded['value']): void {
    if (version === undefined) return
    const { id, guid, md5, deleted } = value ?? {}
    const content = value && contentOf(value)
    const context = contextOf(subject)
    const ids = this.#idsOf(context)
    if (isPositive(id)) ids.last = Math.max(ids.last, id)
    const before = this.subjects.get(subject)?.get(version)
    if (before !== undefined && before.stored.id === id) before.isDeleted = deleted === true
    else if (before !== undefined) this.#remove(before)
    if (before?.stored.id === id || !isPositive(id) || !content || typeof content === 'string')
      return
    const stored = ids.schemas.get(id) ?? this.#store({ context, id, content }, guid, md5)
    const added = { subject, version, stored, isDeleted: deleted === true }
    stored.versions.add(added)
    this.subjects.set(
      subject,
      (this.subjects.get(subject) ?? new Map<number, Version>()).set(version, added),
    )
    this.#bytes += ENTRY_BYTES
  }

  #store(given: Pick<Stored, 'context' | 'id' | 'content'>, own: unknown, md5: unknown): Stored {
    const { context, id, content } = given
    const [digest, alias] = [this.digestOf(content), confluentGuid(content, md5)]
    const guid = typeof own === 'string' ? own : alias
    const bytes = JSON.stringify(content).length
    const stored = { ...given, guid, alias, digest, bytes, versions: new Set<Version>() }
    this.#idsOf(context).schemas.set(id, stored)
    for (const name of namesOf(stored)) addTo(this.#named, name, stored)
    for (const to of content.references) addTo(this.#referrers, placeOf(to, context), stored)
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
    const { context, id, digest, content, bytes } = stored
    const ids = this.#idsOf(context)
    ids.schemas.delete(id)
    for (const name of namesOf(stored)) removeFrom(this.#named, name, stored)
    for (const to of content.references) removeFrom(this.#referrers, placeOf(to, context), stored)
    this.#bytes -= bytes
    if (!ids.retired.has(id)) ids.unrecorded.add(id)
    this.#retire(ids, id, digest)
  }
}

const isSet = ([, value]: readonly [string, unknown]): boolean => value !== null
