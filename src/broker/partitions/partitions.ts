// The registry of this broker's partitions. Topics can be looked up by name, by id, or by the raw
// request bytes of either. The registry follows the metadata: it opens, updates and removes
// replicas. A partition with a single replica opens on first use, so idle ones do not slow startup.
import { ErrorCode } from '../../base/error-codes.ts'
import { isDamage } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { offset } from '../../base/units.ts'
import { uuidBytes } from '../../base/bytes.ts'
import { sameBucketless } from '../../cluster/decide/bucketless.ts'
import { forkEpochOf, storesAhead } from '../../cluster/decide/history.ts'
import { type Storage, storageOf } from '../../cluster/decide/storage-mode.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import { rewindsOf, rewoundTopics } from '../../cluster/rewinds.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import type { Settings } from '../../config/settings.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import { sleep } from '../../flow/backoff.ts'
import { lazy } from '../../flow/lazy.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import type { LogSettings, PartitionIdentity } from '../../log/store/log-host.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import { voidFrom } from '../../log/truncation/rewind.ts'
import type { Cancel } from '../../ports/clock.ts'
import { successorOf } from '../../replication/changes.ts'
import { hasOneReplica } from '../../replication/core/state.ts'
import type { Placement } from '../../replication/host.ts'
import type { Partition, TopicRules } from '../../replication/partition.ts'
import { Replica } from '../../replication/replica.ts'
import { statusOf, type ReplicaStatus } from '../../replication/status.ts'
import { Admission } from '../append/admission.ts'
import type { Policies } from '../policies/policies.ts'
import { Backlog, SLICE_REPLICAS } from './backlog.ts'
import { openLog } from './open-log.ts'
import { isLedBy, isSoleReplica, placementOf } from './placement.ts'
import { Replication, type ReplicationDeps } from './replication.ts'
import { archivesCompacted, rulesIn, logSettings, topicSettingsOf } from './topic-rules.ts'

/** Interval between the deadline checks of requests and replicas. */
const TICK_MS = 100

/** Maximum concurrent and queued partition opens. */
const OPEN_CONCURRENCY = 16
const OPENINGS_MAX = 1_000_000
/** Opening yields to the event loop after this long. */
const OPENING_MS = 4
/** With more open replicas, the backlog passes on the placements after a change of settings. */
const CONFIGURED_MAX = 500
/** Maximum concurrent topic removals. */
const REMOVAL_CONCURRENCY = 2
/** Maximum queued removals. Files of further topics are removed at the next startup. */
const REMOVALS_MAX = 1_000_000

/** The settings with which a topic stops uploading. */
const STOP_SETTINGS = ['remote.storage.enable', 'remote.log.copy.disable']

const rewinding = lazy(() => import('./rewind-log.ts'))
const utf8 = new TextEncoder()
const decoder = new TextDecoder()

/** A topic with its open replicas, cached for the request paths. */
export interface TopicEntry {
  readonly id: string
  readonly name: string
  readonly nameBytes: Uint8Array
  readonly idBytes: Uint8Array
  readonly internal: boolean
  /** Indexed by partition. Undefined until the partition is open. */
  readonly replicas: (Replica | undefined)[]
  /** Indexed by partition. Undefined unless the partition is open and led here. */
  readonly leaders: (Partition | undefined)[]
  storage: Storage
  /** Set when the topic is deleted. Holders must look it up again. */
  dead: boolean
}

