// Runs an operation on the broker that leads its partition, and repeats it through a failover.
// The metadata image names the leader. An operation travels at most one hop: a broker that does
// not lead rejects it, and the origin tries again when its image changes.
//
// A write whose outcome is unknown is repeated only if it is idempotent. From then on it ends in
// success or in `fenced`, because a later rejection says nothing about the earlier attempt.
//
// Operations wait for a failover, but not through a longer outage. They then get one attempt, so
// that a gateway can turn to the bucket at once.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../base/errors.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import { backoffMs } from '../../flow/backoff.ts'
import { FAILOVER_RETRY } from '../../flow/retry-policies.ts'
import { failureOf, type PeerMethod } from '../../peer/calls.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import { QUERY_TIMEOUT_MS, type Call, type CallWithDeadline } from '../../ports/upstream.ts'
import type { Input } from '../../wire/schema.ts'
import { APPEND_MAX_MS, DRAIN_MS } from './appends.ts'
import { hasCode, unknownPartition, unknownTopic, type Target } from './partition-lookup.ts'
import type { Waits } from './waits.ts'

/** How long an operation waits for a new leader. */
const FAILOVER_MS = 5_000
/** How long after its last failure a partition counts as having no leader. */
const OUTAGE_MS = 30_000
/** Maximum number of remembered outages. A full table is cleared. */
const OUTAGES_MAX = 10_000
/** Time for a replaced leader to report the outcome of a write. */
const REPLACED_GRACE_MS = 500
/** Time past the deadline in which the leader can still report its own cause. */
const RESPONSE_GRACE_MS = 250

/** Rejections that end when the failover does. Nothing was applied. */
const MOVING: readonly number[] = [
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
]

/** The kinds of operations, with the time after which no attempt starts. */
const TIMEOUTS_MS = {
  query: QUERY_TIMEOUT_MS,
  write: APPEND_MAX_MS,
  'idempotent write': APPEND_MAX_MS,
  /** A write that only its caller repeats. */
  'single attempt': 10_000,
}

/** One operation, in its local and its forwarded form. */
export interface Operation<T> {
  readonly kind: keyof typeof TIMEOUTS_MS
  local(target: Target): Promise<T>
  /** `send` calls the leader. `leftMs` is the time until the deadline. */
  remote(
    send: <Q, R>(method: PeerMethod<Q, R>, request: Input<Q>) => Promise<R>,
    target: Target & { readonly leftMs: number },
  ): Promise<T>
}

/** Dependencies of Router. */
export interface RouterDeps {
  readonly member: Pick<ClusterMember, 'peers' | 'image' | 'isIsolatedFor'>
  readonly clock: Clock
  readonly waits: Waits
  /** Counts the calls to other brokers. */
  readonly forwarded: Counter
}

/** Sends operations to partition leaders. */
export class Router {
  readonly #deps: RouterDeps
  /** One check for each operation that is forwarded or backing off. */
  readonly #watchers = new Set<() => void>()
  readonly #calls = new Set<Promise<unknown>>()
  /** The outages that have outlasted a failover, and when each is forgotten. */
  readonly #outages = new Map<string, number>()

  constructor(deps: RouterDeps) {
    this.#deps = deps
  }

