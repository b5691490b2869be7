// Looks up schemas over the registry's REST API, for the commands that encode or decode records.
// They do that work themselves, and send and fetch records by Kafka's protocol as always.
import { OperatingError, asError } from '../../../base/errors.ts'
import type { Client } from '../../../manage/client/client.ts'
import type { Fetched } from '../../../manage/client/records/fetcher.ts'
import { withTable } from '../../../cli/http.ts'
import type { ListingFlags } from '../../../cli/commands/common.ts'
import type { Io } from '../../../cli/io.ts'
import { wholeNumber } from '../../../cli/values.ts'
import { StratalogError } from '../../../client/error.ts'
import type { BatchRecord } from '../../../record/reader.ts'
import type { Version } from '../../iceberg/core/rows/versions.ts'
import { PayloadError, orRefusal, type Codecs } from '../core/codec/codec.ts'
import { compileCodecs } from '../core/codec/compile.ts'
import type { Part, SchemaKey } from '../core/codec/framing.ts'
import { JsonEncoder, PARTS, decodeNotesOf, decodeRecord } from '../core/codec/records.ts'
import { checkOrigin, namedSchema, unknownSchema } from '../core/codec/records.ts'
import { REFERENCES_MAX, SchemaError } from '../core/limits.ts'
import { contextOf, qualified, topicOf } from '../ports/contexts.ts'
import { foreignClusters, type Origins } from '../ports/origins.ts'
import { withoutOlder } from '../ports/schemas.ts'
import type { PlacedText, SchemaSource, SchemaType } from '../ports/schemas.ts'

/** Binary values without a schema can look like any number of ids. */
const SCHEMAS_MAX = 10_000
const ORIGINS_RETRY_MS = 1000

const WARNINGS_MAX = 20

interface SchemaJson {
  readonly subject?: string
  readonly id?: number
  readonly version?: number
  readonly deleted?: boolean
  readonly schema: string
  readonly schemaType?: SchemaType
  readonly references?: readonly { name: string; subject: string; version: number }[]
}

function unlessAbsent(error: unknown): null {
  if (error instanceof StratalogError && error.status === 404) return null
  throw error
}

function refuseForeign(record: BatchRecord, part: Part, key: SchemaKey, foreign: string): void {
  try {
    checkOrigin(key, foreign)
  } catch (cause) {
    const text = `The ${part} at offset ${record.offset} ${asError(cause).message}`
    throw new OperatingError('refused', `${text}. --format json reads past it`, cause)
  }
}

/** The registry of one command. It connects for each schema, and only when one is needed. */
export class RegistryClient {
  /** Set for output without headers. `decode` then refuses foreign ids, and warns of errors. */
  hidesHeaders = false
  readonly #warned = new Set<string>()
  readonly #flags: ListingFlags
  readonly #io: Io
  readonly #codecs = new Map<SchemaKey, Codecs | PayloadError>()
  readonly #encoders = new Map<Part, { id: number; encoder: JsonEncoder }>()
  #origins: Origins | null | undefined
  /** The origins cover the records that were fetched before this time. */
  #originsMs = -Infinity
  /** The clusters whose ids the registry has, once it has said so. */
  #known: readonly string[] | undefined
  #brokers: { readonly clusterId: string; warn(text: string): unknown } | undefined

  constructor(flags: ListingFlags, io: Io) {
    this.#flags = flags
    this.#io = io
  }

  /** Warns once if this is not the registry of the brokers. `--url` can name any cluster. */
  async pairWith(
    client: Client,
    warn = (text: string): unknown => this.#io.err.write(`warning: ${text}\n`),
  ): Promise<void> {
    const { clusterId } = await client.metadata([])
    if (clusterId !== null) this.#brokers = { clusterId, warn }
    await this.#compare()
  }

  async #compare(): Promise<void> {
    const [known, brokers] = [this.#known, this.#brokers]
    if (!known || !brokers || known.includes('*') || known.includes(brokers.clusterId)) return
    this.#brokers = undefined
    await brokers.warn(
      `the registry at --url is in the cluster ${known[0] ?? ''}, but the brokers are in ` +
        `${brokers.clusterId}, so a schema id may name another schema there`,
    )
  }

