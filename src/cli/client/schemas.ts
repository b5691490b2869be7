// Looks up schemas over the registry's REST API, for the commands that encode or decode records.
// They do that work themselves, and send and fetch records by Kafka's protocol as always.
import { StratalogError } from '../../../edge/client/error.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Version } from '../../iceberg/rows/versions.ts'
import type { NamedText, SchemaSource, SchemaType } from '../../ports/gateway/schemas.ts'
import type { BatchRecord } from '../../record/reader.ts'
import { PayloadError, type Codecs } from '../../schema/codec/codec.ts'
import { compileCodecs } from '../../schema/codec/compile.ts'
import type { Part, SchemaKey } from '../../schema/codec/framing.ts'
import { JsonEncoder, PARTS, decodeRecord } from '../../schema/codec/records.ts'
import { namedSchema, unknownSchema } from '../../schema/codec/records.ts'
import { REFERENCES_MAX, SchemaError } from '../../schema/limits.ts'
import type { ListingFlags } from '../commands/common.ts'
import { withTable } from '../commands/table/connection.ts'
import type { Io } from '../io.ts'
import { wholeNumber } from '../values.ts'

/** Binary values without a schema can look like any number of ids. */
const SCHEMAS_MAX = 10_000

interface SchemaJson {
  readonly id?: number
  readonly version?: number
  readonly schema: string
  readonly schemaType?: SchemaType
  readonly references?: readonly { name: string; subject: string; version: number }[]
}

/** The registry of one command. It connects for each schema, and only when one is needed. */
export class RegistryClient {
  readonly #flags: ListingFlags
  readonly #io: Io
  readonly #codecs = new Map<SchemaKey, Codecs | PayloadError>()

  constructor(flags: ListingFlags, io: Io) {
    this.#flags = flags
    this.#io = io
  }

  #fetch(path: string): Promise<(SchemaSource & Pick<SchemaJson, 'id' | 'version'>) | null> {
    return withTable('', this.#flags, this.#io, async ({ transport }) => {
      const get = (from: string): Promise<SchemaJson> =>
        transport.json(from, { signal: this.#io.stopped })
      const references: NamedText[] = []
      const seen = new Set<string>()
      const visit = async ({ references: listed = [] }: SchemaJson): Promise<void> => {
        for (const { name, subject, version } of listed) {
          const from = `/subjects/${encodeURIComponent(subject)}/versions/${version}?deleted=true`
          if (seen.has(from + name) || seen.add(from + name).size > REFERENCES_MAX) continue
          const json = await get(from)
          await visit(json)
          references.push({ name, text: json.schema })
        }
      }
      const json = await get(path).catch((error: unknown) => {
        if (error instanceof StratalogError && error.status === 404) return null
        throw error
      })
      if (json !== null) await visit(json)
      return json && { ...json, type: json.schemaType ?? 'AVRO', text: json.schema, references }
    })
  }

  /** Returns null for an unknown schema. */
  async source(key: SchemaKey): Promise<SchemaSource | null> {
    if (typeof key === 'number' && key <= 0) return null
    return this.#fetch(`/schemas/${typeof key === 'number' ? 'ids' : 'guids'}/${key}`)
  }

  /** Returns a version of a subject, by default the latest, or null. */
  async version(subject: string, version?: number): Promise<Version | null> {
    const found = await this.#fetch(`/subjects/${subject}/versions/${version ?? 'latest'}`)
    return found && { ...found, version: found.version ?? 0 }
  }

  /** Returns the encoder for `--schema` or `--key-schema`, whose value is `choice`. */
  async encoder(
    topic: string,
    part: Part,
    choice: string,
    message: string | null,
  ): Promise<JsonEncoder> {
    const flag = part === 'key' ? '--key-schema' : '--schema'
    const id = choice === 'latest' ? null : wholeNumber(choice, flag, { min: 1, max: 0x7fffffff })
    const path = id === null ? `/subjects/${topic}-${part}/versions/latest` : `/schemas/ids/${id}`
    const source = await this.#fetch(path)
    const wanted = id === null ? `the subject ${topic}-${part}` : `the schema ${id}`
    if (source === null) throw new OperatingError('absent', `The registry lacks ${wanted}`)
    try {
      return new JsonEncoder(id ?? source.id ?? 0, compileCodecs(source), message)
    } catch (error) {
      if (!(error instanceof PayloadError || error instanceof SchemaError)) throw error
      throw new OperatingError('refused', `Cannot use ${wanted}: ${error.message}`, error)
    }
  }

  /** See `decodeRecord`. It returns a promise only if it must fetch a schema. */
  decode(record: BatchRecord): BatchRecord | Promise<BatchRecord> {
    for (const part of PARTS) {
      const key = namedSchema(record, part)
      if (key === null || this.#codecs.has(key) || this.#codecs.size >= SCHEMAS_MAX) continue
      return this.#load(key).then(() => this.decode(record))
    }
    return decodeRecord(record, (key) => {
      const codecs = this.#codecs.get(key) ?? unknownSchema(key)
      if (codecs instanceof PayloadError) throw codecs
      return codecs
    })
  }

  async #load(key: SchemaKey): Promise<void> {
    const source = await this.source(key)
    try {
      this.#codecs.set(key, source === null ? unknownSchema(key) : compileCodecs(source))
    } catch (error) {
      if (!(error instanceof SchemaError)) throw error
      this.#codecs.set(key, new PayloadError(`has a schema that cannot be used: ${error.message}`))
    }
  }
}
