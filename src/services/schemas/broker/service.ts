// Runs the schema registry on the leader of `_schemas`, and sends each request there. A reply waits
// until its records are durable. A reply without records waits until a quorum confirms the leader,
// so no client is told that a registered schema is unknown.
//
// The first change creates the topic. Until then an empty registry replies.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { nextTurn } from '../../../base/slices.ts'
import { MiB } from '../../../base/units.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../cluster/decide/features.ts'
import { isCopy, roleOf } from '../../../cluster/links/state.ts'
import { originsOf } from '../../../cluster/links/writers.ts'
import { historyOf } from '../../../cluster/rewinds.ts'
import {
  REGISTRY_SETTING,
  RESTORES_PROPERTY,
  SCHEMAS_TOPIC,
  SPENT_IDS_PROPERTY,
} from '../../../cluster/topic-name.ts'
import { isRegistryTopic } from '../../../cluster/topic-name.ts'
import { COORDINATOR_LIMITS, type StateMachine } from '../../../coordinator/options.ts'
import { CoordinatorRuntime } from '../../../coordinator/runtime.ts'
import type { Writer } from '../../../coordinator/writer.ts'
import { Code, refuse } from '../core/registry/errors.ts'
import { STRICT } from '../core/registry/reads.ts'
import { Registry, type RegistryPorts, type Reply } from '../core/registry/registry.ts'
import { flag } from '../core/registry/request.ts'
import { TOPIC_STATE, type TopicState } from '../core/registry/resolve.ts'
import { subjectsOf, topicOf, topicPrefix } from '../ports/contexts.ts'
import { validates } from '../ports/payloads.ts'
import type { RegistryClient, RegistryRequest, Served } from '../ports/schemas.ts'
import { namesContext, serveClient } from './access.ts'
import { CALL_REGISTRY } from './methods.ts'
import { LogFollower, registryRefusal, unseenSources } from './mirror.ts'
import { deletionWarning, importWarning } from './needs.ts'

interface Leading extends StateMachine {
  readonly registry: Registry
  readonly writer: Writer
  /** Set while a link appends to the log. It replaces the replay. */
  readonly follower: LogFollower | null
}

const FOREIGN: Reply = {
  code: Code.NOT_PERMITTED,
  text:
    `The topic ${SCHEMAS_TOPIC} belongs to another registry. To take over its schemas, stop that ` +
    `registry and set ${REGISTRY_SETTING}=true on the topic.`,
  owners: [],
  isChange: false,
}

/** An older leader would take an id of any context for one of the default context. */
const NO_CONTEXTS: Reply = {
  ...FOREIGN,
  text: `Contexts need stratalog.version ${CONSISTENCY_LEVEL}: upgrade all brokers first.`,
}

/** Ends a change of the empty registry before it is applied. */
const NO_TOPIC = new OperatingError('absent', `There is no topic ${SCHEMAS_TOPIC}`)

const encode = (value: unknown): { json: Uint8Array } => ({
  json: new TextEncoder().encode(JSON.stringify(value)),
})
const decode = (json: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(json))

const unavailable = (code: number): KafkaError =>
  new KafkaError(code, 'The schema registry has no leader that is ready: try again later')

function asRetry(error: unknown): never {
  throw error instanceof KafkaError ? new OperatingError('retry', error.message, error) : error
}

/** The registry of one broker. */
export class SchemaService {
  readonly #deps: Shared
  readonly #runtime: CoordinatorRuntime<Leading>
  readonly #empty: Registry
  #history = ''

