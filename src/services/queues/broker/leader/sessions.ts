// Share sessions (KIP-932). A session remembers the partitions that a member fetches from this
// broker, and numbers its requests. Epoch 0 opens or replaces it, and epoch -1 closes it. It also
// ends with its connection. The member's locks end with the session, unless a new one replaces it.
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { Holder, Verdict } from './deliverer.ts'
import { nameOf } from './partitions.ts'

/** The epochs that open and close a session. */
export const OPENING = 0
export const CLOSING = -1
const EPOCH_MAX = 2 ** 31 - 1
/** Maximum partitions in all sessions together. */
const PARTITIONS_MAX = 250_000

const NOT_FOUND: Verdict = {
  code: ErrorCode.SHARE_SESSION_NOT_FOUND,
  message: 'The member has no share session here: open one with epoch 0',
}
const FULL: Verdict = {
  code: ErrorCode.SHARE_SESSION_LIMIT_REACHED,
  message: 'The broker has too many share sessions or partitions in them: retry later',
}

/** The error for a request out of order. */
export const WRONG_EPOCH: Verdict = {
  code: ErrorCode.INVALID_SHARE_SESSION_EPOCH,
  message: 'The share session expects another epoch: open a new one with epoch 0',
}

/** A partition of a session. */
export interface SessionPartition extends Target {
  /** The next response lists it even without records, because it is new or had an error. */
  isDue: boolean
}

/** One member's session. */
export interface Session extends Holder {
  readonly partitions: Map<string, SessionPartition>
  /** Ends the member's waiting fetch. */
  readonly ending: AbortController
  /** The epoch of the next request. */
  epoch: number
  fetches: number
  /** The connection of the latest request. */
  connection: AbortSignal
}

/** The part of a request that concerns its session. */
export interface SessionRequest extends Holder {
  readonly epoch: number
  /** Aborts when the connection closes. */
  readonly connection: AbortSignal
  readonly added: readonly Target[]
  readonly forgotten: readonly Target[]
}

/** The sessions of one broker, by holder. */
export class QueueSessions {
  readonly #sessions = new Map<string, Session>()
  readonly #byConnection = new WeakMap<AbortSignal, Set<Session>>()
  readonly #sessionsMax: number
  readonly #onDisconnect: (session: Session) => void
  #partitions = 0

  constructor(sessionsMax: number, onDisconnect: (session: Session) => void) {
    this.#sessionsMax = sessionsMax
    this.#onDisconnect = onDisconnect
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Returns the session of a request, advanced to the next epoch, or the request's error. */
  begin(request: SessionRequest): Session | Verdict {
    const { groupId, holder, epoch, connection, added } = request
    let session = this.#sessions.get(holder)
    if (connection.aborted) return NOT_FOUND
    if (epoch === OPENING) {
      if (session !== undefined) this.#remove(session)
      if (this.#sessions.size >= this.#sessionsMax) return FULL
      const ending = new AbortController()
      session = { groupId, holder, partitions: new Map(), ending, epoch, fetches: 0, connection }
    }
    if (session === undefined) return NOT_FOUND
    if (epoch === CLOSING) {
      this.#remove(session)
      return session
    }
    if (epoch !== session.epoch) return WRONG_EPOCH
    const { partitions } = session
    const fresh = added.filter((target) => !partitions.has(nameOf(target)))
    if (this.#partitions + fresh.length > PARTITIONS_MAX) return FULL
    this.#partitions -= partitions.size
    for (const target of fresh) partitions.set(nameOf(target), { ...target, isDue: true })
    for (const target of request.forgotten) partitions.delete(nameOf(target))
    this.#partitions += partitions.size
    session.epoch = epoch === EPOCH_MAX ? 1 : epoch + 1
    this.#sessions.set(holder, session)
    this.#attach(session, connection)
    return session
  }

  #attach(session: Session, connection: AbortSignal): void {
    if (session.connection !== connection) this.#detach(session)
    session.connection = connection
    const known = this.#byConnection.get(connection)
    const sessions = (known ?? new Set<Session>()).add(session)
    if (known !== undefined) return
    this.#byConnection.set(connection, sessions)
    connection.addEventListener('abort', () => {
      for (const lost of sessions) {
        this.#remove(lost)
        this.#onDisconnect(lost)
      }
    })
  }

  #detach(session: Session): void {
    this.#byConnection.get(session.connection)?.delete(session)
  }

  #remove(session: Session): void {
    this.#detach(session)
    this.#sessions.delete(session.holder)
    this.#partitions -= session.partitions.size
    session.ending.abort()
  }
}
