// The operations of the Upstream port that one broker can serve by itself. It calls Admin and its
// own partition leaders directly, without the Kafka protocol. A partition led by another broker
// fails with NOT_LEADER_OR_FOLLOWER; cluster-upstream.ts routes around that.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, isClosed } from '../../base/errors.ts'
import { errorOutcome, type Outcome } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { AUDIT_READ_ONLY, isHiddenTopic, validateTopicName } from '../../cluster/topic-name.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'
import type {
  Appended,
  Batches,
  Bounds,
  Call,
  NewTopicInfo,
  Place,
  Placement,
  ReadRequest,
  TopicInfo,
  Upstream,
} from '../../ports/upstream.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import type { TopicAdmin } from '../admin/topics.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import { Appends } from './appends.ts'
import type { AppendOptions, AppendsDeps } from './appends.ts'
import { Groups } from './groups.ts'
import type { GroupsDeps } from './groups.ts'
import { checkCurrent, leaderOf, topicNamed, unknownTopic } from './partition-lookup.ts'
import { Reads, boundsOf, withArchiveDeadline } from './reads.ts'
import type { ReadsDeps } from './reads.ts'
import { Waits } from './waits.ts'

/** Dependencies of BrokerUpstream. */
export interface BrokerUpstreamDeps
  extends
    Pick<GroupsDeps, 'groups'>,
    Pick<ReadsDeps, 'clock' | 'member' | 'memory' | 'partitions'> {
  readonly admin: TopicAdmin
  readonly creator: Pick<TopicCreator, 'createOne'>
  readonly produced: AppendsDeps['metrics']
  readonly fetched: ReadsDeps['metrics']
  readonly mayBeBehind: AppendsDeps['mayBeBehind']
  image(): ClusterImage
  settings(): BrokerSettings
  /** Returns the non-default settings that topics inherit from the broker. */
  inherited(): TopicInfo['settings']
}

/** The upstream over this broker's own partitions. */
export class BrokerUpstream implements Omit<Upstream, 'groupOffsets' | 'commitOffsets'> {
  readonly groups: Groups
  readonly #deps: BrokerUpstreamDeps
  readonly #waits: Waits
  readonly #appends: Appends
  readonly #reads: Reads

  constructor(deps: BrokerUpstreamDeps) {
    const { partitions, clock } = deps
    const waits = new Waits(clock)
    this.#deps = deps
    this.#waits = waits
    const { produced: metrics, mayBeBehind } = deps
    this.#appends = new Appends({ partitions, clock, waits, metrics, mayBeBehind })
    this.#reads = new Reads({ ...deps, waits, metrics: deps.fetched })
    this.groups = new Groups({ ...deps, waits })
  }

  async topics({ signal }: Call = {}): Promise<readonly TopicInfo[]> {
    this.#waits.check(signal)
    const image = this.#deps.image()
    const names = image.topicNames().filter((name) => !isHiddenTopic(name))
    const inherited = this.#deps.inherited()
    return names.flatMap((name) => infoOf(image, name, inherited) ?? [])
  }

  async topic(name: string, { signal }: Call = {}): Promise<TopicInfo | null> {
    this.#waits.check(signal)
    return isHiddenTopic(name) ? null : this.#info(name)
  }

  #info(name: string): TopicInfo | null {
    const image = this.#deps.image()
    const info = infoOf(image, name, this.#deps.inherited())
    return info === null || image.isAlone ? info : { ...info, placement: placementOf(image, info) }
  }

  async createTopic(topic: NewTopicInfo, { signal }: Call = {}): Promise<TopicInfo> {
    this.#waits.check(signal)
    const { name, partitions = -1, replicas = -1, settings } = topic
    rejectInternal(name)
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
    const spec = { name, partitions, replicas, assignments: [], configs }
    const [created] = await this.#deps.admin.create([spec])
    throwIfFailed(created)
    const info = this.#info(name)
    if (info === null) throw unknownTopic()
    return info
  }

  async autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null> {
    rejectInternal(name)
    const existing = await this.topic(name, call)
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
    return this.topic(name, call)
  }

  async deleteTopic(name: string, { signal }: Call = {}): Promise<void> {
    this.#waits.check(signal)
    rejectInternal(name)
    const text = 'Topics cannot be deleted here: see the setting delete.topic.enable'
    const disabled = errorOutcome(ErrorCode.TOPIC_DELETION_DISABLED, text)
    const [deleted] = await this.#deps.admin.delete([{ name, topicId: null }], disabled)
    throwIfFailed(deleted)
  }

  async append(to: Place, batch: Uint8Array, options: AppendOptions = {}): Promise<Appended> {
    this.#waits.check(options.signal)
    if (options.isChecked !== true) rejectInternal(to.topic)
    const topic = topicNamed(this.#deps.partitions, to.topic)
    return this.#appends.append(topic, to.partition, batch, options)
  }

  async read(from: Place, request: ReadRequest, call: Call = {}): Promise<Batches> {
    const topic = topicNamed(this.#deps.partitions, from.topic)
    return this.#reads.read(topic, from.partition, request, call)
  }

  async bounds(of: Place, { signal }: Call = {}): Promise<Bounds> {
    this.#waits.check(signal)
    const { partitions } = this.#deps
    const leader = await leaderOf(partitions, topicNamed(partitions, of.topic), of.partition)
    await leader.readable()
    await checkCurrent(leader)
    const { logStart, localStart } = leader.log
    return { ...boundsOf(leader), ...(localStart > logStart && { localStart }) }
  }

  async offsetAt(of: Place, timestampMs: number, call: Call = {}): Promise<number> {
    this.#waits.check(call.signal)
    const { partitions, clock } = this.#deps
    const leader = await leaderOf(partitions, topicNamed(partitions, of.topic), of.partition)
    await leader.readable()
    await checkCurrent(leader)
    try {
      const found = await withArchiveDeadline(clock, leader, call, () =>
        leader.findTimestamp(timestampMs, 0),
      )
      return found?.offset ?? leader.offsets.highWatermark
    } catch (error) {
      if (!(error instanceof OperatingError) || isClosed(error)) throw error
      const text = `The archive of this partition cannot be searched now: ${error.message}`
      throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, text)
    }
  }

  /** Rejects new calls, wakes all waiters and drains appends in flight. Idempotent. */
  async close(): Promise<void> {
    this.#waits.close()
    await this.#appends.close()
  }
}

function infoOf(
  image: ClusterImage,
  name: string,
  inherited: TopicInfo['settings'],
): TopicInfo | null {
  const topic = image.topicByName(name)
  if (topic === undefined) return null
  const settings = { ...inherited, ...Object.fromEntries(topic.configs) }
  const info = { id: topic.id, name, partitions: topic.partitions.size, settings }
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

function throwIfFailed(outcome: Outcome | undefined): void {
  if (outcome === undefined || outcome.code === 0) return
  rethrow(new KafkaError(outcome.code, outcome.message ?? 'The controller rejected the request'))
}

/** Throws the error of a metadata change. NOT_CONTROLLER becomes `retry`, as nothing changed. */
function rethrow(error: unknown): never {
  if (!(error instanceof KafkaError) || error.code !== ErrorCode.NOT_CONTROLLER) throw error
  throw new OperatingError('retry', error.message, error)
}
