// Brokers for what is hot, the bucket for what is archived, and nobody who reads notices where the
// one ends and the other begins: both have the same batches, byte for byte. Offsets below the
// archive's end cost no broker anything. When no broker answers, what is archived still reads; when
// the store fails, or takes longer than a moment, brokers are asked for everything.
//
// Which topic a name means is asked of the brokers every few seconds, because the bucket learns
// only later that one was deleted and made anew.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import {
  dueCall,
  type Appended,
  type Batches,
  type Bounds,
  type Call,
  type GroupOffset,
  type GroupPosition,
  type NewTopicInfo,
  type Place,
  type ReadRequest,
  type TopicInfo,
  type Upstream,
} from '../../src/ports/upstream.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import type { ArchiveUpstream } from './archive-upstream.ts'
import { eitherOf } from './either-of.ts'

/** How long what is known is believed, in ms. */
export interface SeamLimits {
  /** Which topic a name means. */
  readonly namesAgeMsMax: number
  /** Names that are remembered. */
  readonly namesMax: number
  /** Where the archive ends, for those who read behind its end. */
  readonly endAgeMsMax: number
  /** How long a store that has failed is not asked while brokers answer. */
  readonly storeRestMs: number
  /** How long a store may take before brokers are asked as well. */
  readonly storePatienceMs: number
}

/** What the limits are unless somebody says otherwise. */
export const SEAM_LIMITS: SeamLimits = {
  namesAgeMsMax: 10_000,
  namesMax: 10_000,
  endAgeMsMax: 60_000,
  storeRestMs: 5_000,
  storePatienceMs: 1_000,
}

interface KnownName {
  readonly readMs: number
  readonly topic: TopicInfo | null
}

/** Brokers and their archive as one. */
export class SeamUpstream implements Upstream {
  readonly #brokers: Upstream
  readonly #archived: ArchiveUpstream
  readonly #clock: Clock
  readonly #limits: SeamLimits
  /** The one that was asked for last at the end. */
  readonly #names = new Map<string, KnownName>()
  #storeRestsUntilMs = -Infinity
  /** Whether the last that was heard of the brokers is that they do not answer. */
  #isDoubtful = false

  constructor(
    { brokers, archived }: { readonly brokers: Upstream; readonly archived: ArchiveUpstream },
    clock: Clock,
    limits: SeamLimits = SEAM_LIMITS,
  ) {
    this.#brokers = brokers
    this.#archived = archived
    this.#clock = clock
    this.#limits = limits
  }

  topics(given: Call = {}): Promise<readonly TopicInfo[]> {
    const call = dueCall(given, this.#clock.monotonicMs())
    return this.#orElse(this.#brokers.topics(call), call, () => this.#archived.topics(call))
  }

  async topic(name: string, given: Call = {}): Promise<TopicInfo | null> {
    const readMs = this.#clock.monotonicMs()
    const call = dueCall(given, readMs)
    const topic = await this.#orElse(this.#brokers.topic(name, call), call, async (cause) => {
      // What brokers said last is newer than the bucket's snapshot, and knows their own settings.
      const found = this.#names.get(name)?.topic ?? (await this.#archived.topic(name, call))
      if (found !== null) return found
      throw cause
    })
    this.#names.delete(name)
    this.#names.set(name, { readMs, topic })
    for (const oldest of this.#names.keys()) {
      if (this.#names.size <= this.#limits.namesMax) break
      this.#names.delete(oldest)
    }
    return topic
  }

  async createTopic(topic: NewTopicInfo, call?: Call): Promise<TopicInfo> {
    const made = await this.#change(topic.name, call, () => this.#brokers.createTopic(topic, call))
    this.#names.delete(topic.name)
    return made
  }

  async autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null> {
    const made = await this.#brokers.autoCreateTopic(name, call)
    this.#names.delete(name)
    return made
  }

  async deleteTopic(name: string, call?: Call): Promise<void> {
    await this.#change(name, call, () => this.#brokers.deleteTopic(name, call))
    this.#names.delete(name)
  }

  append(to: Place, batch: Uint8Array, call?: Call): Promise<Appended> {
    return this.#change(to.topic, call, () => this.#brokers.append(to, batch, call))
  }

  /**
   * Not every runtime tells a broker that was never reached from one that went silent, and then the
   * outcome is unknown. So one that may be gone is asked for something harmless first.
   */
  async #change<T>(topic: string, call: Call | undefined, change: () => Promise<T>): Promise<T> {
    if (this.#isDoubtful) await this.#brokers.topic(topic, call)
    try {
      const changed = await change()
      this.#isDoubtful = false
      return changed
    } catch (error) {
      this.#isDoubtful = error instanceof OperatingError
      throw error
    }
  }

