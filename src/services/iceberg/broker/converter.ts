// Has a worker thread convert reads, and fetches the schemas that it asks for. While the registry
// is unreachable the conversion fails and is repeated, so an outage causes no dead letters.
import { historyOf } from '../../../cluster/links/state.ts'
import { originsOf } from '../../../cluster/links/writers.ts'
import { SCHEMAS_TOPIC, isRegistryTopic } from '../../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { SchemaKey } from '../../schemas/core/codec/framing.ts'
import { qualified, topicPrefix } from '../../schemas/ports/contexts.ts'
import type { SchemaSource } from '../../schemas/ports/schemas.ts'
import { FIRST_COLUMNS, type Columns } from '../core/format/columns.ts'
import { REQUESTS_MAX } from '../core/reader.ts'
import type { Converted } from '../core/rows/convert.ts'
import { hasAliases } from '../core/rows/unread.ts'
import { VERSIONS, lastVersions, lengthOf, ranksOf, type Version } from '../core/rows/versions.ts'
import type { IcebergDeps } from './context.ts'
import type { Read } from './records.ts'

/** The characters of the schemas that one table caches. Every job carries a copy. */
const CACHE_LENGTH_MAX = 8_000_000

/** Converts the records of one topic. */
export class Converter {
  readonly #deps: IcebergDeps
  readonly #topic: string
  /** The prefix of the context that the topic's settings name, or ''. */
  #prefix = ''
  readonly #schemas = new Map<SchemaKey, SchemaSource | null>()
  #length = 0
  #versions: readonly Version[] = []
  /** Whether the topic has had JSON without a schema id. Only then do jobs carry the versions. */
  #hasPlainJson = false
  /** The id of the registry's topic. A new one issues the same ids for other schemas. */
  #registryId: string | undefined

  constructor(deps: IcebergDeps, topicName: string) {
    this.#deps = deps
    this.#topic = topicName
  }

  /** Converts all reads, or those before the result's `stop`. */
  async convert(
    reads: readonly Read[],
    columns: Columns,
    listsRefusals: boolean,
  ): Promise<Converted> {
    const { schemas, ports, member } = this.#deps
    const registryId = historyOf(member.image(), member.image().topicByName(SCHEMAS_TOPIC)?.id)
    const configs = member.image().topicByName(this.#topic)?.configs
    const prefix = topicPrefix(configs && this.#deps.settings.topic(configs).schemaContext)
    if (registryId !== this.#registryId || prefix !== this.#prefix) {
      this.#forget()
      this.#versions = []
    }
    this.#prefix = prefix
    this.#registryId = registryId
    const isUndecided = columns.lastId === FIRST_COLUMNS.lastId && this.#registry === 'own'
    const hasSubject = isUndecided && (await schemas.bySubject(this.#subject)) !== null
    const slices = reads.map(({ partition, from }) => ({ partition, from }))
    const job = { kind: 'convert', slices, columns, schemas: this.#schemas, hasSubject } as const
    const views = reads.map(({ batches }) => batches)
    const run = () => {
      const versions = this.#hasPlainJson ? this.#versions : undefined
      const [ranks, renames] = [ranksOf(this.#versions), this.#versions.filter(hasAliases)]
      const more = { listsRefusals, versions, ranks, renames }
      const origins = originsOf(member.image(), this.#topic)
      return ports.icebergJobs.run({ ...job, ...more, origins }, views)
    }
    try {
      if (this.#hasPlainJson) await this.#fetchVersions()
      const first = await run()
      if (first.wanted.length === 0) return first
      await this.#fetchVersions()
      await this.#fetch(first.wanted)
      return await run()
    } finally {
      // An unknown id may be imported later.
      for (const [key, source] of this.#schemas) if (source === null) this.#schemas.delete(key)
    }
  }

  /** Another registry may own the topic of schemas. Waiting for it would stall the table. */
  get #registry(): 'none' | 'own' | 'foreign' {
    const topic = this.#deps.member.image().topicByName(SCHEMAS_TOPIC)
    if (topic === undefined) return 'none'
    return isRegistryTopic(topic) ? 'own' : 'foreign'
  }

  get #subject(): string {
    return qualified(this.#prefix, `${this.#topic}-value`)
  }

  #forget(): void {
    this.#schemas.clear()
    this.#length = 0
  }

  async #fetchVersions(): Promise<void> {
    const find = (version?: number) => this.#deps.schemas.bySubject(this.#subject, version, true)
    this.#versions = this.#registry === 'own' ? await lastVersions(find, this.#versions) : []
  }

  async #fetch(keys: readonly SchemaKey[]): Promise<void> {
    if (this.#length > CACHE_LENGTH_MAX) this.#forget()
    this.#hasPlainJson ||= keys.includes(VERSIONS)
    await forEachConcurrent(keys, REQUESTS_MAX, async (key) => {
      if (key === VERSIONS || this.#length > CACHE_LENGTH_MAX) return
      const { schemas } = this.#deps
      const scope = this.#prefix || this.#topic
      const find = () =>
        typeof key === 'number' ? schemas.byId(key, scope) : schemas.byGuid(key, scope)
      const source = this.#registry === 'foreign' ? null : await find()
      this.#schemas.set(key, source)
      this.#length += source === null ? 0 : lengthOf(source)
    })
  }
}