  constructor(deps: Shared) {
    this.#deps = deps
    this.#empty = this.#registry(() => {
      throw NO_TOPIC
    })
    this.#runtime = new CoordinatorRuntime(
      { ...deps.ports, log: deps.log.forCoordinator(SCHEMAS_TOPIC) },
      COORDINATOR_LIMITS,
      { name: 'schemas', create: (writer) => this.#lead(writer) },
    )
  }

  start(): void {
    this.onMetadata()
  }

  onMetadata(): void {
    const { member } = this.#deps
    const topic = member.image().topicByName(SCHEMAS_TOPIC)
    const state = roleOf(member.image(), topic?.id ?? '')?.state
    const history = `${historyOf(member.image(), topic?.id)}/${state}`
    if (history !== this.#history) this.#runtime.follow(undefined, member.peers.selfId)
    this.#history = history
    this.#runtime.follow(isRegistryTopic(topic) ? topic : undefined, member.peers.selfId)
  }

  close(): void {
    this.#runtime.close()
  }

  /** See the SchemaRegistry port. The parameter `topic` selects the context of that topic. */
  async serve(given: RegistryRequest, client: RegistryClient): Promise<Served> {
    const { member, log } = this.#deps
    const [topic] = given.query['topic'] ?? []
    if (given.route === 'GET /schemas/origins') {
      // A topic's own name can end like the subject of another topic.
      if (!topic || !client.may('readSubject', `${topic}-value`))
        client.check('readSubject', topic ?? '')
      await log.fresh.catchUp()
      const revision = await this.revision().catch(() => undefined)
      return {
        code: 0,
        text: JSON.stringify({ ...originsOf(member.image(), topic ?? ''), revision }),
      }
    }
    let request = given
    if (topic !== undefined) {
      await log.fresh.catchUp()
      const configs = member.image().topicByName(topic)?.configs
      const prefix = topicPrefix(configs && this.#deps.settings.topic(configs).schemaContext)
      const query = { ...this.#queryOf(topic), ...given.query }
      request = { ...given, query, context: given.context ?? (prefix || undefined) }
    }
    let warning: string | undefined
    const served = await serveClient(request, client, async (checked) => {
      const { route, subject } = checked
      const more = route.startsWith('POST') && { [TOPIC_STATE]: [this.#stateOf(subject)] }
      const reply = await this.#call({ ...checked, query: { ...checked.query, ...more } })
      if (reply.code === 0 && route.startsWith('DELETE /subjects') && flag(checked, 'permanent')) {
        const all = await this.find<string[]>('GET /subjects', { item: '' }).catch(() => null)
        warning = await deletionWarning(this.#deps, subject, client, all ?? [])
      }
      if (reply.text === '{"mode":"IMPORT"}') warning = importWarning(this.#deps, reply.isChange)
      return reply
    })
    return { ...served, warning }
  }

  /** See the Schemas port. */
  async revision(): Promise<number> {
    const { member, log } = this.#deps
    if (!isRegistryTopic(member.image().topicByName(SCHEMAS_TOPIC))) return 0
    return (await log.bounds({ topic: SCHEMAS_TOPIC, partition: 0 }).catch(asRetry)).end
  }

  #stateOf(subject: string): TopicState {
    const { member, settings } = this.#deps
    const configs = member.image().topicByName(topicOf(subject) ?? '')?.configs
    if (configs === undefined) return 'absent'
    return settings.topic(configs).schemaContext === undefined ? 'open' : 'named'
  }

  /** Returns the parameters that find the ids of a topic's records, or of a context. */
  #queryOf(scope: string): RegistryRequest['query'] {
    const configs = this.#deps.member.image().topicByName(scope)?.configs
    const isStrict = !validates((name) => configs?.get(name))
    return { subject: subjectsOf(scope), topic: [scope], ...(isStrict && { [STRICT]: [] }) }
  }

  /** Runs a read for the Schemas port. Returns null if there is no usable schema. */
  async find<T>(
    route: string,
    names: Pick<RegistryRequest, 'item'> & Partial<RegistryRequest>,
    scope?: string,
  ): Promise<T | null> {
    const query = scope === undefined ? {} : this.#queryOf(scope)
    const request = { route, subject: '', query, body: '', ...names }
    const reply = await this.#call(request).catch(asRetry)
    if (reply === FOREIGN || reply === NO_CONTEXTS) throw new OperatingError('retry', reply.text)
    return reply.code === 0 ? (JSON.parse(reply.text) as T) : null
  }

  /** Serves the call of another broker. */
  async forwarded(json: Uint8Array): Promise<{ json: Uint8Array }> {
    return encode(await this.#here(decode(json) as RegistryRequest))
  }

  #registry(append: RegistryPorts['append']): Registry {
    const { crypto, clock, schemaJobs } = this.#deps.ports
    return new Registry({
      crypto,
      append: (record) => {
        const refusal = registryRefusal(this.#deps.member.image())
        if (refusal !== null) refuse('NOT_PERMITTED', `${refusal}.`)
        append(record)
      },
      pause: () => nextTurn(clock),
      async analyse(job) {
        const finished = await schemaJobs?.run(job)
        if (finished) return finished.result
        throw new OperatingError('retry', 'No thread for schemas is available: try again later')
      },
    })
  }

  #lead(writer: Writer): Leading {
    const registry = this.#registry((record) => {
      if (writer.isClosed) throw unavailable(ErrorCode.NOT_COORDINATOR)
      writer.append([record])
    })
    const leader = () => this.#deps.partitions.byName(SCHEMAS_TOPIC)?.leaders[0]
    const image = () => this.#deps.member.image()
    const count = (name: string): number => Number(image().property(name) ?? 0)
    const losses = () =>
      count(RESTORES_PROPERTY) + count(SPENT_IDS_PROPERTY) + unseenSources(image())
    const isMirror = isCopy(roleOf(image(), image().topicByName(SCHEMAS_TOPIC)?.id ?? ''))
    return {
      registry,
      writer,
      follower: isMirror ? new LogFollower(this.#deps, registry.state) : null,
      replay(record) {
        if (!isMirror) registry.state.apply(record)
      },
      open() {
        if (registryRefusal(image()) === null)
          registry.open(leader()?.offsets.logEnd ?? 0, losses())
      },
      // The runtime never rewrites this log, because it would drop other registries' records.
      liveRecords: Infinity,
      records: () => [].values(),
    }
  }

  async #call(request: RegistryRequest): Promise<Reply> {
    const { member, log } = this.#deps
    const topic = () => member.image().topicByName(SCHEMAS_TOPIC)
    const lacksContexts = (): boolean =>
      !member.image().isAlone &&
      !hasLevel(member.image(), CONSISTENCY_LEVEL) &&
      namesContext(request)
    if (!isRegistryTopic(topic()) || lacksContexts()) await log.fresh.catchUp()
    if (lacksContexts()) return NO_CONTEXTS
    if (topic() === undefined) {
      try {
        return await this.#empty.run(request)
      } catch (error) {
        if (error !== NO_TOPIC) throw error
      }
      await this.#createTopic()
    }
    if (!isRegistryTopic(topic())) return FOREIGN
    const { route } = request
    const isQuery = /^(GET|SOURCE|POST \/compatibility)|^POST \/subjects\/\{subject\}$/.test(route)
    return log.route(
      { topic: SCHEMAS_TOPIC, partition: 0 },
      {},
      {
        kind: isQuery ? 'query' : route.startsWith('DELETE') ? 'write' : 'idempotent write',
        local: () => this.#here(request),
        remote: async (send) => decode((await send(CALL_REGISTRY, encode(request))).json) as Reply,
      },
    )
  }

  async #here(request: RegistryRequest): Promise<Reply> {
    // A lone broker's router does not retry, so the request waits here for the load.
    await this.#runtime.awaitLoad([0])
    const leading = this.#runtime.at(0)
    if (typeof leading === 'number') throw unavailable(leading)
    const { registry, writer, follower } = leading
    if (follower !== null && !(await follower.catchUp())) {
      if (!writer.isClosed) this.#runtime.reopen(0)
      return this.#here(request)
    }
    const reply = await registry.run(request)
    // An id never changes its schema, so even a replaced leader may serve it. But such a leader
    // may not know that the subject has the id in another context.
    const subjects = request.query['subject']?.filter((name) => !/^(:\.|$)/.test(name)) ?? []
    const isOwn = (owner: string): boolean => subjects.length === 0 || subjects.includes(owner)
    const isSettled =
      reply.isChange ||
      (reply.code === 0 && reply.owners.some(isOwn) && request.route.endsWith('}'))
    const code = await (isSettled ? writer.durable() : writer.confirmed())
    if (code === ErrorCode.NONE) return reply
    if (!reply.isChange) throw unavailable(code)
    throw new OperatingError(
      'fenced',
      'The schema registry lost its leader, but may have applied the request',
    )
  }

  async #createTopic(): Promise<void> {
    const { member, settings, log } = this.#deps
    const { offsetsReplicas, storeUrl } = settings.broker
    const configs = Object.entries({
      [REGISTRY_SETTING]: true,
      'cleanup.policy': 'compact',
      'compression.type': 'producer',
      'max.message.bytes': MiB + 12,
      'segment.bytes': 16 * MiB,
      // Archived records are useless without their schemas, so these must not come later.
      ...(storeUrl !== null && { 'remote.storage.enable': true, 'tier.upload.max.lag.ms': 1_000 }),
    }).map(([name, value]) => ({ name, value: String(value) }))
    const replicas = Math.max(1, Math.min(offsetsReplicas, member.image().state.brokers.size))
    const topic = { name: SCHEMAS_TOPIC, partitions: 1, replicas, assignments: [], configs }
    const [created] = await member.controller.createTopics([topic], false)
    const code = created?.code ?? ErrorCode.NONE
    if (code !== ErrorCode.NONE && code !== ErrorCode.TOPIC_ALREADY_EXISTS) {
      // A controller of an earlier release does not know the setting.
      const known = code === ErrorCode.INVALID_CONFIG ? ErrorCode.UNSUPPORTED_VERSION : code
      throw new KafkaError(known, `Cannot create ${SCHEMAS_TOPIC}: ${created?.message ?? ''}`)
    }
    await log.fresh.catchUp()
  }
}
