// The main thread's side of schema work. It turns a topic's settings into tasks, fetches the
// schemas that a worker lacks, and checks that the schemas of a batch belong to the topic.
import { concatBytes } from '../../base/bytes.ts'
import { KafkaError } from '../../base/errors.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { MiB } from '../../base/units.ts'
import type { SchemaRules, SubjectStrategy } from '../../config/resources/schema-rules.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Encoding } from '../../ports/gateway/payloads.ts'
import type { RegisteredSchema, Schemas } from '../../ports/gateway/schemas.ts'
import type { Batches, ReadRequest } from '../../ports/upstream.ts'
import { nextOffset } from '../../record/header.ts'
import type { Refusal } from '../../replication/partition.ts'
import type { Part, SchemaKey } from '../../schema/codec/framing.ts'
import { Lanes } from './lanes.ts'
import { Recent } from './recent.ts'
import {
  recordRefusal,
  type Outcome,
  type Plan,
  type RunTasks,
  type Task,
  type Use,
} from './tasks.ts'

export { Verdicts } from './verdicts.ts'

/** The time until a deleted version is refused, and until a new one is the latest. */
const SUBJECTS_FRESH_MS = 5_000
const LATEST_FRESH_MS = 1_000
const DECOMPRESSED_BYTES_MAX = 64 * MiB
/** The registry's replies that workers may need again, by the length of their texts. */
const SOURCES_LENGTH_MAX = 16_000_000
const STRATEGIES: readonly SubjectStrategy[] = ['topic', 'record', 'topic-record']

/** Dependencies of PayloadService. */
export interface PayloadDeps {
  readonly schemas: Schemas
  readonly clock: Clock
  readonly run: RunTasks
  /** Whether subjects have ACLs. A reader may then decode only with its topic's schemas. */
  readonly isGuarded: boolean
  readonly background: (work: Promise<void>) => void
}

/** A topic and its rules. */
export interface Ruled {
  readonly name: string
  readonly rules: SchemaRules
}

/** The refusal of a batch, or else its records after encoding. */
export interface Admitted {
  readonly refusal: Refusal | null
  readonly batch: Uint8Array
}

const subjectOf = (strategy: SubjectStrategy, topic: string, part: Part, name: string): string =>
  strategy === 'record' ? name : `${topic}-${strategy === 'topic' ? part : name}`

/** Validates, encodes and decodes batches. It throws `retry` if it lacks the registry. */
export class PayloadService {
  readonly #deps: PayloadDeps
  readonly #lanes: Lanes
  readonly #subjects: Recent<number, readonly string[]>
  readonly #latest: Recent<string, number | null>
  readonly #sources = new Map<SchemaKey, RegisteredSchema>()
  #sourcesLength = 0

  constructor(deps: PayloadDeps) {
    const { schemas, clock } = deps
    this.#deps = deps
    this.#lanes = new Lanes(deps.run, deps.background)
    this.#subjects = new Recent(clock, SUBJECTS_FRESH_MS, (id) => schemas.subjectsOf(id))
    const latestId = async (subject: string): Promise<number | null> =>
      (await schemas.bySubject(subject))?.id ?? null
    this.#latest = new Recent(clock, LATEST_FRESH_MS, latestId)
  }

  /** Validates a batch of any form. With `encoding`, it encodes the batch's JSON first. */
  async admit(topic: Ruled, batch: Uint8Array, encoding: Encoding | null): Promise<Admitted> {
    const plansOf = async (isFresh: boolean): Promise<Record<Part, Plan>> => ({
      key: await this.#plan(topic, 'key', encoding, isFresh),
      value: await this.#plan(topic, 'value', encoding, isFresh),
    })
    const plans = await plansOf(false)
    const first = await this.#admit(topic, batch, plans)
    if (first.refusal === null) return first
    // The records may follow a version that was registered a moment ago.
    const fresh = await plansOf(true).catch(() => plans)
    const isSame = JSON.stringify(fresh) === JSON.stringify(plans)
    return isSame ? first : this.#admit(topic, batch, fresh)
  }