  async read(place: Place, request: ReadRequest, given: Call = {}): Promise<Batches> {
    const call = dueCall(given, this.#clock.monotonicMs(), request.waitMs)
    const of = this.#mayAskStore() ? await this.#identityOf(place, call) : null
    if (of === null) return this.#readHot(place, request, call)
    const cold = await eitherOf(this.#clock, call, {
      first: (one) => this.#readArchived(of, place, request, one),
      second: (one) => this.#readHot(place, request, one),
      patienceMs: this.#limits.storePatienceMs,
      wasLate: () => this.#storeFailed(),
      drop: (late) => late?.release(),
    })
    return cold ?? this.#readHot(place, request, call)
  }

  /** What brokers have; where none answers, what the bucket has all the same. */
  #readHot(place: Place, request: ReadRequest, call: Call): Promise<Batches> {
    return this.#orElse(this.#brokers.read(place, request, call), call, async (cause) => {
      const read = await this.#archived.read(place, { ...request, waitMs: 0 }, call)
      if (read.parts.length > 0) return read
      read.release()
      const why = cause instanceof Error ? cause.message : 'no broker answers'
      throw new OperatingError(
        'retry',
        `Cannot read from offset ${request.from} on: the archive ends at ${read.end}, and no ` +
          `broker answers for what lies behind: ${why}`,
        cause,
      )
    })
  }

  bounds(of: Place, given: Call = {}): Promise<Bounds> {
    const call = dueCall(given, this.#clock.monotonicMs())
    return this.#orElse(this.#brokers.bounds(of, call), call, () => this.#archived.bounds(of, call))
  }

  offsetAt(of: Place, timestampMs: number, given: Call = {}): Promise<number> {
    const call = dueCall(given, this.#clock.monotonicMs())
    return this.#orElse(this.#brokers.offsetAt(of, timestampMs, call), call, () =>
      this.#archived.offsetAt(of, timestampMs, call),
    )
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

  /**
   * Whether the store is to be asked. Once one that has failed has rested, one read finds out
   * whether it is back; the others still leave it alone.
   */
  #mayAskStore(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#storeRestsUntilMs) return false
    const { storePatienceMs } = this.#limits
    if (this.#storeRestsUntilMs > -Infinity) this.#storeRestsUntilMs = nowMs + storePatienceMs
    return true
  }

  #storeFailed(): void {
    this.#storeRestsUntilMs = this.#clock.monotonicMs() + this.#limits.storeRestMs
  }

  /** What the bucket has from an offset on; null when that is for brokers to say. */
  async #readArchived(
    of: ArchiveIdentity,
    place: Place,
    request: ReadRequest,
    call: Call,
  ): Promise<Batches | null> {
    const { archive } = this.#archived
    let read: Batches
    try {
      const { end } = await archive.bounds(of, call, this.#limits.endAgeMsMax)
      read =
        request.from < end
          ? await archive.read(of, request.from, request.bytesMax, call)
          : { start: 0, end, parts: [], nextOffset: request.from, release: () => undefined }
      this.#storeRestsUntilMs = -Infinity
    } catch (error) {
      if (call.signal?.aborted === true) throw error
      // Whether an offset is out of range is for brokers to say.
      if (error instanceof KafkaError) return null
      if (!(error instanceof OperatingError)) throw error
      this.#storeFailed()
      return null
    }
    if (read.parts.length === 0) {
      read.release()
      return null
    }
    if (read.nextOffset < read.end) return read
    // Whoever stops at the end has to hear of the one that counts.
    const { end } = await this.bounds(place, call).catch(() => read)
    return { ...read, end: Math.max(end, read.end) }
  }

  async #identityOf(place: Place, call: Call): Promise<ArchiveIdentity | null> {
    const known = this.#names.get(place.topic)
    const isFresh =
      known !== undefined && this.#clock.monotonicMs() - known.readMs < this.#limits.namesAgeMsMax
    const topic = isFresh ? known.topic : await this.topic(place.topic, call)
    if (topic === null || place.partition >= topic.partitions) return null
    return { topicId: topic.id, partition: place.partition }
  }

  /** What brokers answer; what `other` gives if none does, and the caller is still there. */
  async #orElse<T>(
    asked: Promise<T>,
    { signal }: Call,
    other: (cause: unknown) => Promise<T>,
  ): Promise<T> {
    try {
      const answer = await asked
      this.#isDoubtful = false
      return answer
    } catch (error) {
      if (signal?.aborted === true || !isUnanswered(error)) throw error
      this.#isDoubtful = error instanceof OperatingError
      return other(error)
    }
  }
}

/** What brokers say of a partition that none of them serves now. */
const LEADERLESS: readonly number[] = [
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.KAFKA_STORAGE_ERROR,
]

/** Whether an error says that nobody could answer now, not that the answer is no. */
export const isUnanswered = (error: unknown): boolean =>
  error instanceof KafkaError
    ? LEADERLESS.includes(error.code)
    : error instanceof OperatingError && (error.kind === 'retry' || error.kind === 'closed')
