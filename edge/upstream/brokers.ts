// An HTTP client that fails over between brokers. It starts with the partition's leader or the
// broker that last succeeded, and tries the next if that one cannot serve the request. A write
// fails over only if it is idempotent or was certainly not applied. Health checks detect a hung
// broker long before the deadline, and the client then backs off from it.
//
// A gateway with a store remembers that the cluster cannot serve a partition. Its requests then
// fail at once and reach the bucket. One request a second finds out whether a leader is back.
// Reads that the bucket cannot serve always ask the brokers.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import { ROUTING } from '../../src/cluster/gateway-routing.ts'
import { isRetry } from '../../src/flow/backoff.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'
import {
  QUERY_TIMEOUT_MS,
  withDefaultDeadline,
  type Call,
  type Place,
} from '../../src/ports/upstream.ts'
import { TIME_LEFT } from '../deadline.ts'
import { errorOf, responseOfError } from './responses.ts'
import type { BrokerResponse } from './responses.ts'
import type { Fetch } from './discovery.ts'
import { withIdleTimeout } from './idle-timeout.ts'
import { Topology, type Peer, type TopologyOptions } from './topology.ts'

/** Timeout of a write. Brokers take at most 30 s for an append. */
const WRITE_TIMEOUT_MS = 35_000
/**
 * A request fails after this many brokers of a cluster have reported that they cannot serve it.
 * Each has already waited for a failover, but the first may be isolated from the leader.
 */
const REPORTS_MAX = 2
/** Additional missed health checks before a write or a stream is aborted. */
const EXTRA_MISSES = 2
/**
 * Share of the remaining time passed to the broker, so that its error arrives before the deadline.
 */
const TIME_SHARE = 0.9
const BAD_GATEWAY = 502
/** How long requests for a partition without a leader fail without asking a broker. */
const OUTAGE_MS = 1_000
/** Maximum number of remembered outages. A full table is cleared. */
const OUTAGES_MAX = 10_000
/** A Worker checks a broker before a write if it has not heard from it for this long. */
const SILENCE_MS_MAX = 2_000

/** The cluster's report that it cannot serve a partition. */
interface Outage {
  readonly error: unknown
  /** Monotonic time from which a request may ask the brokers again. */
  readonly untilMs: number
}

/** A request that any broker can serve. */
export interface BrokerRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Path and query. */
  readonly path: string
  readonly type?: string
  /** Extra headers, by lower-case name. */
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** Whether to return as soon as the headers arrive and stream the body. */
  readonly isStreaming?: boolean
  readonly body?: Uint8Array | string
  /** The partition whose leader should get the request. */
  readonly place?: Place
  /** Marks a read that only brokers can serve, whatever its method, and names who may answer. */
  readonly read?: 'leader' | 'any'
  /** Whether a write may be repeated although its outcome is unknown. */
  readonly isIdempotent?: boolean
  /** The long-poll time, which extends the deadline. The remainder is appended to the query. */
  readonly waitMs?: number
  /** The caller's abort signal and deadline. */
  readonly call: Call
}

/** Whether a request may change anything. */
export const isWrite = ({ method, read }: BrokerRequest): boolean =>
  method !== 'GET' && read === undefined

/** Error texts with which Node, Bun and Deno report that no connection was made. */
const NEVER_SENT: readonly string[] = [
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'CONNECT_TIMEOUT',
  'ConnectionRefused',
  'tcp connect error',
  'dns error',
  // A Worker has reached its subrequest limit.
  'Too many subrequests',
]

/** Error texts of a failed certificate check, which also precedes the request. */
const BAD_CERTIFICATE: readonly string[] = ['_CERT', 'CERT_', 'LEAF_SIGNATURE', 'peer certificate']
const UNTRUSTED = 'has a certificate that is expired, for another host or not signed by --tls-ca'

/** The options of Brokers. */
export interface BrokersOptions extends TopologyOptions {
  /** Marks a Worker, which cannot tell a refused connection from a lost response. */
  readonly isolated?: boolean
  /** The `broker.rack` of the brokers that this gateway takes as stand-ins for leaders. */
  readonly zone?: string | undefined
  /** Receives each `ROUTING.stores` header. */
  readonly onStores?: ((text: string) => void) | undefined
}

/** Sends each request to the first broker that can serve it. */
export class Brokers {
  readonly topology: Topology
  readonly #fetch: Fetch
  readonly #clock: Clock
  readonly #hasFallback: boolean
  readonly #isIsolated: boolean
  readonly #zone: string | undefined
  readonly #onStores: BrokersOptions['onStores']
  /** Outages by route, separately for reads and writes. */
  readonly #outages = new Map<string, Outage>()
  /** When each peer last responded. A proxy's 502 or a failed connection sets it to -Infinity. */
  readonly #respondedMs = new WeakMap<Peer, number>()