/** The partitions that this broker holds. */
export class Partitions {
  /** Clients' batches reach the partitions through it. */
  readonly admission: Admission
  readonly policies: Policies
  readonly #deps: ReplicationDeps
  readonly #replication: Replication
  readonly #backlog: Backlog
  #isRunning = false
  #cancelTick: Cancel | null = null
  readonly #topics = new Map<string, TopicEntry>()
  readonly #opening = new Map<string, Promise<void>>()
  /** Monotonic time of each partition's last failed open. */
  readonly #failed = new Map<string, PartitionIdentity & { readonly atMs: number }>()
  /** The partitions whose last open found damage. An unused one is not opened again. */
  readonly #corrupt = new Map<string, PartitionIdentity>()
  readonly #openings = new Semaphore({ unitsMax: OPEN_CONCURRENCY, waitersMax: OPENINGS_MAX })
  /** When opening last yielded to the event loop. */
  #pausedMs = 0
  #pausing: Promise<void> | null = null
  readonly #removals = new Semaphore({ unitsMax: REMOVAL_CONCURRENCY, waitersMax: REMOVALS_MAX })

  constructor(deps: ReplicationDeps) {
    this.#deps = deps
    this.policies = deps.policies
    this.admission = new Admission(deps.store.clock, deps.tools, deps.policies, deps.telemetry)
    this.#replication = new Replication(
      deps,
      ({ topicId, index }) => this.#topics.get(topicId)?.replicas[index],
    )
    this.#backlog = new Backlog(deps.store.clock, ({ identity }) => this.#refresh(identity))
  }

  /** The current metadata. */
  image(): ClusterImage {
    return this.#deps.member.image()
  }

  /**
   * Starts replicating. The image must contain this process's registration, so that it has every
   * epoch that an earlier process promised.
   */
  start(): void {
    this.#isRunning = true
    this.#replication.channels.start(this.#deps.member.peers)
    this.#replication.repairer.start(this.#deps.member.peers)
    this.#connectBrokers()
    if (!this.image().isAlone || this.#deps.incomplete.size > 0) {
      for (const { id: topicId, partitions } of this.image().allTopics()) {
        for (const index of partitions.keys()) this.#refresh({ topicId, index })
      }
    }
    // The start may have kept the weaker level of a topic that now has `fsync`.
    for (const { id } of this.image().allTopics()) {
      const isWeak = this.#deps.incomplete.levelOf(id) !== 'fsync'
      if (isWeak && this.#topicSettings(id)?.ackAfter === 'fsync') this.#configure(id, false)
    }
    this.#tick()
  }

  /** Hands leadership to other brokers before a clean shutdown. */
  async leave(isClean: boolean): Promise<void> {
    if (isClean) await this.#replication.handOver()
  }

  /** Stops all replicas. The log store closes their logs. */
  close(): Promise<void> {
    this.#isRunning = false
    this.#cancelTick?.()
    this.#backlog.close()
    return this.#replication.close()
  }

  #tick(): void {
    const { clock } = this.store
    this.#cancelTick = clock.after(TICK_MS, () => this.#tick())
    this.#replication.tick(clock.monotonicMs())
    for (const [key, { topicId, index }] of this.#failed) {
      if (this.isBroken(topicId, index)) continue
      this.#failed.delete(key)
      this.#refresh({ topicId, index })
    }
    for (const [key, { topicId, index }] of this.#corrupt)
      if (this.describe(topicId, index) === undefined) this.#corrupt.delete(key)
  }

  /** The topic named by `bytes[at, end)`, or null. */
  byNameBytes(bytes: Uint8Array, at: number, end: number): TopicEntry | null {
    return this.byName(decoder.decode(bytes.subarray(at, end)))
  }

  /** The topic whose id is `bytes[at, at + 16)`, or null. */
  byIdBytes(bytes: Uint8Array, at: number): TopicEntry | null {
    return this.byId(new Reader(bytes, at).uuid())
  }

  byName(name: string): TopicEntry | null {
    const topic = this.image().topicByName(name)
    return topic === undefined ? null : this.#entry(topic)
  }

  byId(id: string): TopicEntry | null {
    const topic = this.image().topicById(id)
    return topic === undefined ? null : this.#entry(topic)
  }

  #entry(topic: TopicImage): TopicEntry {
    let entry = this.#topics.get(topic.id)
    if (entry === undefined) {
      entry = {
        id: topic.id,
        name: topic.name,
        nameBytes: utf8.encode(topic.name),
        idBytes: uuidBytes(topic.id),
        internal: isHiddenTopic(topic.name),
        replicas: [],
        leaders: [],
        storage: storageOf(this.image(), topic),
        dead: false,
      }
      this.#topics.set(topic.id, entry)
    }
    return entry
  }

  /** Returns the partition's metadata, or undefined if it does not exist. */
  describe(topicId: string, index: number): PartitionImage | undefined {
    return this.image().partition(topicId, index)
  }

  /** The leader if it is open. */
  get(topicId: string, index: number): Partition | undefined {
    return this.#topics.get(topicId)?.leaders[index]
  }

  /** All leaders whose logs are open. */
  *open(): Generator<Partition> {
    for (const { leader } of this.replicas()) if (leader !== undefined) yield leader
  }

  /** The leaders that have an archive. The other partitions are not visited. */
  *archived(): Generator<Partition> {
    const { archived } = this.#replication
    for (const log of archived) {
      const leader = this.get(log.identity.topicId, log.identity.index)
      if (leader?.log !== log) archived.delete(log)
      else if (leader.tier !== null) yield leader
    }
  }

  /** All replicas whose logs are open. */
  replicas(): Iterable<Replica> {
    return this.#replication.replicas
  }

  /** Describes the open replicas. */
  status(): ReplicaStatus[] {
    this.#backlog.flush()
    return Array.from(this.replicas(), statusOf)
  }

  /** Whether the partition is led here and could be opened, but is not open yet. */
  isClosed(topic: TopicEntry, index: number): boolean {
    const replica = topic.replicas[index]
    const mayOpen = replica === undefined || (!replica.leader && this.#backlog.has(replica))
    if (!mayOpen || !this.#isRunning) return false
    const partition = this.describe(topic.id, index)
    if (partition === undefined || !isLedBy(partition, this.#deps.member.identity)) return false
    return !this.isBroken(topic.id, index)
  }

  /** Returns true if the partition failed to open within the last RETRY_MS.open. */
  isBroken(topicId: string, index: number): boolean {
    const failedMs = this.#failed.get(`${topicId}/${index}`)?.atMs
    if (failedMs === undefined) return false
    return this.#deps.store.clock.monotonicMs() - failedMs < RETRY_MS.open
  }

  /** Like `isBroken`, but damage counts until the partition has opened. */
  hasFailed(topicId: string, index: number): boolean {
    return this.isBroken(topicId, index) || this.#corrupt.has(`${topicId}/${index}`)
  }

  /** Whether the partition has just failed to open for a reason other than damage. */
  #mayOpenLater(topicId: string, index: number): boolean {
    return this.isBroken(topicId, index) && !this.#corrupt.has(`${topicId}/${index}`)
  }

  /**
   * Returns the leader after a bounded wait for its epoch to open. Returns undefined if the
   * partition is unknown, is led by another broker or fails to open.
   */
  async lead(topic: TopicEntry, index: number): Promise<Partition | undefined> {
    this.#backlog.expedite(topic.replicas[index])
    if (this.isClosed(topic, index)) await this.#open(topic, index)
    await topic.leaders[index]?.pending
    await topic.replicas[index]?.view.tierOpening
    return topic.leaders[index]
  }

  /** The error code for a partition that has no leader on this broker. */
  whyNotLed(topicId: string, index: number): number {
    if (this.describe(topicId, index) === undefined) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if (this.isBroken(topicId, index)) return ErrorCode.KAFKA_STORAGE_ERROR
    return ErrorCode.NOT_LEADER_OR_FOLLOWER
  }

  /** Returns the local replica, opening its log if needed. */
  async replica(topic: TopicEntry, index: number): Promise<Replica | undefined> {
    this.#backlog.expedite(topic.replicas[index])
    const isWanted = this.#placement({ topicId: topic.id, index }) !== null
    if (isWanted && topic.replicas[index] === undefined) await this.#open(topic, index)
    return topic.replicas[index]
  }

  /** Opens a replica once the work of its predecessor, `after`, has ended. */
  #open(topic: TopicEntry, index: number, after?: Promise<unknown>): Promise<void> {
    const { store } = this
    const identity = { topicId: topic.id, index }
    const key = `${topic.id}/${index}`
    let opening = this.#opening.get(key)
    if (opening !== undefined && after === undefined) return opening
    if (this.isBroken(topic.id, index)) return Promise.resolve()
    opening = this.#openRewound(topic, identity, after && Promise.all([opening, after]))
      .then(
        () => {
          this.#corrupt.delete(key)
          store.reportRead(identity, -1)
        },
        (error: unknown) => {
          if (isDamage(error)) this.#corrupt.set(key, identity)
          this.#failed.set(key, { ...identity, atMs: store.clock.monotonicMs() })
          if (this.#isRunning) store.reportReadError(error, identity, -1)
        },
      )
      .then(() => {
        if (this.#opening.get(key) !== opening) return
        this.#opening.delete(key)
        if (topic.replicas[index] === undefined) this.#refresh(identity)
      })
    this.#opening.set(key, opening)
    return opening
  }

  /** A rewind may wait for a store, so it takes no place among the concurrent opens. */
  async #openRewound(
    topic: TopicEntry,
    identity: PartitionIdentity,
    after?: Promise<unknown>,
  ): Promise<void> {
    if (after !== undefined) await after
    for (;;) {
      const rewind = await this.#openings.with(1, () => this.#openReplica(topic, identity))
      if (rewind === null) return
      await rewind()
    }
  }

  /** Opens the replica, unless its log has void records. It then returns their removal. */
  async #openReplica(
    topic: TopicEntry,
    identity: PartitionIdentity,
  ): Promise<(() => Promise<void>) | null> {
    const { store, settings } = this.#deps
    await this.#pause()
    store.clock.begin?.('open partitions')
    const before = this.#topicSettings(topic.id)
    const partition = this.describe(topic.id, identity.index)
    if (before === null || !partition || this.#placement(identity) === null) return null
    const isSole = isSoleReplica(partition, this.#replication.selfId)
    const log = await openLog(this.#deps, {
      identity,
      settings: logSettings(before, settings),
      isSole,
    })
    // The metadata may have changed meanwhile.
    if (!this.#isRunning || store.get(identity) !== log) return null
    const values = this.#topicSettings(topic.id)
    const placement = this.#placement(identity)
    // The removal of a deleted topic closes its logs.
    if (values === null) return null
    if (placement === null) return store.remove(identity).then(() => null)
    const rewinds = rewindsOf(this.image(), topic.id, identity.index)
    const end = voidFrom(rewinds, log.state.lineage.latestEpoch ?? -1)
    if (end < log.nextOffset)
      return async () =>
        (await rewinding()).rewindLog(this.#deps, log, { end: offset(end), isSole })
    log.configure(this.#logSettings(topic.id, values))
    const replica = new Replica(this.#replication, {
      topicName: topic.name,
      log,
      rules: this.#rules(topic.id, values),
      placement,
      onLeader: (leader) => (topic.leaders[identity.index] = leader),
      onNewerEpoch: () => this.#backlog.expedite(topic.replicas[identity.index]),
    })
    topic.replicas[identity.index] = replica
    this.#replication.replicas.add(replica)
    await replica.view.tierOpening
    return null
  }

  /** The partition's placement, or null if this broker should have no open replica of it. */
  #placement({ topicId, index }: PartitionIdentity): Placement | null {
    const { identity } = this.#deps.member
    const partition = this.describe(topicId, index)
    if (!this.#isRunning || partition === undefined || !this.#holds(partition)) return null
    const values = this.#topicSettings(topicId)
    const { readOnly } = this.policies.writeRulesOf(this.image(), topicId)
    const placement = values && {
      ...placementOf(this.image(), partition, values, identity),
      forkEpoch: forkEpochOf(this.image(), topicId, index),
      isCopy: readOnly?.isCopy === true,
    }
    // No other broker has the records that a sole replica has lost, so waiting would not help.
    const isShort = this.#deps.incomplete.markOf({ topicId, index }) === 'short'
    const continues =
      isShort && placement?.acceptsLoss === 'never' && isSoleReplica(partition, identity.id)
    return continues ? { ...placement, acceptsLoss: 'all-responded' } : placement
  }

  #holds(partition: PartitionImage | undefined): boolean {
    return partition !== undefined && holdersOf(partition).includes(this.#replication.selfId)
  }

  /** Yields periodically. New partitions open without I/O and would block the event loop. */
  async #pause(): Promise<void> {
    const { clock } = this.#deps.store
    if (clock.monotonicMs() - this.#pausedMs < OPENING_MS) return
    // With a timer each, the concurrent opens would wake in one turn, and each take a whole slice.
    await (this.#pausing ??= sleep(clock, 0).then(() => {
      this.#pausedMs = clock.monotonicMs()
      this.#pausing = null
    }))
  }

  #topicSettings(topicId: string): TopicSettings | null {
    const topic = this.image().topicById(topicId)
    return topic === undefined ? null : topicSettingsOf(this.image(), this.#deps.settings, topic)
  }

  #logSettings(topicId: string, values: TopicSettings): LogSettings {
    const own = logSettings(values, this.#deps.settings)
    const topic = this.image().topicById(topicId)
    return topic && this.policies.preserves(this.image(), topic)
      ? { ...own, isPreserved: true }
      : own
  }

  #rules(topicId: string, values: TopicSettings): TopicRules {
    return rulesIn(this.image(), values, this.policies.writeRulesOf(this.image(), topicId))
  }

  /** Returns a partition's log settings for recovery, or null if it is not in the metadata. */
  static logSettingsOf(
    image: ClusterImage,
    settings: Settings,
    topicId: string,
    index: number,
  ): LogSettings | null {
    const topic = image.topicById(topicId)
    if (topic === undefined || topic.partitions.get(index) === undefined) return null
    return logSettings(topicSettingsOf(image, settings, topic), settings)
  }

  /** The recent processes whose replicas are on this disk. */
  get incarnations(): readonly string[] {
    return this.#deps.incomplete.incarnations
  }

  get store(): LogStore {
    return this.#deps.store
  }

  /** Exclusive end of the tombstones that compaction may purge from a replica. */
  async purgeLimit(replica: Replica): Promise<number> {
    const limit = await this.#replication.purgeLimit(replica)
    return Math.min(limit, this.policies.heldFrom('purgeLimit', replica))
  }

  /** Returns true if the topic, as of `image`, may have data in the object store. */
  wasTiered(image: ClusterImage, topicId: string): boolean {
    const topic = image.topicById(topicId)
    if (topic === undefined) return false
    const hasArchive = (replica: Replica | undefined): boolean =>
      replica !== undefined &&
      (replica.view.tier !== null || replica.log.logStart < replica.log.localStart)
    const isOpen = this.#topics.get(topicId)?.replicas.some(hasArchive)
    // A topic that has stopped uploading opens no archive while its disk has all records.
    const mayHaveStopped = STOP_SETTINGS.some((name) => topic.configs.has(name))
    return isOpen === true || mayHaveStopped || this.#deps.settings.topic(topic.configs).isArchiving
  }

  /** Applies a change of the metadata. The broker's dynamic settings must already reflect it. */
  apply(delta: ImageDelta): void {
    for (const topic of delta.removedTopics)
      this.#deps.supervisor.watch('remove topic', this.#removeTopic(topic))
    for (const id of rewoundTopics(delta.scopedConfigs)) this.#rewind(id, delta)
    const isGateMoved =
      archivesCompacted(delta.before) !== archivesCompacted(delta.image) ||
      storesAhead(delta.before).join() !== storesAhead(delta.image).join()
    for (const id of delta.brokerConfigs || isGateMoved ? this.#topics.keys() : delta.topicConfigs)
      this.#configure(id, !isGateMoved && this.#replication.replicas.size > CONFIGURED_MAX)
    for (const id of this.policies.changedBy(delta)) this.#configure(id, false)
    this.#applyPartitions(delta)
    if (delta.brokers.length === 0 && sameBucketless(delta.before, delta.image)) return
    this.#connectBrokers()
    const { replicas } = this.#replication
    for (const replica of replicas) {
      if (replicas.size > SLICE_REPLICAS) this.#backlog.add(replica)
      else this.#refresh(replica.identity)
    }
  }

  /** Reopens the replicas that have a new rewind, before they learn of its epoch. */
  #rewind(topicId: string, { image, before }: ImageDelta): void {
    const topic = this.byId(topicId)
    if (topic === null) return
    for (const index of image.topicById(topicId)?.partitions.keys() ?? []) {
      if (rewindsOf(image, topicId, index).length === rewindsOf(before, topicId, index).length)
        continue
      const replica = topic.replicas[index]
      this.#detach({ topicId, index }, ErrorCode.NOT_LEADER_OR_FOLLOWER)
      void this.#open(topic, index, replica && Promise.resolve(replica.rewriting))
    }
  }

  #applyPartitions({ partitions, image, before }: ImageDelta): void {
    const followers: Replica[] = []
    for (const identity of partitions) {
      const { topicId, index } = identity
      const partition = image.partition(topicId, index)
      if (!this.#holds(partition)) {
        if (!this.#holds(before.partition(topicId, index))) continue
        this.#closeReplica(identity, ErrorCode.NOT_LEADER_OR_FOLLOWER)
        this.#deps.supervisor.watch('remove partition', this.store.remove(identity))
        continue
      }
      const topic = this.#topics.get(topicId)
      const replica = topic?.replicas[index]
      const mayWait = partitions.length > SLICE_REPLICAS && topic?.internal === false
      if (!mayWait || replica === undefined || replica.needsMetadata) this.#refresh(identity)
      else if (partition?.leader !== this.#replication.selfId) followers.push(replica)
      else if (replica.isInUse) this.#refresh(identity)
      else this.#backlog.add(replica)
    }
    // A leader's seal expedites its followers. If both spoke first, they would shake hands twice.
    for (const replica of followers) this.#backlog.add(replica)
  }

  #connectBrokers(): void {
    this.#replication.channels.setBrokers(
      this.image()
        .brokers()
        .map(({ id }) => id),
    )
  }

  /** Passes the current placement to the replica, and opens it if other brokers depend on it. */
  #refresh(identity: PartitionIdentity): void {
    const { topicId, index } = identity
    const placement = this.#placement(identity)
    const topic = placement === null ? null : this.byId(topicId)
    if (placement === null || topic === null) return
    const replica = topic.replicas[index]
    if (replica !== undefined) {
      this.#backlog.delete(replica)
      return replica.assign(placement)
    }
    if (this.isBroken(topicId, index)) return this.#abdicate(identity, placement)
    const opensOnUse = hasOneReplica(placement) && placement.isSettled
    if (!opensOnUse || this.#deps.incomplete.has(identity)) void this.#open(topic, index)
  }

  /** Lets another member lead a partition whose local log cannot be opened. */
  #abdicate(identity: PartitionIdentity, { leader, copyset, live, epoch }: Placement): void {
    const { selfId, requests } = this.#replication
    const candidates = copyset.filter((id) => live.includes(id))
    const next = successorOf(selfId, candidates)
    if (leader !== selfId || next === selfId) return
    // The delay limits the rate of epochs if every replica is damaged.
    this.store.clock.after(TICK_MS, () =>
      requests.change(identity, epoch, { copyset, leader: next }),
    )
  }

  #closeReplica(identity: PartitionIdentity, code: number): void {
    this.#deps.incomplete.delete(identity)
    this.#detach(identity, code)
  }

  #detach(identity: PartitionIdentity, code: number): void {
    const replicas = this.#topics.get(identity.topicId)?.replicas ?? []
    const replica = replicas[identity.index]
    if (replica === undefined) return
    replicas[identity.index] = undefined
    this.#backlog.delete(replica)
    this.#replication.replicas.delete(replica)
    this.#replication.archived.delete(replica.log)
    replica.close(code)
  }

  /** Closes a deleted topic's replicas and removes its files. */
  async #removeTopic({ id: topicId, partitions }: TopicImage): Promise<void> {
    const { store } = this
    const topic = this.#topics.get(topicId)
    const identities = Array.from(partitions.keys(), (index) => ({ topicId, index }))
    if (topic !== undefined) topic.dead = true
    for (const identity of identities)
      this.#closeReplica(identity, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    this.#topics.delete(topicId)
    this.#deps.incomplete.setLevel(topicId, 'fsync')
    // Limit concurrency so that mass deletion does not starve producers of disk I/O.
    await this.#removals.with(1, () => store.removeTopic(topicId))
  }

  /** Applies a topic's current settings to its open replicas. */
  #configure(topicId: string, usesBacklog: boolean): void {
    const values = this.#topicSettings(topicId)
    const [topic, entry] = [this.image().topicById(topicId), this.#topics.get(topicId)]
    if (values === null) return
    if (topic && entry) entry.storage = storageOf(this.image(), topic)
    let forLogs: LogSettings | undefined
    let rules: TopicRules | undefined
    for (const replica of entry?.replicas ?? []) {
      if (replica === undefined) continue
      rules ??= this.#rules(topicId, values)
      // The placement must agree with the log on durability, and with the rules on being a copy.
      const mayWait =
        usesBacklog &&
        replica.log.settings.ackAfter === values.ackAfter &&
        replica.placement.isCopy === (rules.readOnly?.isCopy === true)
      replica.log.configure((forLogs ??= this.#logSettings(topicId, values)))
      replica.configure(rules)
      if (mayWait) this.#backlog.add(replica)
      else this.#refresh(replica.identity)
    }
    const level = this.#deps.incomplete.levelOf(topicId)
    if (level === 'fsync' || level === values.ackAfter) return
    this.store.background('raise ack.after', this.#raiseLevel(topicId, values))
  }

  /** Syncs what a topic acknowledged at a weaker level, so that a crash can no longer lose it. */
  async #raiseLevel(topicId: string, { ackAfter }: TopicSettings): Promise<void> {
    const isWanted = (): boolean =>
      this.#isRunning && this.#topicSettings(topicId)?.ackAfter === ackAfter
    const topic = this.byId(topicId)
    if (topic === null) return
    for (const index of this.image().topicById(topicId)?.partitions.keys() ?? []) {
      // A log that has not been opened since a crash still has its holes.
      let replica = topic.replicas[index] ?? (await this.replica(topic, index))
      while (replica === undefined && this.#mayOpenLater(topicId, index)) {
        await sleep(this.store.clock, TICK_MS)
        if (!isWanted()) return
        replica = await this.replica(topic, index)
      }
      if (replica === undefined) continue
      const { log } = replica
      // A log leaves `memory` mode after a sync of its own.
      while (isWanted() && !log.closed && log.settings.ackAfter !== ackAfter) {
        await sleep(this.store.clock, TICK_MS)
      }
      if (!isWanted()) return
      await log.persist().catch((error: unknown) => {
        if (!log.closed) throw error
      })
    }
    if (isWanted()) this.#deps.incomplete.setLevel(topicId, ackAfter)
  }
}
