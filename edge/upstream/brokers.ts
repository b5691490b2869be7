// The HTTP ports of brokers, any of which may answer. The one that answered last is asked first;
// when it does not answer, or can do nothing with the request now, the next one is. A request that
// changes something goes on only while it is certain that nobody has taken it. A broker that hangs
// is found out by its pulse, long before a deadline, and left alone for a while.
import { assert, must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { dueCall, type Call } from '../../src/ports/upstream.ts'
import { TIME_LEFT } from '../deadline.ts'
import { errorOf } from './answers.ts'
import type { Answer } from './answers.ts'
import { Pulse } from './pulse.ts'
import { watchedBody } from './watched-body.ts'

/** An HTTP client, as every runtime has it. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>

/** Brokers take half a minute at most for an append; who takes longer does not answer. */
const CHANGE_MS = 35_000
/**
 * Health checks in a row without an answer after which a broker is taken for one that hangs: where
 * somebody else can answer, and where nobody can. A busy one may miss some.
 */
const MISSES_MAX = 2
const MISSES_MAX_ALONE = 4
/** So many more are missed before a question that changes something is given up. */
const PATIENCE_OF_CHANGE = 2
/** What is left for a broker of the time that its gateway has, so that it can say what is wrong. */
const TIME_SHARE = 0.9

/** One request, for any broker. */
export interface Question {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  /** Path and query. */
  readonly path: string
  readonly type?: string
  /** Further headers, by lower-case name. */
  readonly more?: Readonly<Record<string, string>>
  /** Whether the answer may never end: it is given once it begins. */
  readonly isOpen?: boolean
  readonly body?: Uint8Array | string
  /** What the answer may take longer than others, because it waits for something. */
  readonly waitMs?: number
  /** Who asks, and by when. */
  readonly call: Call
}

/** One broker. */
interface Peer {
  readonly url: string
  readonly pulse: Pulse
}

/** How it is said that nobody was there: by Node, by Bun, and by Deno. */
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
  // Of a Worker whose request may send no more.
  'Too many subrequests',
]

/** The brokers by their addresses. */
export class Brokers {
  readonly #peers: readonly Peer[]
  readonly #fetch: Fetch
  readonly #clock: Clock
  /** Index of the one that answered last. */
  #first = 0

  /** `hasStandIn` tells that somebody else answers what brokers do not. */
  constructor(urls: readonly string[], fetch: Fetch, clock: Clock, hasStandIn: boolean) {
    assert(urls.length > 0, 'An upstream has an address')
    const missesMax = hasStandIn || urls.length > 1 ? MISSES_MAX : MISSES_MAX_ALONE
    this.#peers = urls.map((given) => {
      const url = given.replace(/\/+$/, '')
      const check = async (signal: AbortSignal): Promise<void> => {
        const { body } = await fetch(`${url}/healthz`, { signal })
        await body?.cancel()
      }
      return { url, pulse: new Pulse(clock, check, missesMax) }
    })
    this.#fetch = fetch
    this.#clock = clock
  }

  /** The first answer that is none of "ask another". Throws what it says if that is an error. */
  async ask(question: Question): Promise<Answer> {
    const changes = question.method !== 'GET'
    const first = this.#first
    let failure: unknown = null
    const { call, waitMs } = question
    const due = dueCall(call, this.#clock.monotonicMs(), waitMs)
    for (let i = 0; i < this.#peers.length; i++) {
      const index = (first + i) % this.#peers.length
      try {
        const peer = must(this.#peers[index], 'address')
        const answer = await this.#askOne(peer, question, due.deadlineMs)
        if (answer.status >= 400) throw errorOf(answer, changes)
        this.#first = index
        return answer
      } catch (error) {
        if (call.signal?.aborted === true) {
          throw new OperatingError('closed', 'The request was given up', error)
        }
        if (!mayAskAnother(error)) throw error
        failure ??= error
      }
    }
    throw failure
  }

  async #askOne({ url, pulse }: Peer, question: Question, deadlineMs: number): Promise<Answer> {
    const { method, path, type, body, waitMs = 0, call } = question
    const isChange = method !== 'GET'
    if (pulse.isSilent && !(await pulse.isBack())) throw unanswered(url, HANGS)
    const ending = new AbortController()
    const end = (): void => ending.abort()
    let why: string | null = null
    const giveUp = (reason: string): void => {
      why = reason
      end()
    }
    if (call.signal?.aborted === true) end()
    call.signal?.addEventListener('abort', end)
    const leftMs = isChange ? CHANGE_MS : Math.max(deadlineMs - this.#clock.monotonicMs(), 0)
    const late = (): void => giveUp(`has not answered within ${Math.round(leftMs)} ms`)
    const cancel = this.#clock.after(leftMs, late)
    const patience = isChange ? PATIENCE_OF_CHANGE : 0
    const unwatch = pulse.watch(patience, waitMs, () => giveUp(HANGS))
    try {
      const response = await this.#fetch(url + path, {
        method,
        signal: ending.signal,
        headers: {
          ...question.more,
          ...(type !== undefined && { 'content-type': type }),
          ...(!isChange && { [TIME_LEFT]: timeLeft(leftMs - waitMs) }),
        },
        // Batches lie in memory of one thread.
        ...(body === undefined ? {} : { body: body as string | Uint8Array<ArrayBuffer> }),
      })
      pulse.heard()
      const { status, headers } = response
      if (question.isOpen === true && response.ok) {
        const coming = response.body && watchedBody(response.body, this.#clock)
        return { status, headers, body: new Uint8Array(0), coming }
      }
      return { status, headers, body: new Uint8Array(await response.arrayBuffer()) }
    } catch (error) {
      if (isChange && !wasNeverSent(error)) {
        const text = `The broker at ${hostOf(url)} may have done it, but did not answer`
        throw new OperatingError('fenced', text, error)
      }
      throw unanswered(url, why ?? 'is not reached', error)
    } finally {
      cancel()
      unwatch()
      call.signal?.removeEventListener('abort', end)
    }
  }
}

const HANGS = 'does not answer'

const unanswered = (url: string, why: string, cause?: unknown): OperatingError =>
  new OperatingError('retry', `The broker at ${hostOf(url)} ${why}: try again later`, cause)

/** An address without what else may stand in its URL. */
const hostOf = (url: string): string => url.replace(/^https?:\/\/(?:[^/]*@)?([^/]*).*$/, '$1')

const timeLeft = (leftMs: number): string => String(Math.max(Math.round(leftMs * TIME_SHARE), 0))

/** What a broker says of what another one keeps. */
const ELSEWHERE: readonly number[] = [
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
]

/** Whether nothing was done, and another broker could. */
const mayAskAnother = (error: unknown): boolean =>
  error instanceof KafkaError
    ? ELSEWHERE.includes(error.code)
    : error instanceof OperatingError && error.kind === 'retry'

/** Whether a failure of `fetch` says that no connection was made. */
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