  constructor(options: BrokersOptions) {
    this.#onStores = options.onStores
    this.topology = new Topology(options)
    this.#fetch = options.fetch
    this.#zone = options.zone
    this.#clock = options.clock
    this.#hasFallback = options.hasFallback === true
    this.#isIsolated = options.isolated === true
  }

  /**
   * Returns the first successful response. Throws at once for an error that forbids failover. If
   * all brokers fail, throws the first error. An unknown outcome takes precedence in both cases.
   */
  async send(request: BrokerRequest): Promise<BrokerResponse> {
    const hasFallback = this.#hasFallback && request.place && request.read === undefined
    if (!hasFallback) return this.#sendToAny(request)
    const key = `${request.method} ${routeOf(request)}`
    const outage = this.#outages.get(key)
    if (outage !== undefined) {
      if (this.#clock.monotonicMs() < outage.untilMs) throw outage.error
      this.#remember(key, outage.error)
    }
    try {
      const response = await this.#sendToAny(request)
      this.#outages.delete(key)
      return response
    } catch (error) {
      if (isLeaderless(error)) this.#remember(key, error)
      else this.#outages.delete(key)
      throw error
    }
  }

  #remember(key: string, error: unknown): void {
    if (this.#outages.size >= OUTAGES_MAX) this.#outages.clear()
    this.#outages.set(key, { error, untilMs: this.#clock.monotonicMs() + OUTAGE_MS })
  }

  async #sendToAny(request: BrokerRequest): Promise<BrokerResponse> {
    const { method, call, waitMs, isIdempotent = false } = request
    const route = routeOf(request)
    const startMs = this.#clock.monotonicMs()
    const { deadlineMs } = withDefaultDeadline(call, startMs, waitMs)
    let attempt = request
    let failure: unknown = null
    let unknownOutcome: OperatingError | null = null
    let reports = 0
    for (const peer of this.topology.candidates(route)) {
      try {
        if (isWrite(request) && this.#mayBeDown(peer, isIdempotent)) await this.#check(peer, call)
        const response = await this.#sendTo(peer, attempt, deadlineMs)
        if (response.status >= 400) throw errorOf(response, isWrite(request))
        this.topology.served(peer, route, response.headers)
        return response
      } catch (error) {
        if (call.signal?.aborted === true) {
          throw unknownOutcome ?? new OperatingError('closed', 'The request was aborted', error)
        }
        const isUnknown = error instanceof OperatingError && error.kind === 'fenced'
        if (isUnknown) unknownOutcome ??= error
        if (isUnknown || canFailOver(error)) this.topology.failed(peer)
        if (isUnknown ? !isIdempotent : !canFailOver(error)) throw unknownOutcome ?? error
        // A cluster's own report explains more than a broker that is unreachable.
        const headers = responseOfError(error)?.headers
        const isReport = headers?.has(ROUTING.cluster) === true
        if (isReport || failure === null) failure = error
        // A broker speaks only for itself if it is isolated, or if any replica may answer.
        const isForAll = isReport && !headers.has(ROUTING.isolated) && request.read !== 'any'
        if (isForAll && ++reports === REPORTS_MAX) break
      }
      const nowMs = this.#clock.monotonicMs()
      if (nowMs >= (method === 'GET' ? deadlineMs : startMs + WRITE_TIMEOUT_MS)) break
      if (waitMs !== undefined) {
        attempt = { ...request, waitMs: Math.max(0, Math.round(startMs + waitMs - nowMs)) }
      }
    }
    throw unknownOutcome ?? failure
  }

  #mayBeDown(peer: Peer, isIdempotent: boolean): boolean {
    const respondedMs = this.#respondedMs.get(peer)
    if (respondedMs === -Infinity) return true
    if (!this.#isIsolated || isIdempotent) return false
    return this.#clock.monotonicMs() - (respondedMs ?? -Infinity) > SILENCE_MS_MAX
  }

  /**
   * Throws `retry` unless the broker answers. A tunnel reports a stopped broker with 502, and a
   * Worker sees a lost connection. Either would leave the outcome of every write unknown and keep
   * it from the intake.
   */
  async #check(peer: Peer, call: Call): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + QUERY_TIMEOUT_MS
    const request = { method: 'GET', path: '/healthz', call } as const
    const { status } = await this.#sendTo(peer, request, deadlineMs)
    if (status === BAD_GATEWAY) throw unavailable(peer.url, 'is unreachable')
  }