  /** The registry looks in the context of `topic`. */
  #fetch(
    path: string,
    topic: string,
  ): Promise<(SchemaSource & Pick<SchemaJson, 'id' | 'version' | 'deleted'>) | null> {
    return withTable('', this.#flags, this.#io, async ({ transport }) => {
      const get = (from: string): Promise<SchemaJson> =>
        transport.json(from, { signal: this.#io.stopped })
      const references: PlacedText[] = []
      const seen = new Set<string>()
      const visit = async ({
        subject: own = '',
        references: listed = [],
      }: SchemaJson): Promise<void> => {
        for (const { name, subject, version } of listed) {
          const full = qualified(contextOf(own), subject)
          const from = `/subjects/${encodeURIComponent(full)}/versions/${version}?deleted=true`
          if (seen.has(from + name) || seen.add(from + name).size > REFERENCES_MAX) continue
          const json = await get(from)
          await visit(json)
          references.push({ name, subject: full, version, text: json.schema })
        }
      }
      const json = await get(
        `${path}${path.includes('?') ? '&' : '?'}topic=${encodeURIComponent(topic)}`,
      ).catch(unlessAbsent)
      if (json === null) return null
      await visit(json)
      const type = json.schemaType ?? 'AVRO'
      return { ...json, type, text: json.schema, references: withoutOlder(type, references) }
    })
  }

  /** Returns null for an unknown schema. */
  async source(key: SchemaKey, topic: string): Promise<SchemaSource | null> {
    if (typeof key === 'number' && key <= 0) return null
    return this.#fetch(`/schemas/${typeof key === 'number' ? 'ids' : 'guids'}/${key}`, topic)
  }

  /** Returns null if the registry is an older or another one, which knows no origins. */
  async origins(topic: string): Promise<Origins | null> {
    const path = `/schemas/origins?topic=${encodeURIComponent(topic)}`
    const origins = await withTable('', this.#flags, this.#io, ({ transport }) =>
      transport.json<Origins>(path, { signal: this.#io.stopped }).catch(unlessAbsent),
    )
    this.#known = origins?.known
    await this.#compare()
    return origins
  }

  /** Returns a version of the subject `TOPIC-value`, by default the latest, or null. */
  async version(subject: string, version?: number, deleted = false): Promise<Version | null> {
    const found = await this.#fetch(
      `/subjects/${encodeURIComponent(subject)}/versions/${version ?? 'latest'}?deleted=${deleted}`,
      topicOf(subject) ?? '',
    )
    return found && { ...found, version: found.version ?? 0, isDeleted: found.deleted === true }
  }

  /** Returns the current encoder for `--schema` or `--key-schema`, whose value is `choice`. */
  async encoder(
    topic: string,
    part: Part,
    choice: string,
    message: string | null,
  ): Promise<JsonEncoder> {
    const flag = part === 'key' ? '--key-schema' : '--schema'
    const id = choice === 'latest' ? null : wholeNumber(choice, flag, { min: 1, max: 0x7fffffff })
    const last = this.#encoders.get(part)
    if (last?.id === id) return last.encoder
    const path = id === null ? `/subjects/${topic}-${part}/versions/latest` : `/schemas/ids/${id}`
    const source = await this.#fetch(path, topic)
    const wanted = id === null ? `the subject ${topic}-${part}` : `the schema ${id}`
    if (source === null) throw new OperatingError('absent', `The registry lacks ${wanted}`)
    const form =
      last && last.id === source.id ? undefined : (await this.origins(topic))?.decimalForm
    try {
      const own = id ?? source.id ?? 0
      const encoder =
        last?.id === own ? last.encoder : new JsonEncoder(own, compileCodecs(source, form), message)
      this.#encoders.set(part, { id: own, encoder })
      return encoder
    } catch (error) {
      if (!(error instanceof PayloadError || error instanceof SchemaError)) throw error
      throw new OperatingError('refused', `Cannot use ${wanted}: ${error.message}`, error)
    }
  }

  /** See `decodeRecord`. It returns a promise only if it must ask the registry. Pass one topic. */
  decode(record: BatchRecord, topic: string, from: Fetched): BatchRecord | Promise<BatchRecord> {
    const foreign = foreignClusters(this.#origins, from.partition, record)
    for (const part of PARTS) {
      const key = namedSchema(record, part)
      if (key !== null && this.#originsMs < from.fetchedMs)
        return this.#loadOrigins(topic).then(() => this.decode(record, topic, from))
      if (key !== null && this.hidesHeaders) refuseForeign(record, part, key, foreign)
      // This registry may issue the same id later, so a foreign one must not be cached as unknown.
      if (typeof key === 'number' && foreign !== '') continue
      if (key === null || this.#codecs.has(key) || this.#codecs.size >= SCHEMAS_MAX) continue
      return this.#load(key, topic).then(() => this.decode(record, topic, from))
    }
    const decoded = decodeRecord(record, foreign, (key) => {
      const codecs = this.#codecs.get(key) ?? unknownSchema(key)
      if (codecs instanceof PayloadError) throw codecs
      return codecs
    })
    if (!this.hidesHeaders || this.#warned.size >= WARNINGS_MAX) return decoded
    const notes = [...new Set(decodeNotesOf(decoded))].filter((note) => !this.#warned.has(note))
    if (notes.length === 0) return decoded
    for (const note of notes) this.#warned.add(note)
    const place = `partition ${from.partition}, offset ${record.offset}`
    return this.#io.err
      .write(notes.map((note) => `warning: ${place} ${note}\n`).join(''))
      .then(() => decoded)
  }

  /** A topic can change sides while it is read. The last answer bridges an outage of the port. */
  async #loadOrigins(topic: string): Promise<void> {
    const startMs = performance.now()
    try {
      const origins = await this.origins(topic)
      const stateOf = (one?: Origins | null): string => `${one?.revision} ${one?.decimalForm}`
      const isDown = origins !== null && origins.revision === undefined
      if (!isDown && stateOf(origins) !== stateOf(this.#origins)) this.#codecs.clear()
      this.#origins = origins
      this.#originsMs = startMs
    } catch (error) {
      if (this.#origins === undefined) throw error
      this.#originsMs = performance.now() + ORIGINS_RETRY_MS
    }
  }

  async #load(key: SchemaKey, topic: string): Promise<void> {
    const source = await this.source(key, topic)
    const form = this.#origins?.decimalForm
    this.#codecs.set(
      key,
      source ? orRefusal(() => compileCodecs(source, form)) : unknownSchema(key),
    )
  }
}
