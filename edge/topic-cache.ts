// A short-lived cache of topic metadata. Every produce request needs the partition count and the
// batch size limit, and fetching them each time would double its round trips. An entry may
// describe an earlier topic of its name. A write therefore names the id that it was built for. One
// that goes to the intake without showing that id to a broker calls `confirm` first.
import { ErrorCode } from '../src/base/error-codes.ts'
import { KafkaError } from '../src/base/errors.ts'
import { isHiddenTopic, validateTopicName } from '../src/cluster/topic-name.ts'
import type { Clock } from '../src/ports/clock.ts'
import type { Call, TopicInfo, Upstream } from '../src/ports/upstream.ts'
import { validates } from '../src/services/schemas/ports/payloads.ts'
import { ProblemError, badRequest } from './problems.ts'
import { parseUnsigned } from './query.ts'

/** Time to live of a cache entry. */
const TTL_MS = 5_000
/** Minimum interval between refreshes caused by requests for an unknown partition. */
const REFRESH_INTERVAL_MS = 500
/** Maximum number of cached topics. A full cache is cleared. */
const TOPICS_MAX = 10_000
/** Kafka's default for `max.message.bytes`. */
const BATCH_BYTES_MAX = 1_048_588
/** Keyless records move to the next partition after this many bytes (KIP-794). */
const STICKY_BYTES = 65_536

/** The cached metadata of a topic and the state of its sticky partitioner. */
export class CachedTopic {
  readonly info: TopicInfo
  /** Monotonic time at which the entry expires. */
  readonly freshUntilMs: number
  /** The topic's `max.message.bytes`. */
  readonly batchBytesMax: number
  /** Monotonic time from which an unknown partition may trigger a refresh. */
  refreshAfterMs: number
  #sticky: number
  #stickyBytes = 0

  constructor(info: TopicInfo, freshUntilMs: number, firstPartition: number) {
    this.info = info
    this.freshUntilMs = freshUntilMs
    this.refreshAfterMs = freshUntilMs - TTL_MS + REFRESH_INTERVAL_MS
    const limit = Number(info.settings['max.message.bytes'] ?? BATCH_BYTES_MAX)
    this.batchBytesMax = limit > 0 ? limit : BATCH_BYTES_MAX
    this.#sticky = firstPartition % info.partitions
  }

  /** Throws POLICY_VIOLATION if a link keeps clients from writing. */
  checkWritable(): void {
    const { readOnly } = this.info
    if (readOnly !== undefined) throw new KafkaError(ErrorCode.POLICY_VIOLATION, readOnly)
  }

  /** Whether brokers validate the records against their schemas. */
  get isValidated(): boolean {
    return validates((name) => this.info.settings[name])
  }

  /** Whether an append waits for an upload to the bucket. */
  get awaitsUploads(): boolean {
    return this.info.settings['storage.mode']?.trim() === 'bucket'
  }

  /** Whether compaction may remove records from the middle of a partition. */
  get isCompacted(): boolean {
    return this.info.settings['cleanup.policy']?.includes('compact') === true
  }

  /**
   * Parses `all` or a list like `0,1`, without checking that the partitions exist. Throws a 400
   * problem if the list is malformed or longer than `limit`.
   */
  selectPartitions(text: string, limit: number): number[] {
    const { partitions: count } = this.info
    const all = Array.from({ length: Math.min(count, limit + 1) }, (_, index) => index)
    const named = (): number[] => text.split(',').map((part) => parseUnsigned(part) ?? -1)
    const partitions = text === 'all' ? all : [...new Set(named())]
    if (partitions.includes(-1)) throw badRequest("'partitions' must be all or a list like 0,1.")
    if (partitions.length > limit) {
      throw badRequest(`A request can cover at most ${limit} partitions: split it into several.`)
    }
    return partitions
  }

  /** Picks the partition for `bytes` of keyless records, rotating every `STICKY_BYTES`. */
  stickyPartition(bytes: number): number {
    const partition = this.#sticky
    this.#stickyBytes += bytes
    if (this.#stickyBytes >= STICKY_BYTES) {
      this.#stickyBytes = 0
      this.#sticky = (partition + 1) % this.info.partitions
    }
    return partition
  }
}

/** False, or a request to create a missing topic and to report it. */
type AutoCreate = false | { created(): Promise<void> }

/** Looks up topics through the cache. */
export class TopicCache {
  readonly #upstream: Pick<Upstream, 'topic' | 'autoCreateTopic' | 'idOf'>
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #entries = new Map<string, CachedTopic>()
  #loadCount = 0

