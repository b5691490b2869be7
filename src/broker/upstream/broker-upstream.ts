// Implements the Upstream port for a gateway in a broker's process. It is the gateway's policy
// above ClusterLog and Admin: hidden topics are unknown, and no internal topic can be created,
// written or deleted.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import { ConfigOperation, ResourceType } from '../../cluster/decide/configs.ts'
import { errorOutcome, type Outcome } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { linkInfo } from '../../cluster/links/rules.ts'
import { AUDIT_READ_ONLY, isHiddenTopic, validateTopicName } from '../../cluster/topic-name.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'
import type {
  Appended,
  AppendPlace,
  Batches,
  Bounds,
  Call,
  GroupOffset,
  GroupPosition,
  NewTopicInfo,
  Place,
  Placement,
  ReadRequest,
  Span,
  SpanQuery,
  TopicCondition,
  TopicInfo,
  Upstream,
} from '../../ports/upstream.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { Groups, type GroupsDeps } from '../../services/groups/broker/upstream.ts'
import { resultsOf } from '../admin/actor.ts'
import type { TopicAdmin } from '../admin/topics.ts'
import { replacedTopic, unknownTopic } from '../cluster-log/partition-lookup.ts'
import type { Waits } from '../cluster-log/waits.ts'

/** Dependencies of BrokerUpstream. */
export interface BrokerUpstreamDeps extends GroupsDeps {
  admin(controller: ControllerApi): TopicAdmin
  /** See `ClusterMember.controllerFor`. Without a client, the broker acts for itself. */
  controllerFor(by: Call['by']): ControllerApi
  settings(): BrokerSettings
  /** Returns the non-default settings that topics inherit from the broker. */
  inherited(): TopicInfo['settings']
}

/** The upstream over all brokers of the cluster. */
export class BrokerUpstream implements Upstream {
  readonly #deps: BrokerUpstreamDeps
  readonly #waits: Waits
  readonly #groups: Groups

  constructor(deps: BrokerUpstreamDeps) {
    this.#deps = deps
    this.#waits = deps.log.waits
    this.#groups = new Groups(deps)
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    this.#groups.start()
  }

  async topics({ signal }: Call = {}): Promise<readonly TopicInfo[]> {
    this.#waits.check(signal)
    const image = this.#deps.image()
    const names = image.topicNames().filter((name) => !isHiddenTopic(name))
    const inherited = this.#deps.inherited()
    const settings = this.#deps.settings()
    return names.flatMap((name) => infoOf(image, name, inherited, settings) ?? [])
  }

  async topic(name: string, call?: Call): Promise<TopicInfo | null> {
    if (this.#deps.image().topicByName(name) === undefined) await this.#deps.log.fresh.catchUp()
    return this.#visible(name, call)
  }

  idOf(name: string): string | undefined {
    return this.#deps.image().topicByName(name)?.id
  }

  #visible(name: string, { signal }: Call = {}): TopicInfo | null {
    this.#waits.check(signal)
    return isHiddenTopic(name) ? null : this.#info(name)
  }

  #info(name: string): TopicInfo | null {
    const image = this.#deps.image()
    const info = infoOf(image, name, this.#deps.inherited(), this.#deps.settings())
    return info === null || image.isAlone ? info : { ...info, placement: placementOf(image, info) }
  }

  async createTopic(topic: NewTopicInfo, { signal, by }: Call = {}): Promise<TopicInfo> {
    this.#waits.check(signal)
    const { name, partitions = -1, replicas = -1, settings } = topic
    rejectInternal(name)
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
    const spec = { name, partitions, replicas, assignments: [], configs }
    const [created] = await this.#deps.admin(this.#deps.controllerFor(by)).create([spec])
    await settle(created, by, name, `created ${JSON.stringify(topic)}`)
    const info = this.#info(name)
    if (info === null) throw unknownTopic()
    return info
  }

