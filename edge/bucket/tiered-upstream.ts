// An upstream that reads archived offsets from the bucket and newer offsets from the brokers. Both
// hold identical batches, so readers cannot see the boundary. Archived reads take no records from
// brokers and keep working while they are down. If the store fails or is slow, all reads go to the
// brokers. So do those of a compacted topic, whose archive may still have replaced values.
//
// The brokers resolve a topic's name, because the bucket's snapshot lags when a topic is deleted
// and recreated. They do so for each archived read, unless they are down.
import { Cache } from '../../src/base/collections/cache.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError, isClosed, isOffline } from '../../src/base/errors.ts'
import { isRetry } from '../../src/flow/backoff.ts'
import type { Clock } from '../../src/ports/clock.ts'
import {
  withDefaultDeadline,
  type Appended,
  type AppendPlace,
  type Batches,
  type Bounds,
  type Call,
  type CallWithDeadline,
  type GroupOffset,
  type GroupPosition,
  type NewTopicInfo,
  type Place,
  type ReadRequest,
  type Span,
  type SpanQuery,
  type TopicInfo,
  type Upstream,
} from '../../src/ports/upstream.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import type { ArchiveUpstream } from './archive-upstream.ts'
import { hedge } from './hedge.ts'

/** Cache limits and failover timing. */
export interface TieredLimits {
  /** Time to live of a cached topic lookup. */
  readonly namesAgeMsMax: number
  /** Maximum number of cached topic lookups. */
  readonly namesMax: number
  /** Maximum age of the archive end offset that routes reads to the bucket or the brokers. */
  readonly endAgeMsMax: number
  /** How long reads skip a failed store, provided that brokers respond. */
  readonly storeBackoffMs: number
  /** How long to wait for the store before sending the same read to the brokers. */
  readonly hedgeDelayMs: number
}

const DEFAULT_LIMITS: TieredLimits = {
  namesAgeMsMax: 10_000,
  namesMax: 10_000,
  endAgeMsMax: 60_000,
  storeBackoffMs: 5_000,
  hedgeDelayMs: 1_000,
}

/** The share of a lookup's time that is reserved for the fallback to the store. */
const STORE_TIME_SHARE = 0.25

interface CachedLookup {
  readonly readMs: number
  readonly topic: TopicInfo | null
  /** The wall time of the brokers' last response about the name. */
  readonly confirmedMs: number
}

/** Combines the brokers and their archive into one upstream. */
export class TieredUpstream implements Upstream {
  readonly #brokers: Upstream
  readonly #archived: ArchiveUpstream
  readonly #clock: Clock
  readonly #limits: TieredLimits
  readonly #names: Cache<string, CachedLookup>
  #storeBackoffUntilMs = -Infinity
  /** Whether the latest request to the brokers got no response. */
  #brokersMayBeDown = false

  constructor(
    { brokers, archived }: { readonly brokers: Upstream; readonly archived: ArchiveUpstream },
    clock: Clock,
    limits: TieredLimits = DEFAULT_LIMITS,
  ) {
    this.#brokers = brokers
    this.#archived = archived
    this.#clock = clock
    this.#limits = limits
    this.#names = new Cache({ entriesMax: this.#limits.namesMax })
  }

  /** Implements `GatewayDeps.isUnconfirmed`. */
  get isUnconfirmed(): boolean {
    return this.#brokersMayBeDown || this.#archived.directory.isInUse
  }