  /** Call this after every change of the image. */
  changed(): void {
    for (const check of [...this.#watchers]) check()
  }

  /** Ends the forwarded calls of a stopping broker. Writes get as long as local ones. */
  async drain(): Promise<void> {
    this.changed()
    await Promise.allSettled(this.#calls)
  }

  /** Returns the result of the first successful attempt. A repeated write ignores `deadlineMs`. */
  async run<T>(target: Target, call: Call, operation: Operation<T>): Promise<T> {
    const { clock, waits, member } = this.#deps
    const { selfId } = member.peers
    const { kind } = operation
    const { signal, deadlineMs: givenMs } = call
    const isTimed = kind === 'query' || kind === 'single attempt'
    const deadlineMs = (isTimed ? givenMs : null) ?? clock.monotonicMs() + TIMEOUTS_MS[kind]
    let unknownOutcome: OperatingError | null = null
    let giveUpMs = Infinity
    for (let attempt = 1; ; attempt++) {
      const leader = this.#leaderOf(target)
      try {
        waits.check(signal)
        if (leader < 0) throw this.#leaderless(target)
        const result = await (leader === selfId
          ? operation.local(target)
          : this.#forward(target, leader, { ...call, deadlineMs }, operation))
        if (this.#outages.size > 0) this.#outages.delete(this.#outageKey(target, kind))
        return result
      } catch (error) {
        const isUnknown = error instanceof OperatingError && error.kind === 'fenced'
        if (isUnknown) unknownOutcome ??= error
        const isDown =
          leader !== selfId && error instanceof OperatingError && error.kind === 'retry'
        const mayRepeat = isUnknown ? kind !== 'write' : isDown || hasCode(error, ...MOVING)
        const nowMs = clock.monotonicMs()
        // A long poll can outlast several failovers, and each gets the full time.
        if (kind === 'query' && nowMs > giveUpMs + FAILOVER_MS / 2) giveUpMs = Infinity
        giveUpMs = Math.min(giveUpMs, nowMs + FAILOVER_MS)
        if (!mayRepeat || kind === 'single attempt') throw unknownOutcome ?? error
        if (member.image().isAlone) throw unknownOutcome ?? error
        const isOutage = this.#isOutage(this.#outageKey(target, kind), nowMs >= giveUpMs)
        if (isOutage || nowMs >= deadlineMs) throw unknownOutcome ?? error
        const untilMs = Math.min(nowMs + backoffMs(attempt, FAILOVER_RETRY), giveUpMs, deadlineMs)
        await waits.until(untilMs, signal, (wake) => this.#onReplaced(target, leader, wake))
      }
    }
  }

  /** Records a failed attempt, and returns whether waiting for a failover is pointless. */
  #isOutage(key: string, hasWaited: boolean): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    const isKnown = nowMs < (this.#outages.get(key) ?? -Infinity)
    // A broker without a quorum learns of no new leader.
    if (!hasWaited && !isKnown) return this.#deps.member.isIsolatedFor(FAILOVER_MS)
    if (!isKnown && this.#outages.size >= OUTAGES_MAX) this.#outages.clear()
    this.#outages.set(key, nowMs + OUTAGE_MS)
    return true
  }

  /**
   * Identifies an outage. It ends with a new leader epoch or a returning replica. A leader may
   * serve queries and still reject writes, so each has its own.
   */
  #outageKey({ topicId, partition }: Target, kind: keyof typeof TIMEOUTS_MS): string {
    const image = this.#deps.member.image()
    const state = image.partition(topicId, partition)
    const live = state?.copyset.filter((id) => image.isLive(id))
    return [topicId, partition, state?.leaderEpoch, live, kind === 'query'].join('/')
  }

  /** Makes one call. It ends early if the leader is replaced, because that leader may be hung. */
  async #forward<T>(
    target: Target,
    leader: number,
    { signal, deadlineMs }: CallWithDeadline,
    operation: Operation<T>,
  ): Promise<T> {
    const { clock, waits, member, forwarded } = this.#deps
    const { kind } = operation
    const attempt = new AbortController()
    const abort = (): void => attempt.abort()
    let cancelGrace: Cancel = () => undefined
    const unwatch = this.#onReplaced(target, leader, () => {
      const isLast = kind === 'idempotent write' ? waits.isClosed : kind !== 'query'
      const graceMs = waits.isClosed ? DRAIN_MS : REPLACED_GRACE_MS
      if (isLast) cancelGrace = clock.after(graceMs, abort)
      else abort()
    })
    signal?.addEventListener('abort', abort)
    const options = { deadlineMs: deadlineMs + RESPONSE_GRACE_MS, signal: attempt.signal }
    const at = { ...target, leftMs: Math.max(0, deadlineMs - clock.monotonicMs()) }
    forwarded.value++
    // The leader is another broker, so the encoder fills in the fields that a request omits.
    const call = operation.remote(
      (rpc, body) => member.peers.call(rpc, leader, body as never, options),
      at,
    )
    this.#calls.add(call)
    try {
      return await call
    } catch (error) {
      throw forwardingError(asError(error), leader, kind !== 'query', attempt.signal.aborted)
    } finally {
      this.#calls.delete(call)
      unwatch()
      cancelGrace()
      signal?.removeEventListener('abort', abort)
    }
  }

  /** Calls `run` once, as soon as `leader` does not lead the target or this broker stops. */
  #onReplaced(target: Target, leader: number, run: () => void): Cancel {
    const check = (): void => {
      const isOver = this.#deps.waits.isClosed || this.#leaderOf(target) !== leader
      if (isOver && this.#watchers.delete(check)) run()
    }
    this.#watchers.add(check)
    check()
    return () => void this.#watchers.delete(check)
  }

  #leaderOf({ topicId, partition }: Target): number {
    return this.#deps.member.image().partition(topicId, partition)?.leader ?? -1
  }

  #leaderless({ topicId, partition }: Target): KafkaError {
    const topic = this.#deps.member.image().topicById(topicId)
    if (topic === undefined) return unknownTopic()
    const copyset = topic.partitions.get(partition)?.copyset
    if (copyset === undefined) return unknownPartition()
    const text = `The partition has no leader: start its brokers (${copyset.join(', ')})`
    return new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, text)
  }
}

/** Translates the failure of a forwarded call into the errors of the Upstream port. */
function forwardingError(error: Error, leader: number, isWrite: boolean, aborted: boolean): Error {
  if (isWrite && (aborted || failureOf(error) === 'unanswered')) {
    const text = `Broker ${leader} did not respond, but may have applied the request`
    return new OperatingError('fenced', text, error)
  }
  // The leader is stopping or rejects this broker. Neither is a fault of the request.
  const isAway = error instanceof OperatingError && ['closed', 'refused'].includes(error.kind)
  if (!aborted && !isAway) return error
  return new OperatingError('retry', `Broker ${leader} is unavailable: try again later`, error)
}