  constructor(
    upstream: Pick<Upstream, 'topic' | 'autoCreateTopic' | 'idOf'>,
    clock: Pick<Clock, 'monotonicMs'>,
  ) {
    this.#upstream = upstream
    this.#clock = clock
  }

  /** Returns the cached topic, or null if it is missing, expired or known to be replaced. */
  cached(name: string): CachedTopic | null {
    const entry = this.#entries.get(name)
    if (entry === undefined || entry.freshUntilMs <= this.#clock.monotonicMs()) return null
    return (this.#upstream.idOf?.(name) ?? entry.info.id) === entry.info.id ? entry : null
  }

  /** Looks the topic up again. Throws KafkaError if it is gone, replaced or read-only by now. */
  async confirm({ info: { name, id } }: CachedTopic, call: Call): Promise<void> {
    const info = await this.#upstream.topic(name, call)
    if (info?.id === id && info.readOnly === undefined) return
    this.invalidate(name)
    throw info?.id === id
      ? new KafkaError(ErrorCode.POLICY_VIOLATION, info.readOnly ?? '')
      : unknownTopic()
  }

  /**
   * Returns the topic. Throws KafkaError if it does not exist or its name is invalid. With
   * `autoCreate`, creates a missing topic if the brokers have `auto.create.topics.enable` set.
   */
  async find(name: string, autoCreate: AutoCreate = false, call: Call = {}): Promise<CachedTopic> {
    const recent = this.cached(name)
    if (recent !== null) return recent
    checkTopicName(name)
    return this.#load(name, autoCreate, call)
  }

  /** Like `find`, but ignores the cached entry. */
  async reload(name: string, call: Call): Promise<CachedTopic> {
    checkTopicName(name)
    return this.#load(name, false, call)
  }

  /**
   * Returns topic metadata that includes `partition`, refreshing it in case the partition was just
   * added. Throws a 404 problem if the partition does not exist.
   */
  async requirePartition(
    partition: number,
    topic: CachedTopic,
    call: Call = {},
  ): Promise<CachedTopic> {
    const { name } = topic.info
    let newest = this.#entries.get(name) ?? topic
    const nowMs = this.#clock.monotonicMs()
    if (partition >= newest.info.partitions && nowMs >= newest.refreshAfterMs) {
      newest.refreshAfterMs = nowMs + REFRESH_INTERVAL_MS
      newest = await this.#load(name, false, call)
    }
    const { partitions } = newest.info
    if (partition < partitions) return newest
    throw new ProblemError({
      status: 404,
      type: 'unknown-partition',
      title: 'No such partition',
      detail: `The topic has the partitions 0 to ${partitions - 1}.`,
      extensions: { partitions },
    })
  }

  async #load(name: string, autoCreate: AutoCreate, call: Call): Promise<CachedTopic> {
    let info = await this.#upstream.topic(name, call)
    if (info === null && autoCreate !== false) {
      info = await this.#upstream.autoCreateTopic(name)
      if (info !== null) await autoCreate.created()
    }
    this.#entries.delete(name)
    if (info === null) throw unknownTopic()
    if (this.#entries.size >= TOPICS_MAX) this.#entries.clear()
    const entry = new CachedTopic(info, this.#clock.monotonicMs() + TTL_MS, this.#loadCount++)
    this.#entries.set(name, entry)
    return entry
  }

  /** Whether the topic with this id was validated at its last lookup. */
  isValidated(id: string): boolean {
    return [...this.#entries.values()].some((topic) => topic.info.id === id && topic.isValidated)
  }

  /** Invalidates the entry of a topic that was created or deleted. */
  invalidate(name: string): void {
    this.#entries.delete(name)
  }
}

/** Creates the error that all routes use for a missing topic. */
export const unknownTopic = (): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    'The topic does not exist: create it with PUT /v1/topics/{topic}.',
  )

/** Throws KafkaError if the name is invalid or belongs to an internal topic. */
export function checkTopicName(name: string): void {
  if (validateTopicName(name) !== null) {
    throw new KafkaError(
      ErrorCode.INVALID_TOPIC_EXCEPTION,
      "A topic name must have 1 to 249 letters, digits, '.', '_' or '-', and not be '.' or '..'.",
    )
  }
  if (isHiddenTopic(name)) {
    throw new KafkaError(
      ErrorCode.TOPIC_AUTHORIZATION_FAILED,
      'This topic is internal: choose another one.',
    )
  }
}