  topics(options: Call = {}): Promise<readonly TopicInfo[]> {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs())
    const asked = this.#brokers.topics(this.#brokersShare(call))
    return this.#withFallback(asked, call, () => this.#archived.topics(call))
  }

  async topic(name: string, options: Call = {}): Promise<TopicInfo | null> {
    const readMs = this.#clock.monotonicMs()
    const call = withDefaultDeadline(options, readMs)
    let confirmedMs = this.#clock.wallMs()
    const asked = this.#brokers.topic(name, this.#brokersShare(call))
    const topic = await this.#withFallback(asked, call, async (cause) => {
      const known = this.#names.get(name)
      confirmedMs = known?.confirmedMs ?? -Infinity
      const found = await this.#topicWithoutBrokers(name, known, call)
      if (found !== null) return found
      throw cause
    })
    if (topic?.rewinds) this.#archived.archive.bucket.inUse.noteRewinds(topic)
    this.#names.set(name, { readMs, topic, confirmedMs })
    return topic
  }

  /** Returns the brokers' last response or the snapshot's entry, whichever is newer. */
  async #topicWithoutBrokers(
    name: string,
    known: CachedLookup | undefined,
    call: Call,
  ): Promise<TopicInfo | null> {
    if (!known) return this.#archived.topic(name, call)
    try {
      return await this.#archived.directory.newerOf(name, known.topic, known.confirmedMs, call)
    } catch (error) {
      if (error instanceof OperatingError) return known.topic
      throw error
    }
  }

  async createTopic(topic: NewTopicInfo, call?: Call): Promise<TopicInfo> {
    const created = await this.#write(topic.name, call, () =>
      this.#brokers.createTopic(topic, call),
    )
    this.#names.delete(topic.name)
    return created
  }

  async autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null> {
    const created = await this.#brokers.autoCreateTopic(name, call)
    this.#names.delete(name)
    return created
  }

  async deleteTopic(name: string, call?: Call, id?: string): Promise<void> {
    await this.#write(name, call, () => this.#brokers.deleteTopic(name, call, id))
    this.#names.set(name, { readMs: -Infinity, topic: null, confirmedMs: this.#clock.wallMs() })
  }

  append(to: AppendPlace, batch: Uint8Array, call?: Call): Promise<Appended> {
    return this.#write(to.topic, call, () => this.#brokers.append(to, batch, call))
  }

  /**
   * Runs a write, preceded by a harmless read if the brokers may be down. Some runtimes cannot
   * distinguish a failed connection from a lost response, which would leave the outcome unknown.
   */
  async #write<T>(topic: string, call: Call | undefined, write: () => Promise<T>): Promise<T> {
    if (this.#brokersMayBeDown) await this.#brokers.topic(topic, call)
    try {
      const result = await write()
      this.#brokersMayBeDown = false
      return result
    } catch (error) {
      this.#brokersMayBeDown = error instanceof OperatingError
      throw error
    }
  }

  async read(place: Place, request: ReadRequest, options: Call = {}): Promise<Batches> {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs(), request.waitMs)
    const known = this.#names.get(place.topic)
    const identity = this.#shouldTryStore() ? await this.#identityOf(place, call) : null
    if (identity === null) return this.#readBrokers(place, request, call)
    const isConfirmed = known !== this.#names.get(place.topic)
    const cold = await hedge(this.#clock, call, {
      first: (hedged) => this.#readArchived(identity, place, request, hedged),
      second: (hedged) => this.#readBrokers(place, request, hedged),
      hedgeDelayMs: this.#limits.hedgeDelayMs,
      onFirstLate: () => this.#storeFailed(),
      drop: (late) => late?.release(),
    })
    if (cold === null) return this.#readBrokers(place, request, call)
    if (isConfirmed || (await this.#isCurrent(place, identity, cold, call))) return cold
    return this.#readBrokers(place, request, call)
  }

  /** Whether the name still belongs to the topic that was read. If not, it releases the read. */
  async #isCurrent(
    place: Place,
    { topicId }: ArchiveIdentity,
    read: Batches,
    call: Call,
  ): Promise<boolean> {
    let isCurrent = false
    try {
      isCurrent =
        this.#brokersMayBeDown ||
        archiveOf(await this.topic(place.topic, call), place, call)?.topicId === topicId
    } finally {
      if (!isCurrent) read.release()
    }
    return isCurrent
  }

  /** Reads from the brokers, and falls back to the bucket if none is available. */
  #readBrokers(place: Place, request: ReadRequest, call: Call): Promise<Batches> {
    return this.#orArchive(place, this.#brokers.read(place, request, call), call, async (cause) => {
      if (call.marksOrigins) throw cause
      const read = await this.#archived.read(place, { ...request, waitMs: 0 }, call)
      if (read.parts.length > 0) return read
      read.release()
      const reason = cause instanceof Error ? cause.message : 'no broker answers'
      throw new OperatingError(
        'retry',
        `Cannot read offset ${request.from}: the archive ends at ${read.end}, and no broker ` +
          `answers for later offsets: ${reason}`,
        cause,
      )
    })
  }

  bounds(place: Place, options: Call = {}): Promise<Bounds> {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs())
    return this.#orArchive(place, this.#brokers.bounds(place, this.#brokersShare(call)), call, () =>
      this.#archived.bounds(place, call),
    )
  }

  offsetAt(place: Place, timestampMs: number, options: Call = {}): Promise<number> {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs())
    return this.#orArchive(
      place,
      this.#brokers.offsetAt(place, timestampMs, this.#brokersShare(call)),
      call,
      () => this.#archived.offsetAt(place, timestampMs, call),
    )
  }

  spanAt(place: Place, query: SpanQuery, options: Call = {}): Promise<Span> {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs())
    const asked = this.#brokers.spanAt?.(place, query, this.#brokersShare(call))
    if (asked === undefined) return Promise.resolve({ from: query.from, to: Infinity })
    return this.#orArchive(place, asked, call, () => this.#archived.spanAt(place, query, call))
  }

  groupOffsets(
    group: string,
    topic: string | null,
    call?: Call,
  ): Promise<readonly GroupPosition[]> {
    return this.#brokers.groupOffsets(group, topic, call)
  }

  commitOffsets(group: string, offsets: readonly GroupOffset[], call?: Call): Promise<void> {
    return this.#brokers.commitOffsets(group, offsets, call)
  }

  /** Shortens a call, so that the store still has time if the brokers use all of theirs. */
  #brokersShare(call: CallWithDeadline): Call {
    const leftMs = Math.max(call.deadlineMs - this.#clock.monotonicMs(), 0)
    return { ...call, deadlineMs: call.deadlineMs - leftMs * STORE_TIME_SHARE }
  }

  /**
   * Whether this read should use the store. After the backoff, one read probes a failed store while
   * the others keep skipping it.
   */
  #shouldTryStore(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#storeBackoffUntilMs) return false
    const { hedgeDelayMs } = this.#limits
    if (this.#storeBackoffUntilMs > -Infinity) this.#storeBackoffUntilMs = nowMs + hedgeDelayMs
    return true
  }

  #storeFailed(): void {
    this.#storeBackoffUntilMs = this.#clock.monotonicMs() + this.#limits.storeBackoffMs
  }

  /** Reads from the bucket. Returns null if the brokers must serve the read. */
  async #readArchived(
    identity: ArchiveIdentity,
    place: Place,
    request: ReadRequest,
    call: Call,
  ): Promise<Batches | null> {
    const { archive } = this.#archived
    let read: Batches
    try {
      const { end } = await archive.bounds(identity, call, this.#limits.endAgeMsMax)
      read =
        request.from < end
          ? await archive.read(identity, request.from, request.bytesMax, call)
          : { start: 0, end, parts: [], nextOffset: request.from, release: () => undefined }
      this.#storeBackoffUntilMs = -Infinity
    } catch (error) {
      if (call.signal?.aborted === true) throw error
      // Only the brokers can decide that an offset is out of range. They may have an offline one.
      if (error instanceof KafkaError || isOffline(error)) return null
      if (!(error instanceof OperatingError)) throw error
      this.#storeFailed()
      return null
    }
    if (read.parts.length === 0) {
      read.release()
      return null
    }
    const partial = { ...read, isArchiveEnd: true }
    if (read.nextOffset < read.end) return partial
    // Report the end of the log, or a reader would stop at the end of the archive.
    const { end, isArchiveEnd } = await this.bounds(place, call).catch(() => partial)
    return { ...(isArchiveEnd === true ? partial : read), end: Math.max(end, read.end) }
  }

  async #identityOf(place: Place, call: Call): Promise<ArchiveIdentity | null> {
    const cached = this.#names.get(place.topic)
    const isFresh =
      cached !== undefined && this.#clock.monotonicMs() - cached.readMs < this.#limits.namesAgeMsMax
    const topic = isFresh ? cached.topic : await this.topic(place.topic, call)
    return archiveOf(topic, place, call)
  }

  /** Like `#withFallback`, unless the bucket still lists a topic that the brokers have deleted. */
  #orArchive<T>(
    { topic }: Place,
    pending: Promise<T>,
    call: Call,
    fallback: (cause: unknown) => Promise<T>,
  ): Promise<T> {
    return this.#withFallback(pending, call, async (cause) => {
      const known = this.#names.get(topic)
      const isListed = async (info: TopicInfo | null): Promise<boolean> =>
        info?.id === (await this.#archived.topic(topic, call))?.id
      const isSame = !known || (await isListed(known.topic))
      if (isSame || (await isListed(await this.#topicWithoutBrokers(topic, known, call))))
        return fallback(cause)
      throw cause
    })
  }

  /**
   * Awaits a broker request. Runs `fallback` if no broker is available, unless the call was
   * aborted.
   */
  async #withFallback<T>(
    pending: Promise<T>,
    { signal }: Call,
    fallback: (cause: unknown) => Promise<T>,
  ): Promise<T> {
    try {
      const result = await pending
      this.#brokersMayBeDown = false
      return result
    } catch (error) {
      // The brokers distrust this gateway. Their next outage must not revive its cached topics.
      if (error instanceof OperatingError && error.kind === 'refused') this.#names.clear()
      if (signal?.aborted === true || !isUnavailable(error)) throw error
      this.#brokersMayBeDown = error instanceof OperatingError
      // The bucket lags, so only the brokers can say that a partition does not exist.
      return fallback(error).catch((other: unknown) => {
        const code = other instanceof KafkaError && other.code
        throw code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION ? error : other
      })
    }
  }
}

/** Returns the archive that may serve a read, or null if the brokers must. */
function archiveOf(
  topic: TopicInfo | null,
  { partition }: Place,
  call: Call,
): ArchiveIdentity | null {
  if (topic === null || partition >= topic.partitions) return null
  if (topic.settings['cleanup.policy']?.includes('compact') === true) return null
  if (call.marksOrigins && topic.isLinked) return null
  return { topicId: topic.id, partition }
}

/** Error codes for a partition that no broker currently serves. */
const LEADERLESS: readonly number[] = [
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.KAFKA_STORAGE_ERROR,
]

/** Whether an error means that the upstream is unavailable, as opposed to a rejection. */
export const isUnavailable = (error: unknown): boolean =>
  error instanceof KafkaError ? LEADERLESS.includes(error.code) : isRetry(error) || isClosed(error)
