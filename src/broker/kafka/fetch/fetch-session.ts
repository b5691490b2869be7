// Incremental fetch sessions (KIP-227). Within a session, requests and responses list only the
// partitions that changed. Sessions live in a bounded LRU cache. A client whose session was evicted
// gets FETCH_SESSION_ID_NOT_FOUND and starts a new one. A session lists topics, so only its owner
// can use or close it.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { FetchPartition, FetchRequest } from '../../../wire/messages/01-fetch.ts'
import type { FetchedPartition } from '../../../wire/fast/fetch-response.ts'

const INITIAL_EPOCH = 0
const FINAL_EPOCH = -1
const EPOCH_MAX = 2147483647

/** A requested partition with its topic. */
export interface FetchTarget extends FetchPartition {
  readonly topic: string
  readonly topicId: string
}

/** A fetch request resolved against its session. */
export interface SessionFetch {
  /** 0, or the error that fails the whole fetch. */
  readonly code: number
  /** Session id for the response, or 0 for none. */
  readonly id: number
  /** Partitions to read, in the client's order. */
  readonly targets: readonly FetchTarget[]
  /** Returns false if an incremental response should omit this unchanged partition. */
  shouldInclude(
    key: { readonly topic: string; readonly topicId: string; readonly index: number },
    result: FetchedPartition,
  ): boolean
}

interface CachedPartition {
  target: FetchTarget
  highWatermark: number
  logStart: number
}

interface Session {
  readonly id: number
  readonly principal: string
  readonly usesIds: boolean
  nextEpoch: number
  /** In read order. */
  readonly partitions: Map<string, CachedPartition>
}

const keyOf = (topic: string, topicId: string, index: number, usesIds: boolean): string =>
  `${usesIds ? topicId : topic}/${index}`

const always = (): boolean => true

/** The sessions of one broker. */
export class FetchSessions {
  readonly #crypto: Crypto
  readonly #sessionsMax: number
  /** Least recently used first. */
  readonly #sessions = new Map<number, Session>()

  constructor(crypto: Crypto, sessionsMax: number) {
    this.#crypto = crypto
    this.#sessionsMax = sessionsMax
  }

  /** Number of cached sessions. */
  get size(): number {
    return this.#sessions.size
  }

  /** Finds or creates the request's session and returns the partitions to read. */
  begin(request: FetchRequest, usesIds: boolean, principal: string): SessionFetch {
    const { sessionId, sessionEpoch } = request
    const found = this.#sessions.get(sessionId)
    const session = found?.principal === principal ? found : undefined
    if (sessionEpoch === FINAL_EPOCH || sessionEpoch === INITIAL_EPOCH) {
      if (session !== undefined) this.#sessions.delete(sessionId)
      const targets = targetsOf(request)
      if (sessionEpoch === FINAL_EPOCH || targets.length === 0) {
        return { code: 0, id: 0, targets, shouldInclude: always }
      }
      return this.#create(targets, usesIds, principal)
    }
    if (session === undefined) return failed(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
    if (session.usesIds !== usesIds) return failed(ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR)
    if (session.nextEpoch !== sessionEpoch) return failed(ErrorCode.INVALID_FETCH_SESSION_EPOCH)
    session.nextEpoch = sessionEpoch === EPOCH_MAX ? 1 : sessionEpoch + 1
    this.#sessions.delete(sessionId)
    this.#sessions.set(sessionId, session)
    return this.#continue(session, request)
  }

  #create(targets: readonly FetchTarget[], usesIds: boolean, principal: string): SessionFetch {
    if (this.#sessionsMax <= 0) return { code: 0, id: 0, targets, shouldInclude: always }
    for (const oldest of this.#sessions.keys()) {
      if (this.#sessions.size < this.#sessionsMax) break
      this.#sessions.delete(oldest)
    }
    const session: Session = {
      id: this.#newId(),
      principal,
      usesIds,
      nextEpoch: 1,
      partitions: new Map(),
    }
    for (const target of targets) upsert(session, target)
    this.#sessions.set(session.id, session)
    return {
      code: 0,
      id: session.id,
      targets,
      shouldInclude: (key, result) => {
        recordResult(session, key, result)
        return true
      },
    }
  }

  #continue(session: Session, request: FetchRequest): SessionFetch {
    for (const { topic, topicId, partitions } of request.forgottenTopicsData) {
      for (const index of partitions) {
        session.partitions.delete(keyOf(topic, topicId, index, session.usesIds))
      }
    }
    for (const target of targetsOf(request)) upsert(session, target)
    if (session.partitions.size === 0) this.#sessions.delete(session.id)
    return {
      code: 0,
      id: session.partitions.size === 0 ? 0 : session.id,
      targets: [...session.partitions.values()].map(({ target }) => target),
      shouldInclude: (key, result) => recordResult(session, key, result),
    }
  }

  #newId(): number {
    for (;;) {
      const bytes = this.#crypto.randomBytes(4)
      const view = new DataView(bytes.buffer, bytes.byteOffset, 4)
      const id = view.getUint32(0) & 0x7fffffff
      if (id !== 0 && !this.#sessions.has(id)) return id
    }
  }
}

const failed = (code: number): SessionFetch => ({ code, id: 0, targets: [], shouldInclude: always })

/** Returns the request's distinct partitions. The last duplicate wins. */
function targetsOf(request: FetchRequest): FetchTarget[] {
  const targets: FetchTarget[] = []
  for (const { topic, topicId, partitions } of request.topics) {
    for (const partition of partitions) targets.push({ ...partition, topic, topicId })
  }
  if (!hasDuplicates(request)) return targets
  const distinct = new Map<string, FetchTarget>()
  for (const target of targets) {
    distinct.set(`${target.topicId}/${target.topic}/${target.partition}`, target)
  }
  return [...distinct.values()]
}

/** Detects duplicate topics or partitions without allocating a string per partition. */
function hasDuplicates({ topics }: FetchRequest): boolean {
  if (topics.length > 1) {
    const names = new Set(topics.map(({ topic, topicId }) => `${topicId}/${topic}`))
    if (names.size < topics.length) return true
  }
  return topics.some(
    ({ partitions }) =>
      partitions.length > 1 &&
      new Set(partitions.map(({ partition }) => partition)).size < partitions.length,
  )
}

/** Adds a partition to the session or updates its fetch parameters. */
function upsert(session: Session, target: FetchTarget): void {
  const key = keyOf(target.topic, target.topicId, target.partition, session.usesIds)
  const cached = session.partitions.get(key)
  if (cached === undefined) session.partitions.set(key, { target, highWatermark: -1, logStart: -1 })
  else cached.target = target
}

/** Records a partition's result. Returns true if the response must include it. */
function recordResult(
  session: Session,
  key: { readonly topic: string; readonly topicId: string; readonly index: number },
  result: FetchedPartition,
): boolean {
  const name = keyOf(key.topic, key.topicId, key.index, session.usesIds)
  const cached = session.partitions.get(name)
  if (cached === undefined) return true
  const hasChanged =
    result.bytes > 0 ||
    result.errorCode !== 0 ||
    result.divergingEpoch !== null ||
    result.preferredReadReplica !== -1 ||
    result.highWatermark !== cached.highWatermark ||
    result.logStartOffset !== cached.logStart
  // Reset the high watermark after an error, so the next successful result is sent.
  cached.highWatermark = result.errorCode === 0 ? result.highWatermark : -1
  cached.logStart = result.logStartOffset
  if (result.bytes > 0) {
    // Move partitions with data to the end, so full responses do not starve the others.
    session.partitions.delete(name)
    session.partitions.set(name, cached)
  }
  return hasChanged
}
