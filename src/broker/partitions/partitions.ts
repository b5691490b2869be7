// The registry of partitions that this broker leads. Topics can be looked up by name, by id, or by
// the raw request bytes of either. Logs open on first use, so idle partitions do not slow startup.
// The registry follows the metadata: it applies setting changes and removes deleted topics.
import type { Settings } from '../../config/settings.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../cluster/image.ts'
import { INTERNAL_TOPICS } from '../../cluster/topic-name.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { Reader } from '../../base/reader.ts'
import { MiB, leaderEpoch, type LeaderEpoch } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import { uuidBytes } from '../../log/journal/journal-format.ts'
import type { LogStore } from '../../log/store/log-store.ts'
import { PartitionReader } from '../../log/partition/partition-reader.ts'
import type { RecordTools } from '../../record/section.ts'
import { Leader } from '../../replication/leader.ts'
import type { Tier } from '../../tier/tier.ts'
import type { TopicRules } from '../../replication/leader.ts'

/** Lower bound of the limit on a produced batch's decompressed size. */
const DECOMPRESSED_MIN = 64 * MiB

/** Backoff after a partition fails to open. */
const RETRY_OPEN_MS = 5000

/** Maximum concurrent and queued partition opens. */
const OPEN_CONCURRENCY = 16
const OPENINGS_MAX = 1_000_000
/** Opening yields to the event loop after this long. */
const OPENING_MS = 10
/** Maximum concurrent topic removals. */
const REMOVAL_CONCURRENCY = 2
/** Maximum queued removals. Files of further topics are removed at the next startup. */
const REMOVALS_MAX = 1_000_000

const utf8 = new TextEncoder()
const decoder = new TextDecoder()

/** A topic with its open leaders, cached for the request paths. */
export interface TopicEntry {
  readonly id: string
  readonly name: string
  readonly nameBytes: Uint8Array
  readonly idBytes: Uint8Array
  readonly internal: boolean
  /** Indexed by partition. Undefined until the partition is open. */
  readonly leaders: (Leader | undefined)[]
  /** Set when the topic is deleted. Holders must look it up again. */
  dead: boolean
}

/** Dependencies of Partitions. */
export interface PartitionsDeps {
  readonly store: LogStore
  readonly tools: RecordTools
  readonly settings: Settings
  readonly nodeId: number
  /** Null if no object store is configured. */
  readonly tier: Tier | null
  /** The current metadata. */
  image(): ClusterImage
}

/** The partitions that this broker leads. */
export class Partitions {
  readonly #deps: PartitionsDeps
  readonly #topics = new Map<string, TopicEntry>()
  readonly #opening = new Map<string, Promise<Leader | undefined>>()
  /** Monotonic time of each partition's last failed open. */
  readonly #failed = new Map<string, number>()
  readonly #openings = new Semaphore({ unitsMax: OPEN_CONCURRENCY, waitersMax: OPENINGS_MAX })
  /** When opening last yielded to the event loop. */
  #pausedMs = 0
  readonly #removals = new Semaphore({ unitsMax: REMOVAL_CONCURRENCY, waitersMax: REMOVALS_MAX })

  constructor(deps: PartitionsDeps) {
    this.#deps = deps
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
    const topic = this.#deps.image().topicByName(name)
    return topic === undefined ? null : this.#entry(topic)
  }

