// A read-only upstream that needs only the bucket. Topics come from the newest metadata snapshot,
// and each partition ends where its archive ends. Writes and consumer group operations need a
// broker and fail with `retry`.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { sleep } from '../../src/flow/backoff.ts'
import {
  withDefaultDeadline,
  type Appended,
  type Batches,
  type Bounds,
  type Call,
  type CallWithDeadline,
  type GroupPosition,
  type Place,
  type ReadAhead,
  type ReadRequest,
  type Span,
  type SpanQuery,
  type TopicInfo,
  type Upstream,
} from '../../src/ports/upstream.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import { withDeadlines } from '../../src/tier/store/deadlines.ts'
import { ARCHIVE_LIMITS, Archive, type ArchiveLimits, type ArchivePorts } from './archive.ts'
import { TopicDirectory, type DirectoryLimits, type StoredPolicy } from './directory.ts'
import { prefetchingStore } from './prefetch.ts'
import type { ArchiveCall } from './head-cache.ts'

/** The default limits. */
export const ARCHIVE_UPSTREAM_LIMITS: ArchiveLimits & DirectoryLimits = {
  ...ARCHIVE_LIMITS,
  topicsAgeMsMax: 30_000,
  topicsAgeMsMin: 2_000,
}

/** Serves the `Upstream` port from the archive. */
export class ArchiveUpstream implements Upstream {
  readonly #clock: ArchivePorts['clock']
  readonly #store: ObjectStore
  readonly #crypto: ArchivePorts['crypto']
  /** The prefetching store of each request, keyed by the request's read hint. */
  readonly #prefetchStores = new WeakMap<ReadAhead, ObjectStore>()
  readonly #headAgeMsMax: number
  readonly archive: Archive
  readonly directory: TopicDirectory

  constructor(
    ports: ArchivePorts,
    limits: ArchiveLimits & DirectoryLimits = ARCHIVE_UPSTREAM_LIMITS,
  ) {
    this.#clock = ports.clock
    this.#store = ports.store
    this.#crypto = ports.crypto
    this.#headAgeMsMax = limits.headAgeMsMax
    this.archive = new Archive(ports, limits)
    this.directory = new TopicDirectory(this.archive.bucket, limits)
  }

  topics(call: Call = {}): Promise<readonly TopicInfo[]> {
    return this.directory.all(this.#prepareCall(call))
  }

  topic(name: string, call: Call = {}): Promise<TopicInfo | null> {
    return this.directory.find(name, 0, this.#prepareCall(call))
  }

  /** Returns the access rules of the newest snapshot. */
  policy(call: Call): Promise<StoredPolicy> {
    return this.directory.policy(this.#prepareCall(call))
  }

  createTopic(): Promise<TopicInfo> {
    return needsBroker('create a topic')
  }

  autoCreateTopic(): Promise<TopicInfo | null> {
    return needsBroker('create a topic')
  }

  deleteTopic(): Promise<void> {
    return needsBroker('delete a topic')
  }

  append(): Promise<Appended> {
    return needsBroker('append')
  }

  async read(place: Place, request: ReadRequest, options: Call = {}): Promise<Batches> {
    const { from, bytesMax, waitMs } = request
    const startMs = this.#clock.monotonicMs()
    const call = this.#prepareCall(options, waitMs)
    const identity = await this.#identityOf(place, call)
    const untilMs = startMs + waitMs
    for (;;) {
      const read = await this.archive.read(identity, from, bytesMax, call)
      const leftMs = untilMs - this.#clock.monotonicMs()
      if (read.parts.length > 0 || read.nextOffset > from || leftMs <= 0)
        return { ...read, isArchiveEnd: true }
      read.release()
      // Poll the head, because a leader that this gateway cannot reach may still be archiving.
      await sleep(this.#clock, Math.min(leftMs, this.#headAgeMsMax), call.signal).catch(() => {
        throw new OperatingError('closed', 'The read was aborted')
      })
    }
  }

  async bounds(place: Place, options: Call = {}): Promise<Bounds> {
    const call = this.#prepareCall(options)
    const identity = await this.#identityOf(place, call)
    return { ...(await this.archive.bounds(identity, call)), isArchiveEnd: true }
  }

  async offsetAt(place: Place, timestampMs: number, options: Call = {}): Promise<number> {
    const call = this.#prepareCall(options)
    const identity = await this.#identityOf(place, call)
    const found = await this.archive.offsetAt(identity, timestampMs, call)
    return Math.min(found ?? Infinity, (await this.archive.bounds(identity, call)).end)
  }

  async spanAt(place: Place, query: SpanQuery, options: Call = {}): Promise<Span> {
    const call = this.#prepareCall(options)
    return this.archive.spanAt(await this.#identityOf(place, call), query, call)
  }

  groupOffsets(): Promise<readonly GroupPosition[]> {
    return needsBroker('fetch the offsets of a group')
  }

  commitOffsets(): Promise<void> {
    return needsBroker('commit offsets')
  }

  /** Adds a deadline to the call and, on a cold start, the request's prefetching store. */
  #prepareCall(options: Call, waitMs = 0): ArchiveCall & CallWithDeadline {
    const call = withDefaultDeadline(options, this.#clock.monotonicMs(), waitMs)
    const { next, deadlineMs } = call
    if (next === undefined) return call
    let prefetchStore = this.#prefetchStores.get(next)
    if (prefetchStore === undefined && this.directory.isCold) {
      prefetchStore = prefetchingStore(
        withDeadlines(this.#store, this.#clock, () => deadlineMs),
        this.#crypto,
        next,
      )
      this.#prefetchStores.set(next, prefetchStore)
    }
    return prefetchStore === undefined ? call : { ...call, prefetchStore }
  }

  async #identityOf({ topic, partition }: Place, call: ArchiveCall): Promise<ArchiveIdentity> {
    const found = await this.directory.find(topic, partition + 1, call)
    if (found !== null && partition < found.partitions) {
      await this.archive.checkHeld(found, partition, call)
      return { topicId: found.id, partition }
    }
    throw new KafkaError(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      'The topic or partition is not in the archive, and no broker answers',
    )
  }
}

const needsBroker = (action: string): Promise<never> =>
  Promise.reject(
    new OperatingError(
      'retry',
      `Cannot ${action}: no broker answers, and the archive is read-only; try again later`,
    ),
  )
