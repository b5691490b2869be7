// Finds, creates and deletes the topics of streams, and caches their state. The cache compares
// topic ids, so a recreated stream never gets the state of its predecessor.
//
// Deletion has two steps. A gateway appends a `deleted` entry, which takes effect at once. The same
// gateway then deletes the topic. Other gateways do so only after a grace period, because an older
// broker deletes by name, and could hit a recreated topic.
import { Cache } from '../../../src/base/collections/cache.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { sleep } from '../../../src/flow/backoff.ts'
import { LogLimiter } from '../../../src/flow/log-limiter.ts'
import type { TopicInfo } from '../../../src/ports/upstream.ts'
import type { NewEntry } from './entries.ts'
import { ResponseMemory } from '../../response-memory.ts'
import type { GatewayDeps } from '../../deps.ts'
import { hasCode, isTopicMissing } from './failures.ts'
import { isStreamTopic, topicOfStream } from '../names.ts'
import { statusOf, type StreamStatus, type StreamState } from './state.ts'
import { StreamLog } from './writer.ts'

/** Size of the LRU cache of stream states. */
const CACHED_MAX = 10_000
/** Batch overhead beyond the largest body: headers, lengths and the summary. */
const BATCH_EXTRA_BYTES = 2 * 1024 * 1024
/** Time after which another gateway may delete the topic of a deleted stream. */
const DELETE_GRACE_MS = 30_000
/** Time after which every gateway is expected to know a fork's topic. */
const FORK_GRACE_MS = 60_000
/** Poll interval and count while a new stream waits for the old topic's deletion. */
const GONE_POLL_MS = 20
const GONE_POLLS_MAX = 250

/** A stream keeps its identity in every cluster that a link copies it to. */
const idOf = ({ id, originalId }: TopicInfo): string => originalId ?? id

/** The streams of a cluster, as one gateway sees them. */
export class Streams {
  readonly deps: GatewayDeps
  readonly #cache: Cache<string, StreamLog>
  /** The logs that this request opened. Null if logs are shared between requests. */
  readonly #own: Set<StreamLog> | null

  /** Count of open event streams, shared with the parent. */
  readonly tails: { open: number }
  readonly answers: ResponseMemory
  readonly warnings: LogLimiter

  /** Shares cached state with `parent`, but no I/O in flight. */
  constructor(deps: GatewayDeps, parent: Streams | null = null) {
    this.deps = deps
    this.#cache = parent === null ? new Cache({ entriesMax: CACHED_MAX }) : parent.#cache
    this.#own = parent === null ? null : new Set()
    this.tails = parent === null ? { open: 0 } : parent.tails
    this.answers = parent?.answers ?? new ResponseMemory()
    this.warnings = parent?.warnings ?? new LogLimiter()
  }

  /**
   * Returns a view for one request. It starts from the cached state and never awaits another
   * request's I/O.
   */
  forRequest(): Streams {
    return new Streams(this.deps, this)
  }

  /** The stream at `path`, with a state that may be old; null when there is no topic for it. */
  async find(path: string): Promise<StreamLog | null> {
    const topic = await this.deps.upstream.topic(topicOfStream(path, this.deps.crypto))
    return topic === null ? null : this.#cachedLog(topic)
  }

  /** The stream at `path` with its newest state, or null when there is no topic for it. */
  async open(path: string): Promise<StreamLog | null> {
    return this.openTopic(topicOfStream(path, this.deps.crypto))
  }

  /** Like `open`, by topic name. */
  async openTopic(name: string): Promise<StreamLog | null> {
    const topic = await this.deps.upstream.topic(name)
    if (topic === null) return null
    const log = this.#cachedLog(topic)
    try {
      await log.follower.refresh()
      return log
    } catch (error) {
      this.#cache.delete(name)
      if (isTopicMissing(error)) return null
      throw error
    }
  }

