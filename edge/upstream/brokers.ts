// An HTTP client that fails over between brokers. It starts with the broker that last succeeded,
// and tries the next if that one is unreachable or cannot serve the request. A write fails over
// only if it was certainly not applied. Health checks detect a hung broker long before the
// deadline, and the client then backs off from it.
import { assert, must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { withDefaultDeadline, type Call } from '../../src/ports/upstream.ts'
import { TIME_LEFT } from '../deadline.ts'
import { errorOf } from './responses.ts'
import type { BrokerResponse } from './responses.ts'
import { HealthMonitor } from './health-monitor.ts'
import { withIdleTimeout } from './idle-timeout.ts'

/** The standard `fetch` function. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>

/** Timeout of a write. Brokers take at most 30 s for an append. */
const WRITE_TIMEOUT_MS = 35_000
/**
 * Consecutive missed health checks after which a broker counts as hung. A busy broker may miss
 * some, so the limit is higher if there is no other broker or store to fall back to.
 */
const MISSES_MAX = 2
const MISSES_MAX_ALONE = 4
/** Additional missed health checks before a write is aborted. */
const WRITE_EXTRA_MISSES = 2
/**
 * Share of the remaining time passed to the broker, so that its error arrives before the deadline.
 */
const TIME_SHARE = 0.9

/** A request that any broker can serve. */
export interface BrokerRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Path and query. */
  readonly path: string
  readonly type?: string
  /** Extra headers, by lower-case name. */
  readonly headers?: Readonly<Record<string, string>>
  /** Whether to return as soon as the headers arrive and stream the body. */
  readonly isStreaming?: boolean
  readonly body?: Uint8Array | string
  /** The long-poll time, which extends the deadline. */
  readonly waitMs?: number
  /** The caller's abort signal and deadline. */
  readonly call: Call
}

/** One broker. */
interface Peer {
  readonly url: string
  readonly health: HealthMonitor
}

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

/** Sends each request to the first broker that can serve it. */
export class Brokers {
  readonly #peers: readonly Peer[]
  readonly #fetch: Fetch
  readonly #clock: Clock
  /** Index of the broker that last succeeded. */
  #preferred = 0

  /** `hasFallback` means that a store can take over when no broker responds. */
  constructor(urls: readonly string[], fetch: Fetch, clock: Clock, hasFallback: boolean) {
    assert(urls.length > 0, 'An upstream has an address')
    const missesMax = hasFallback || urls.length > 1 ? MISSES_MAX : MISSES_MAX_ALONE
    this.#peers = urls.map((address) => {
      const url = address.replace(/\/+$/, '')
      const check = async (signal: AbortSignal): Promise<void> => {
        const { body } = await fetch(`${url}/healthz`, { signal })
        await body?.cancel()
      }
      return { url, health: new HealthMonitor(clock, check, missesMax) }
    })
    this.#fetch = fetch
    this.#clock = clock
  }

  /**
   * Returns the first successful response. Throws at once for an error that forbids failover. If
   * all brokers fail, throws the first error.
   */
  async send(request: BrokerRequest): Promise<BrokerResponse> {
    const isWrite = request.method !== 'GET'
    const first = this.#preferred
    let failure: unknown = null
    const { call, waitMs } = request
    const due = withDefaultDeadline(call, this.#clock.monotonicMs(), waitMs)
    for (let i = 0; i < this.#peers.length; i++) {
      const index = (first + i) % this.#peers.length
      try {
        const peer = must(this.#peers[index], 'address')
        const response = await this.#sendTo(peer, request, due.deadlineMs)
        if (response.status >= 400) throw errorOf(response, isWrite)
        this.#preferred = index
        return response
      } catch (error) {
        if (call.signal?.aborted === true) {
          throw new OperatingError('closed', 'The request was aborted', error)
        }
        if (!canFailOver(error)) throw error
        failure ??= error
      }
    }
    throw failure
  }

  async #sendTo(
    { url, health }: Peer,
    request: BrokerRequest,
    deadlineMs: number,
  ): Promise<BrokerResponse> {
    const { method, path, type, body, waitMs = 0, call } = request
    const isWrite = method !== 'GET'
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
    const leftMs = isWrite ? WRITE_TIMEOUT_MS : Math.max(deadlineMs - this.#clock.monotonicMs(), 0)
    const onTimeout = (): void => abortWith(`has not answered within ${Math.round(leftMs)} ms`)
    const cancel = this.#clock.after(leftMs, onTimeout)
    const extraMisses = isWrite ? WRITE_EXTRA_MISSES : 0
    const unwatch = health.watch(extraMisses, waitMs, () => abortWith(UNRESPONSIVE))
    try {
      const response = await this.#fetch(url + path, {
        method,
        signal: controller.signal,
        headers: {
          ...request.headers,
          ...(type !== undefined && { 'content-type': type }),
          ...(!isWrite && { [TIME_LEFT]: timeLeft(leftMs - waitMs) }),
        },
        // The cast is safe because batches are never backed by a SharedArrayBuffer.
        ...(body === undefined ? {} : { body: body as string | Uint8Array<ArrayBuffer> }),
      })
      health.recordResponse()
      const { status, headers } = response
      if (request.isStreaming === true && response.ok) {
        const stream = response.body && withIdleTimeout(response.body, this.#clock)
        return { status, headers, body: new Uint8Array(0), stream }
      }
      return { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
    } catch (error) {
      if (isWrite && !wasNeverSent(error)) {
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
  error instanceof KafkaError
    ? WRONG_BROKER.includes(error.code)
    : error instanceof OperatingError && error.kind === 'retry'

/** Whether a `fetch` error proves that no connection was made. */
function wasNeverSent(error: unknown): boolean {
  let cause: unknown = error
  for (let depth = 0; cause instanceof Error && depth < 4; depth++) {
    const { code } = cause as { readonly code?: unknown }
    const text = `${String(code)} ${cause.message}`
    if (NEVER_SENT.some((word) => text.includes(word))) return true
    cause = cause.cause
  }
  return false
}