  async #sendTo(peer: Peer, request: BrokerRequest, deadlineMs: number): Promise<BrokerResponse> {
    const { url, health, clusterId } = peer
    const { method, path, type, body, waitMs = 0, call } = request
    const isGet = method === 'GET'
    if (health.isUnresponsive && !(await health.hasRecovered()))
      throw unavailable(url, UNRESPONSIVE)
    const controller = new AbortController()
    const abort = (): void => controller.abort()
    let abortReason: string | null = null
    const abortWith = (reason: string): void => {
      abortReason = reason
      abort()
    }
    if (call.signal?.aborted === true) abort()
    call.signal?.addEventListener('abort', abort)
    const leftMs = isGet ? Math.max(deadlineMs - this.#clock.monotonicMs(), 0) : WRITE_TIMEOUT_MS
    const onTimeout = (): void => abortWith(`has not answered within ${Math.round(leftMs)} ms`)
    const cancel = this.#clock.after(leftMs, onTimeout)
    const extraMisses = isWrite(request) ? EXTRA_MISSES : 0
    const unwatch = health.watch(extraMisses, waitMs, () => abortWith(UNRESPONSIVE))
    try {
      const wait = request.waitMs === undefined ? '' : `&waitMs=${waitMs}`
      const response = await this.#fetch(url + path + wait, {
        method,
        signal: controller.signal,
        headers: {
          ...request.headers,
          [ROUTING.route]: routeOf(request),
          ...(this.#zone !== undefined && { [ROUTING.zone]: this.#zone }),
          ...(clusterId !== null && { [ROUTING.cluster]: clusterId }),
          ...(type !== undefined && { 'content-type': type }),
          ...(isGet && { [TIME_LEFT]: timeLeft(leftMs - waitMs) }),
        },
        // The cast is safe because batches are never backed by a SharedArrayBuffer.
        ...(body === undefined ? {} : { body: body as string | Uint8Array<ArrayBuffer> }),
      })
      health.recordResponse()
      const { status, headers } = response
      const stores = headers.get(ROUTING.stores)
      if (stores !== null) this.#onStores?.(stores)
      this.#respondedMs.set(peer, status === BAD_GATEWAY ? -Infinity : this.#clock.monotonicMs())
      if (request.isStreaming === true && response.ok) {
        const watch = (onHang: () => void): Cancel => health.watch(EXTRA_MISSES, Infinity, onHang)
        const stream = response.body && withIdleTimeout(response.body, this.#clock, watch)
        return { status, headers, body: new Uint8Array(0), stream }
      }
      return { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
    } catch (error) {
      if (call.signal?.aborted !== true) this.#respondedMs.set(peer, -Infinity)
      if (mentions(error, BAD_CERTIFICATE)) throw unavailable(url, UNTRUSTED, error)
      if (isWrite(request) && !mentions(error, NEVER_SENT)) {
        const text = `The broker at ${hostOf(url)} did not answer, but may have applied the request`
        throw new OperatingError('fenced', text, error)
      }
      throw unavailable(url, abortReason ?? 'is unreachable', error)
    } finally {
      cancel()
      unwatch()
      call.signal?.removeEventListener('abort', abort)
    }
  }
}

const routeOf = ({ place }: BrokerRequest): string =>
  place === undefined ? '-' : `${place.topic}/${place.partition}`

const UNRESPONSIVE = 'does not answer'

const unavailable = (url: string, reason: string, cause?: unknown): OperatingError =>
  new OperatingError('retry', `The broker at ${hostOf(url)} ${reason}: try again later`, cause)

/** Returns the host and port of a URL, without credentials or path. */
const hostOf = (url: string): string => url.replace(/^https?:\/\/(?:[^/]*@)?([^/]*).*$/, '$1')

const timeLeft = (leftMs: number): string => String(Math.max(Math.round(leftMs * TIME_SHARE), 0))

/** Error codes that point to another broker. */
const WRONG_BROKER: readonly number[] = [
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
]

/** Whether the request was not applied and another broker might serve it. */
const canFailOver = (error: unknown): boolean =>
  error instanceof KafkaError ? WRONG_BROKER.includes(error.code) : isRetry(error)

/** Whether a cluster has reported that it has no leader, or that it has lost its controller. */
function isLeaderless(error: unknown): boolean {
  const headers = responseOfError(error)?.headers
  if (headers?.has(ROUTING.cluster) !== true || !canFailOver(error)) return false
  return error instanceof KafkaError || headers.has(ROUTING.isolated)
}

/** Whether a `fetch` error or one of its causes contains one of `words`. */
function mentions(error: unknown, words: readonly string[]): boolean {
  let cause: unknown = error
  for (let depth = 0; cause instanceof Error && depth < 4; depth++) {
    const { code } = cause as { readonly code?: unknown }
    const text = `${String(code)} ${cause.message}`
    if (words.some((word) => text.includes(word))) return true
    cause = cause.cause
  }
  return false
}