  async #plan(
    { name, rules }: Ruled,
    part: Part,
    encoding: Encoding | null,
    isFresh: boolean,
  ): Promise<Plan> {
    const { isChecked, strategy } = rules[part]
    const choice = encoding?.[part] ?? null
    const { schema = 'latest', message = null } = choice ?? {}
    const isEncoded = choice !== null || (encoding !== null && !rules.allowsPlainJson)
    if (schema !== 'latest') return { isChecked, json: { id: schema, message, isEncoded } }
    const isImplied = isChecked && strategy === 'topic' && (isEncoded || rules.allowsPlainJson)
    if (choice === null && !isImplied) return { isChecked, json: null }
    const subject = subjectOf(strategy, name, part, message ?? '')
    const known = isFresh ? null : await this.#latest.get(subject)
    const id = known ?? (await this.#latest.refresh(subject))
    if (id !== null) return { isChecked, json: { id, message, isEncoded } }
    if (choice === null) return { isChecked, json: null }
    const text = `The subject '${subject}' has no schema: register one first.`
    throw new KafkaError(ErrorCode.INVALID_RECORD, text)
  }

  async #admit(
    { name, rules }: Ruled,
    batch: Uint8Array,
    plans: Record<Part, Plan>,
  ): Promise<Admitted> {
    const task = { kind: 'admit', plans, decompressedMax: DECOMPRESSED_BYTES_MAX } as const
    const { uses, refusal, batches } = await this.#run(name, { ...task, schemas: new Map() }, batch)
    // These come first, because the other refusals reveal the fields of a foreign schema.
    for (const { id, part, record, name: type } of uses) {
      const subject = subjectOf(rules[part].strategy, name, part, type)
      if ((await this.#subjects.get(id)).includes(subject)) continue
      if ((await this.#subjects.refresh(id)).includes(subject)) continue
      const wanted =
        rules[part].strategy === 'topic' ? `the subject ${subject}` : "its type's subject"
      const reason = `names the schema ${id}, which is not a version of ${wanted}`
      return { refusal: recordRefusal({ part, record, field: '' }, reason), batch }
    }
    return { refusal, batch: batches[0] ?? batch }
  }

  /** Decodes the result of a read, and releases it. The new result may end earlier. */
  async decode(topic: string, request: ReadRequest, stored: Batches): Promise<Batches> {
    const bytes = concatBytes(stored.parts)
    const { start, end, nextOffset: next } = stored
    stored.release()
    const schemas = new Map<SchemaKey, RegisteredSchema | null>()
    const { from, bytesMax } = request
    const task = {
      kind: 'decode',
      from,
      bytesMax,
      decompressedMax: DECOMPRESSED_BYTES_MAX,
      schemas,
    } as const
    let parts: readonly Uint8Array[] = []
    for (let isDue = bytes.length > 0; isDue;) {
      const { uses, batches } = await this.#run(topic, task, bytes)
      parts = batches
      isDue = false
      for (const use of this.#deps.isGuarded ? uses : []) {
        if (await this.#mayDecode(topic, use)) continue
        schemas.set(use.key, null)
        isDue = true
      }
    }
    const last = parts.at(-1)
    return {
      start,
      end,
      parts,
      nextOffset: last ? nextOffset(last, 0) : next,
      release: () => undefined,
    }
  }

  /** A schema whose versions are all deleted has no ACLs left, and old records need it. */
  async #mayDecode(topic: string, { id, part, name }: Use): Promise<boolean> {
    const own = STRATEGIES.map((strategy) => subjectOf(strategy, topic, part, name))
    const allows = (subjects: readonly string[]): boolean =>
      subjects.length === 0 || subjects.some((subject) => own.includes(subject))
    return allows(await this.#subjects.get(id)) || allows(await this.#subjects.refresh(id))
  }

  /** Repeats a task until it has its schemas. Each round adds one at least. */
  async #run(topic: string, task: Task, bytes: Uint8Array): Promise<Outcome> {
    const schemas = new Map(task.schemas)
    for (;;) {
      const outcome = await this.#lanes.run(topic, { ...task, schemas }, bytes)
      if (outcome.missing.length === 0) return outcome
      for (const key of outcome.missing) {
        schemas.set(key, this.#sources.get(key) ?? (await this.#fetch(key)))
        // An unknown schema ends a validation.
        if (schemas.get(key) === null && task.kind === 'admit') break
      }
    }
  }

  async #fetch(key: SchemaKey): Promise<RegisteredSchema | null> {
    const { schemas } = this.#deps
    const source = await (typeof key === 'number' ? schemas.byId(key) : schemas.byGuid(key))
    if (source === null) return null
    const length = source.references.reduce(
      (sum, { text }) => sum + text.length,
      source.text.length + 1000,
    )
    if (this.#sourcesLength + length > SOURCES_LENGTH_MAX) {
      this.#sources.clear()
      this.#sourcesLength = 0
    }
    this.#sources.set(key, source)
    this.#sourcesLength += length
    return source
  }
}