  async autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null> {
    rejectInternal(name)
    const existing = this.#visible(name, call)
    const { creator, settings } = this.#deps
    if (existing !== null || !settings().autoCreatesTopics) return existing
    if (validateTopicName(name) !== null) {
      const text = 'A topic is named with 1 to 249 of the characters a-z, A-Z, 0-9, ".", "_", "-"'
      throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, text)
    }
    const created = await creator.createOne(name).catch(rethrow)
    if (created === null) {
      const text = 'Too many topics are being created: try again later'
      throw new KafkaError(ErrorCode.THROTTLING_QUOTA_EXCEEDED, text)
    }
    // A concurrent request may have created the topic.
    if (created.code !== ErrorCode.TOPIC_ALREADY_EXISTS) throwIfFailed(created)
    return this.#visible(name, call)
  }

  async deleteTopic(name: string, { signal, by }: Call = {}, id?: string): Promise<void> {
    this.#waits.check(signal)
    rejectInternal(name)
    const admin = this.#deps.admin(this.#deps.controllerFor(by))
    const text = 'Topics cannot be deleted here: see the setting delete.topic.enable'
    const disabled = errorOutcome(ErrorCode.TOPIC_DELETION_DISABLED, text)
    if (id !== undefined) {
      await this.#deps.log.fresh.catchUp()
      const current = this.#deps.image().topicByName(name)
      if (current?.id !== id) throw current ? replacedTopic() : unknownTopic()
    }
    const topic = id === undefined ? { name, topicId: null } : { name: null, topicId: id }
    const [deleted] = await admin.delete([topic], disabled)
    if (deleted?.code === ErrorCode.UNKNOWN_TOPIC_ID) throw unknownTopic()
    await settle(deleted, by, name, 'deleted')
  }

  async configureTopic(
    resourceName: string,
    settings: NewTopicInfo['settings'],
    expected: TopicCondition = {},
    { by }: Call = {},
  ): Promise<void> {
    rejectInternal(resourceName)
    const operation = ConfigOperation.SET
    const steps = Object.entries(settings).map(([name, value]) => ({ name, value, operation }))
    const change = { resourceType: ResourceType.TOPIC, resourceName, steps, expected }
    const deciding = this.#deps.controllerFor(by).alterConfigs([change], false)
    const [changed] = await resultsOf(deciding, [change])
    await settle(changed, by, resourceName, `changed ${JSON.stringify(settings)}`)
  }

  async append(to: AppendPlace, batch: Uint8Array, call?: Call): Promise<Appended> {
    rejectInternal(to.topic)
    return this.#deps.log.append(to, batch, call)
  }

  async read(from: Place, request: ReadRequest, call?: Call): Promise<Batches> {
    return this.#deps.log.read(unlessHidden(from), request, call)
  }

  async bounds(of: Place, call?: Call): Promise<Bounds> {
    return this.#deps.log.bounds(unlessHidden(of), call)
  }

  async offsetAt(of: Place, timestampMs: number, call?: Call): Promise<number> {
    return this.#deps.log.offsetAt(unlessHidden(of), timestampMs, call)
  }

  async spanAt(of: Place, query: SpanQuery, call?: Call): Promise<Span> {
    return this.#deps.log.spanAt(unlessHidden(of), query, call)
  }

  groupOffsets(
    group: string,
    topic: string | null,
    call: Call = {},
  ): Promise<readonly GroupPosition[]> {
    return this.#groups.positions(group, topic, call)
  }

  commitOffsets(group: string, offsets: readonly GroupOffset[], call: Call = {}): Promise<void> {
    return this.#groups.commit(group, offsets, call)
  }
}

function unlessHidden(place: Place): Place {
  if (isHiddenTopic(place.topic)) throw unknownTopic()
  return place
}

function infoOf(
  image: ClusterImage,
  name: string,
  inherited: TopicInfo['settings'],
  { finalizesFeatures }: BrokerSettings,
): TopicInfo | null {
  const topic = image.topicByName(name)
  if (topic === undefined) return null
  const settings = { ...inherited, ...Object.fromEntries(topic.configs) }
  const info = {
    id: topic.id,
    name,
    partitions: topic.partitions.size,
    settings,
    ...linkInfo(image, topic, finalizesFeatures),
  }
  if (image.isAlone) return info
  return { ...info, replicas: topic.partitions.get(0)?.replicas.length ?? 1 }
}

const placementOf = (image: ClusterImage, { id, partitions }: TopicInfo): Placement[] =>
  Array.from({ length: partitions }, (_, partition) => {
    const { leader, replicas, copyset } = must(image.partition(id, partition), 'partition')
    const isr = copyset.filter((member) => image.isLive(member))
    return { partition, leader: image.isLive(leader) ? leader : null, replicas, isr }
  })

/** Throws INVALID_TOPIC_EXCEPTION for the name of an internal topic. */
export function rejectInternal(name: string): void {
  if (name === AUDIT_TOPIC) throw new KafkaError(AUDIT_READ_ONLY.code, AUDIT_READ_ONLY.message)
  if (!isHiddenTopic(name)) return
  const text = 'This name is reserved for an internal topic: choose another name'
  throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, text)
}

/** Throws if a client's change has failed. Audits one that timed out, because it may still land. */
async function settle(
  outcome: Outcome | undefined,
  by: Call['by'],
  topic: string,
  detail: string,
): Promise<void> {
  if (outcome?.code === ErrorCode.REQUEST_TIMED_OUT)
    await by?.changed(`Topic:${topic}`, `REQUEST_TIMED_OUT ${detail}`)
  if (outcome?.code === ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, outcome.message ?? '')
  throwIfFailed(outcome)
}

function throwIfFailed(outcome: Outcome | undefined): void {
  if (outcome === undefined || outcome.code === 0) return
  rethrow(new KafkaError(outcome.code, outcome.message ?? 'The controller rejected the request'))
}

/** Throws the error of a metadata change. NOT_CONTROLLER becomes `retry`, as nothing changed. */
function rethrow(error: unknown): never {
  if (!(error instanceof KafkaError) || error.code !== ErrorCode.NOT_CONTROLLER) throw error
  throw new OperatingError('retry', error.message, error)
}