  /** Opens or creates the topic for `path`. It may already hold a stream. */
  async openOrCreate(path: string): Promise<StreamLog> {
    const name = topicOfStream(path, this.deps.crypto)
    for (let poll = 0; poll < GONE_POLLS_MAX; poll++) {
      const log = (await this.openTopic(name)) ?? (await this.#create(name))
      if (log !== null && !this.#isDead(log)) return log
      if (log !== null) await this.#clear(log)
      // This gateway may not have seen the topic's creation or deletion yet.
      await sleep(this.deps.clock, GONE_POLL_MS)
    }
    throw new OperatingError('retry', 'The previous stream is still being deleted: try again')
  }

  /**
   * Deletes the stream, and its topic if it has no forks. Returns false if its status is not
   * `expected` or it was already deleted.
   */
  async delete(log: StreamLog, expected: StreamStatus): Promise<boolean> {
    let didAppend = false
    const deleted: NewEntry = { note: { is: 'deleted' }, messages: [] }
    const state = await log.write((before) => {
      const status = statusOf(before, this.deps.clock.wallMs())
      didAppend = before.created !== null && before.deletedMs === null && status === expected
      return didAppend ? [deleted] : []
    })
    if (didAppend && state.forks.size === 0) await this.#remove(log, state)
    return didAppend
  }

  /** Releases a fork's reference. The last release removes the topic of a deleted source. */
  async release(source: string, fork: string): Promise<void> {
    const log = await this.openTopic(source)
    if (log === null) return
    let didAppend = false
    const state = await log.write((before) => {
      didAppend = before.forks.has(fork)
      return didAppend ? [{ note: { is: 'released', by: fork }, messages: [] }] : []
    })
    if (didAppend && state.deletedMs !== null && state.forks.size === 0)
      await this.#remove(log, state)
  }

  /**
   * Releases references to forks that do not exist, which a crashed gateway can leave behind. Skips
   * recent references, because their topics may not be visible yet.
   */
  async prune({ follower: { topic, state } }: StreamLog): Promise<void> {
    const { upstream } = this.deps
    // A listing can lag. A lookup that misses makes the broker catch up, or throws.
    await upstream.topic(`absent.${idOf(topic)}`)
    const ids = new Set((await upstream.topics()).map(idOf))
    const oldMs = this.deps.clock.wallMs() - FORK_GRACE_MS
    for (const fork of state.forks.keys()) {
      const isOld = (state.forks.get(fork) ?? 0) < oldMs
      if (isOld && !ids.has(fork)) await this.release(topic.name, fork)
    }
  }

  /** Deletes expired streams. Tries all of them and then throws the first failure. */
  async sweep(): Promise<void> {
    const failures: unknown[] = []
    const topics = await this.deps.upstream.topics()
    const ids = new Set(topics.map(idOf))
    for (const { name, readOnly } of topics) {
      if (!isStreamTopic(name) || readOnly !== undefined) continue
      await this.#sweepTopic(name, ids).catch((error: unknown) => failures.push(error))
    }
    if (failures.length > 0) throw failures[0]
  }

  /** `ids` may be outdated, so it only selects the streams for which `prune` lists all topics. */
  async #sweepTopic(name: string, ids: ReadonlySet<string>): Promise<void> {
    const log = await this.openTopic(name)
    if (log === null) return
    const { state } = log.follower
    const isGone = statusOf(state, this.deps.clock.wallMs()) === 'gone'
    if (isGone && [...state.forks.keys()].some((fork) => !ids.has(fork))) {
      await this.prune(log)
      // The last release has removed the topic of a deleted stream.
      if (state.deletedMs !== null) return
    }
    if (this.#isDead(log)) await this.#clear(log)
  }

  /** Whether the stream is deleted or expired and has no forks. */
  #isDead({ follower: { state } }: StreamLog): boolean {
    return state.created !== null && statusOf(state, this.deps.clock.wallMs()) === 'absent'
  }

  /** Removes a dead stream, unless the deleting gateway is still within its grace period. */
  async #clear(log: StreamLog): Promise<void> {
    const { deletedMs } = log.follower.state
    if (deletedMs === null) await this.delete(log, 'absent')
    else if (this.deps.clock.wallMs() - deletedMs > DELETE_GRACE_MS) await this.#deleteTopic(log)
  }

  async #remove(log: StreamLog, { created }: StreamState): Promise<void> {
    await this.#deleteTopic(log)
    const source = created?.source ?? null
    if (source !== null) await this.release(source, log.follower.topic.id)
  }

  async #deleteTopic({ follower }: StreamLog): Promise<void> {
    const { name, localId } = follower.topic
    this.#cache.delete(name)
    await this.deps.upstream.deleteTopic(name, {}, localId).catch((error: unknown) => {
      if (!isTopicMissing(error)) throw error
    })
  }

  async #create(name: string): Promise<StreamLog | null> {
    const bytesMax = this.deps.limits.bodyBytesMax + BATCH_EXTRA_BYTES
    const settings = {
      'cleanup.policy': 'delete',
      'max.message.bytes': String(bytesMax),
      // A gateway whose clock is fast may still write.
      'message.timestamp.after.max.ms': '9223372036854775807',
      'retention.bytes': '-1',
      'retention.ms': '-1',
    }
    try {
      return this.#cachedLog(
        await this.deps.upstream.createTopic({ name, partitions: 1, settings }),
      )
    } catch (error) {
      if (hasCode(error, ErrorCode.TOPIC_ALREADY_EXISTS)) return null
      throw error
    }
  }

  #cachedLog(info: TopicInfo): StreamLog {
    const topic = { ...info, id: idOf(info), localId: info.id }
    const last = this.#cache.get(topic.name)
    const { localId, readOnly, rewinds } = last?.follower.topic ?? {}
    const isSame =
      localId === info.id &&
      readOnly === topic.readOnly &&
      rewinds?.length === topic.rewinds?.length
    const known = isSame ? (last ?? null) : null
    const isOurs = known !== null && (this.#own === null || this.#own.has(known))
    const log = isOurs ? known : new StreamLog(this.deps, topic, known?.follower.state)
    this.#own?.add(log)
    this.#cache.set(topic.name, log)
    return log
  }
}