  byId(id: string): TopicEntry | null {
    const topic = this.#deps.image().topicById(id)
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
        internal: INTERNAL_TOPICS.has(topic.name),
        leaders: [],
        dead: false,
      }
      this.#topics.set(topic.id, entry)
    }
    return entry
  }

  /** Returns the partition's metadata, or undefined if it does not exist. */
  describe(topicId: string, index: number): PartitionImage | undefined {
    return this.#deps.image().partition(topicId, index)
  }

  /** The leader if it is open. */
  get(topicId: string, index: number): Leader | undefined {
    return this.#topics.get(topicId)?.leaders[index]
  }

  /** Fails Produce requests that are past their deadline. */
  expire(nowMs: number): void {
    for (const { leaders } of this.#topics.values()) {
      for (let i = 0; i < leaders.length; i++) leaders[i]?.expire(nowMs)
    }
  }

  /** All leaders that are open. */
  *open(): Generator<Leader> {
    for (const topic of this.#topics.values()) {
      for (const leader of topic.leaders) if (leader !== undefined) yield leader
    }
  }

  /** Whether the partition is led here and could be opened, but is not open yet. */
  isClosed(topic: TopicEntry, index: number): boolean {
    if (topic.leaders[index] !== undefined) return false
    const partition = this.describe(topic.id, index)
    return partition?.leader === this.#deps.nodeId && !this.isBroken(topic.id, index)
  }

  /** Returns true if the partition failed to open within the last RETRY_OPEN_MS. */
  isBroken(topicId: string, index: number): boolean {
    const failedMs = this.#failed.get(`${topicId}/${index}`)
    if (failedMs === undefined) return false
    return this.#deps.store.clock.monotonicMs() - failedMs < RETRY_OPEN_MS
  }

  /**
   * Returns the leader, opening its log if needed. Returns undefined if the partition is unknown,
   * is led by another broker or fails to open.
   */
  async lead(topic: TopicEntry, index: number): Promise<Leader | undefined> {
    const open = topic.leaders[index]
    if (open !== undefined) return open
    const partition = this.describe(topic.id, index)
    if (partition === undefined || partition.leader !== this.#deps.nodeId) return undefined
    const key = `${topic.id}/${index}`
    let opening = this.#opening.get(key)
    if (opening === undefined) {
      if (this.isBroken(topic.id, index)) return undefined
      const open = async (): Promise<Leader | undefined> => {
        await this.#pause()
        return this.#openLeader(topic, partition)
      }
      opening = this.#openings.with(1, open).then(
        (leader) => {
          this.#opening.delete(key)
          this.#deps.store.reportRead({ topicId: topic.id, index }, -1)
          return leader
        },
        (error: unknown) => {
          this.#opening.delete(key)
          this.#failed.set(key, this.#deps.store.clock.monotonicMs())
          this.#deps.store.reportReadError(error, { topicId: topic.id, index }, -1)
          return undefined
        },
      )
      this.#opening.set(key, opening)
    }
    return opening
  }

  async #openLeader(topic: TopicEntry, partition: PartitionImage): Promise<Leader | undefined> {
    const { store, tools, nodeId } = this.#deps
    const values = this.#topicSettings(topic.id)
    if (values === null) return undefined
    const identity = { topicId: topic.id, index: partition.index }
    const log = await store.open(identity, logSettings(values, this.#deps.settings))
    if (topic.dead) {
      await store.remove(identity)
      return undefined
    }
    const epoch = leaderEpoch(partition.leaderEpoch)
    const leader = new Leader(
      {
        store,
        log,
        reader: new PartitionReader(log, store.diskReader, store.cursor),
        tools,
        replicaId: nodeId,
      },
      { id: topic.id, name: topic.name, index: partition.index },
      topicRules(values),
      epoch,
    )
    await this.#openTier(leader, epoch)
    topic.leaders[partition.index] = leader
    return leader
  }

  /** Yields periodically. New partitions open without I/O and would block the event loop. */
  async #pause(): Promise<void> {
    const { clock } = this.#deps.store
    if (clock.monotonicMs() - this.#pausedMs < OPENING_MS) return
    await new Promise<void>((resolve) => void clock.after(0, resolve))
    this.#pausedMs = clock.monotonicMs()
  }

  /** Attaches the archive to a leader whose topic is or was tiered. */
  async #openTier(leader: Leader, epoch: LeaderEpoch): Promise<void> {
    const { log } = leader
    const wanted = log.settings.archive !== null || log.logStart < log.localStart
    if (this.#deps.tier === null || !wanted || leader.tier !== null) return
    const owner = {
      topicId: leader.topicId,
      topicName: leader.topic,
      partition: leader.index,
      epoch,
    }
    leader.tier = await this.#deps.tier.open(owner, log)
  }

  #topicSettings(topicId: string): TopicSettings | null {
    const topic = this.#deps.image().topicById(topicId)
    return topic === undefined ? null : this.#deps.settings.topic(topic.configs)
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
    return logSettings(settings.topic(topic.configs), settings)
  }

  get store(): LogStore {
    return this.#deps.store
  }

  /** Removes topic directories left behind by an interrupted deletion. */
  async removeOrphanedTopics(): Promise<void> {
    const { store } = this.#deps
    for (const name of await store.disk.list('topics')) {
      const id = name.replace(/\/$/, '')
      if (this.#deps.image().topicById(id) === undefined) await store.disk.remove(`topics/${id}`)
    }
  }

  /** Returns true if the topic, as of `image`, may have data in the object store. */
  wasTiered(image: ClusterImage, topicId: string): boolean {
    const topic = image.topicById(topicId)
    if (topic === undefined) return false
    const isOpen = this.#topics
      .get(topicId)
      ?.leaders.some((leader) => (leader?.tier ?? null) !== null)
    return isOpen === true || this.#deps.settings.topic(topic.configs).isArchiving
  }

  /** Resigns a deleted topic's leaders and removes its files. */
  async topicRemoved(topicId: string): Promise<void> {
    const topic = this.#topics.get(topicId)
    this.#topics.delete(topicId)
    if (topic !== undefined) topic.dead = true
    const leaders = (topic?.leaders ?? []).filter((leader) => leader !== undefined)
    for (const leader of leaders) leader.resign(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    const { store } = this.#deps
    // Limit concurrency so that mass deletion does not starve producers of disk I/O.
    await this.#removals.with(1, async () => {
      for (const { index } of leaders) await store.remove({ topicId, index })
      await store.removeTopic(topicId)
    })
  }

  /** Applies a topic's current settings to its open partitions. */
  configChanged(topicId: string): void {
    const topic = this.#topics.get(topicId)
    const values = this.#topicSettings(topicId)
    if (topic === undefined || values === null) return
    for (const leader of topic.leaders) {
      if (leader === undefined) continue
      leader.configure(topicRules(values))
      leader.log.configure(logSettings(values, this.#deps.settings))
      this.#deps.store.background('open archive', this.#openTier(leader, leader.leaderEpoch))
    }
  }

  /** Reapplies all topic settings after the broker's defaults change. */
  defaultsChanged(): void {
    for (const id of this.#topics.keys()) this.configChanged(id)
  }
}

function logSettings(values: TopicSettings, settings: Settings): LogSettings {
  const { isCompacting, maxCompactionLagMs } = values
  return {
    ackAfter: values.ackAfter,
    segmentBytes: values.segmentBytes,
    // The active segment is never compacted, so it must roll within the maximum compaction lag.
    segmentMs: isCompacting ? Math.min(values.segmentMs, maxCompactionLagMs) : values.segmentMs,
    retentionBytes: values.retentionBytes,
    retentionMs: values.retentionMs,
    deletes: values.isDeleting,
    compaction: isCompacting
      ? {
          deleteRetentionMs: values.deleteRetentionMs,
          lagMinMs: values.minCompactionLagMs,
          lagMaxMs: maxCompactionLagMs,
          dirtyRatioMin: values.minCleanableDirtyRatio,
        }
      : null,
    archive: values.isArchiving
      ? {
          localRetentionMs: values.localRetentionMs,
          localRetentionBytes: values.localRetentionBytes,
          lagMaxMs: values.uploadLagMaxMs,
        }
      : null,
    stores: values.stores,
    ackStores: values.ackStores,
    flushMs: values.flushMs,
    flushBytes: values.flushBytes,
    producerExpirationMs: settings.broker.producerIdExpirationMs,
  }
}

function topicRules(values: TopicSettings): TopicRules {
  const { compressionType } = values
  return {
    maxBytes: values.messageBytesMax,
    decompressedMax: Math.max(DECOMPRESSED_MIN, values.messageBytesMax * 4),
    compacted: values.isCompacting,
    timestampType: values.timestampType === 'LogAppendTime' ? 'append' : 'create',
    beforeMaxMs: values.timestampBeforeMaxMs,
    afterMaxMs: values.timestampAfterMaxMs,
    nowMs: 0,
    produceVersion: 0,
    compression: compressionType === 'uncompressed' ? 'none' : compressionType,
  }
}
