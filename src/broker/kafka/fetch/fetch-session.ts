// Incremental fetch sessions (KIP-227). Within a session, requests and responses list only the
// partitions that changed. Sessions live in a bounded LRU cache. A client whose session was evicted
// gets FETCH_SESSION_ID_NOT_FOUND and starts a new one. A session lists topics, so only its owner
// can use or close it.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { FetchRequest } from '../../../wire/messages/01-fetch.ts'
import type { FetchedPartition } from '../../../wire/fast/fetch-response.ts'
import type { FetchTarget, PartitionFetch } from './fetch-part.ts'
import { SessionPartitions } from './session-partitions.ts'

const INITIAL_EPOCH = 0
const FINAL_EPOCH = -1
const EPOCH_MAX = 2147483647

/** A fetch request resolved against its session. */
export interface SessionFetch {
  /** 0, or the error that fails the whole fetch. */
  readonly code: number
  /** Session id for the response, or 0 for none. */
  readonly id: number
  /** Partitions to read, in the client's order. Idle partitions are left out. */
  readonly targets: readonly FetchTarget[]
  /** Returns the session's partitions. Null without a session, or once a later fetch has it. */
  partitions(): SessionPartitions | null
  /** Returns false if an incremental response should omit this unchanged partition. */
  shouldInclude(part: PartitionFetch, result: FetchedPartition): boolean
}

interface Session {
  readonly id: number
  readonly principal: string
  nextEpoch: number
  readonly partitions: SessionPartitions
}

const sessionless = (targets: readonly FetchTarget[], code = 0): SessionFetch => ({
  code,
  id: 0,
  targets,
  partitions: () => null,
  shouldInclude: () => true,
})

const failed = (code: number): SessionFetch => sessionless([], code)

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
      if (session !== undefined) this.#close(session)
      const targets = targetsOf(request)
      if (sessionEpoch === FINAL_EPOCH || targets.length === 0) return sessionless(targets)
      return this.#create(targets, usesIds, principal)
    }
    if (session === undefined) return failed(ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
    if (session.partitions.usesIds !== usesIds)
      return failed(ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR)
    if (session.nextEpoch !== sessionEpoch) return failed(ErrorCode.INVALID_FETCH_SESSION_EPOCH)
    session.nextEpoch = sessionEpoch === EPOCH_MAX ? 1 : sessionEpoch + 1
    this.#sessions.delete(sessionId)
    this.#sessions.set(sessionId, session)
    return this.#continue(session, request)
  }

  #create(targets: readonly FetchTarget[], usesIds: boolean, principal: string): SessionFetch {
    if (this.#sessionsMax <= 0) return sessionless(targets)
    for (const oldest of this.#sessions.values()) {
      if (this.#sessions.size < this.#sessionsMax) break
      this.#close(oldest)
    }
    const partitions = new SessionPartitions(usesIds)
    const session: Session = { id: this.#newId(), principal, nextEpoch: 1, partitions }
    for (const target of targets) partitions.upsert(target)
    this.#sessions.set(session.id, session)
    return fetchOf(session, true)
  }

  #continue(session: Session, request: FetchRequest): SessionFetch {
    const { partitions } = session
    for (const topic of request.forgottenTopicsData) {
      for (const index of topic.partitions) partitions.forget(topic, index)
    }
    for (const target of targetsOf(request)) partitions.upsert(target)
    if (partitions.size > 0) return fetchOf(session, false)
    this.#close(session)
    return sessionless([])
  }

  #close(session: Session): void {
    this.#sessions.delete(session.id)
    session.nextEpoch = FINAL_EPOCH
    session.partitions.wakeAll()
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

/** Starts the session's next fetch. The response to a full fetch lists every partition. */
function fetchOf(session: Session, isFull: boolean): SessionFetch {
  const { id, nextEpoch, partitions } = session
  return {
    code: 0,
    id,
    targets: partitions.begin(),
    partitions: () => (session.nextEpoch === nextEpoch ? partitions : null),
    shouldInclude: (part, result) =>
      partitions.record(part, result, part.mayIdle && session.nextEpoch === nextEpoch) || isFull,
  }
}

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
