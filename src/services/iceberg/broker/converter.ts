// Has a worker thread convert reads, and fetches the schemas that it asks for. While the registry
// is unreachable the conversion fails and is repeated, so an outage causes no dead letters. The
// fetched schemas hold for one revision of the registry.
import { originsOf } from '../../../cluster/links/writers.ts'
import { historyOf } from '../../../cluster/rewinds.ts'
import { SCHEMAS_TOPIC, isRegistryTopic } from '../../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { SchemaKey } from '../../schemas/core/codec/framing.ts'
import { qualified, topicPrefix } from '../../schemas/ports/contexts.ts'
import type { SchemaSource } from '../../schemas/ports/schemas.ts'
import { FIRST_COLUMNS, type Columns } from '../core/format/columns.ts'
import { REQUESTS_MAX } from '../core/reader.ts'
import { audited, idsToAudit } from '../core/rows/audit.ts'
import type { Converted } from '../core/rows/convert.ts'
import { historyFor } from '../core/rows/history.ts'
import { Subjects, VERSIONS, lastVersions, lengthOf, type Version } from '../core/rows/versions.ts'
import { idsToVouch, vouched } from '../core/rows/vouch.ts'
import type { IcebergDeps } from './context.ts'
import type { Read } from './records.ts'

/** The characters of the schemas that one table caches. Every job carries a copy. */
const CACHE_LENGTH_MAX = 8_000_000

/** Converts the records of one topic. */
export class Converter {
  readonly #deps: IcebergDeps
  readonly #topic: string
  readonly #schemas = new Map<SchemaKey, SchemaSource | null>()
  #length = 0
  #subjects: Subjects
  /** Whether the topic has had JSON without a schema id. Only then do jobs carry the versions. */
  #hasPlainJson = false
  /** Names the registry, its revision and the context for which the rest was fetched. */
  #state = ''
  /** The ids that were looked up for `vouched` in that state. */
  readonly #checked = new Set<number>()

  constructor(deps: IcebergDeps, topicName: string) {
    this.#deps = deps
    this.#topic = topicName
    this.#subjects = new Subjects(topicName, [])
  }

  /** Converts all reads, or those before the result's `stop`. */
  async convert(
    reads: readonly Read[],
    columns: Columns,
    listsRefusals: boolean,
  ): Promise<Converted> {
    const { schemas, ports, member } = this.#deps
    if (this.#state !== '') await this.#refresh()
    await this.#addSubjects()
    const isUndecided = columns.lastId === FIRST_COLUMNS.lastId && this.#registry === 'own'
    const hasSubject = isUndecided && (await schemas.bySubject(this.#subject)) !== null
    const slices = reads.map(({ partition, from }) => ({ partition, from }))
    const job = { kind: 'convert', slices, columns, schemas: this.#schemas, hasSubject } as const
    const views = reads.map(({ batches }) => batches)
    const run = () => {
      const versions = this.#hasPlainJson ? this.#subjects.own : undefined
      const history = historyFor(this.#subjects, columns, this.#schemas.values())
      const origins = originsOf(member.image(), this.#topic)
      return ports.icebergJobs.run({ ...job, ...history, listsRefusals, versions, origins }, views)
    }
    try {
      let converted = await run()
      if (converted.wanted.length > 0) {
        await this.#fetch(converted.wanted)
        converted = await run()
      }
      if (this.#state === '' || this.#registry !== 'own') return converted
      return { ...converted, columns: await this.#vouched(converted.columns) }
    } finally {
      // An unknown id may be imported later.
      for (const [key, source] of this.#schemas) if (source === null) this.#schemas.delete(key)
    }
  }

  /** Returns the columns, or others if the registry shows that their rows may be wrong. */
  async review(columns: Columns): Promise<Columns> {
    const audit = idsToAudit(columns)
    if (this.#registry !== 'own' || (!audit && idsToVouch(columns).length === 0)) return columns
    await this.#refresh()
    const sources = await this.#check(audit ?? [])
    const next = await this.#vouched(columns)
    return audit ? audited(next, this.#subjects, sources) : next
  }

  async #vouched(columns: Columns): Promise<Columns> {
    const isNew = (id: number): boolean => !this.#checked.has(id) && !this.#subjects.found.has(id)
    await this.#check(idsToVouch(columns).filter(isNew))
    return vouched(columns, this.#subjects)
  }

  /** Adds the subjects of these ids, and returns their schemas. */
  async #check(ids: readonly number[]): Promise<SchemaSource[]> {
    const sources: SchemaSource[] = []
    await forEachConcurrent(ids, REQUESTS_MAX, async (id) => {
      const source = await this.#deps.schemas.byId(id, this.#prefix || this.#topic)
      if (source !== null) sources.push(source)
    })
    await this.#addSubjects(sources)
    for (const id of ids) this.#checked.add(id)
    return sources
  }

  /** Another registry may own the topic of schemas. Waiting for it would stall the table. */
  get #registry(): 'none' | 'own' | 'foreign' {
    const topic = this.#deps.member.image().topicByName(SCHEMAS_TOPIC)
    if (topic === undefined) return 'none'
    return isRegistryTopic(topic) ? 'own' : 'foreign'
  }

  /** The prefix of the context that the topic's settings name, or ''. */
  get #prefix(): string {
    const configs = this.#deps.member.image().topicByName(this.#topic)?.configs
    return topicPrefix(configs && this.#deps.settings.topic(configs).schemaContext)
  }

  get #subject(): string {
    return qualified(this.#prefix, `${this.#topic}-value`)
  }

  #forget(): void {
    this.#schemas.clear()
    this.#length = 0
  }

  /** Fetches the versions, and forgets the schemas, if the registry or the context has changed. */
  async #refresh(): Promise<void> {
    const { schemas, member } = this.#deps
    const registryId = historyOf(member.image(), member.image().topicByName(SCHEMAS_TOPIC)?.id)
    const state = `${registryId} ${this.#prefix} ${await schemas.revision()}`
    if (state === this.#state) return
    this.#subjects = new Subjects(this.#topic, await this.#versionsOf(this.#subject))
    this.#forget()
    this.#checked.clear()
    this.#state = state
  }

  #addSubjects(sources: Iterable<SchemaSource | null> = this.#schemas.values()): Promise<void> {
    return this.#subjects.add(sources, (subject) => this.#versionsOf(subject))
  }

  async #versionsOf(subject: string): Promise<Version[]> {
    const find = (version?: number) => this.#deps.schemas.bySubject(subject, version, true)
    return this.#registry === 'own' ? lastVersions(find) : []
  }

  async #fetch(wanted: readonly SchemaKey[]): Promise<void> {
    const { schemas } = this.#deps
    const keys = wanted.filter((key) => key !== VERSIONS)
    const known = [...this.#schemas.keys()]
    await this.#refresh()
    if (this.#length > CACHE_LENGTH_MAX) this.#forget()
    else keys.push(...known.filter((key) => !this.#schemas.has(key)))
    this.#hasPlainJson ||= wanted.includes(VERSIONS)
    await forEachConcurrent(keys, REQUESTS_MAX, async (key) => {
      if (this.#length > CACHE_LENGTH_MAX) return
      const scope = this.#prefix || this.#topic
      const find = () =>
        typeof key === 'number' ? schemas.byId(key, scope) : schemas.byGuid(key, scope)
      const source = this.#registry === 'foreign' ? null : await find()
      this.#schemas.set(key, source)
      this.#length += source === null ? 0 : lengthOf(source)
    })
    await this.#addSubjects()
  }
}
