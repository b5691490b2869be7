// Sends single requests to one of several gateways, and turns to the next after a failure. It
// repeats only a task's request that a quota has refused. After any other failure the task starts
// again from what the cluster has committed.
import { StratalogError, isRetriable } from '../../client/error.ts'
import { authorized, baseOf, errorOf } from '../../client/transport.ts'
import type { ConnectOptions, RequestOptions } from '../../client/transport.ts'
import { ProcessorError, messageOf } from '../core/error.ts'
import { decodeText } from '../core/values.ts'
import { Alarm } from './alarm.ts'

const TIMEOUT_MS = 30_000
const PATIENCE_MAX = 4
/** After a throttle, leases get this head start. One commit can use up the quota again. */
const YIELD_MS = 2000
const THROTTLE_MS = 1000
/** Only the body tells whether a refusal with such a status lasts. */
const AMBIGUOUS = [409, 416, 422]

/** How to reach a cluster. */
export interface GatewayOptions extends Pick<ConnectOptions, 'token' | 'login' | 'fetch'> {
  /** A broker's or gateway's URL. With several, a failed one is replaced by the next. */
  readonly url: string | readonly string[]
}

/** A request. */
export interface Call extends Omit<RequestOptions, 'signal'> {
  /** Completes the sentence "Cannot …" if the request is refused. */
  readonly purpose: string
  readonly step?: string | undefined
  readonly json?: unknown
}

/** A whole response. */
export interface Reply {
  readonly headers: Headers
  readonly bytes: Uint8Array
}

interface Shared {
  readonly options: GatewayOptions
  readonly urls: readonly string[]
  /** The open requests, with the gateway that sent each. */
  readonly open: Map<AbortController, Gateway>
  turn: number
}

/** Returns an error after which the work is tried again. */
export const passing = (detail: string, cause?: unknown): StratalogError =>
  new StratalogError(0, { detail }, { cause })

/** Returns the gateway's refusal that has caused `error`, if it has this status. */
export function refusalOf(error: unknown, ...statuses: number[]): StratalogError | undefined {
  const cause = error instanceof ProcessorError ? error.cause : error
  return cause instanceof StratalogError && statuses.includes(cause.status) ? cause : undefined
}

const rootOf = (error: unknown): unknown =>
  error instanceof Error && error.cause !== undefined ? rootOf(error.cause) : error

/** Turns a 404 into null. */
export function orMissing(error: unknown): null {
  if (refusalOf(error, 404) === undefined) throw error
  return null
}

/** Throws a StratalogError if another attempt may succeed, and else a ProcessorError. */
export class Gateway {
  readonly #shared: Shared
  readonly #timeoutMs: number
  readonly #isTask: boolean
  /** Each timeout doubles the next, so that a slow cluster is not taken for a silent one. */
  #patience = 1
  #isClosed = false

  /** A child has the addresses of its parent, and can be closed by itself. */
  constructor(from: GatewayOptions | Gateway, timeoutMs: number = TIMEOUT_MS, isTask = false) {
    this.#isTask = isTask
    this.#timeoutMs = timeoutMs
    if (from instanceof Gateway) this.#shared = from.#shared
    else {
      const urls = [from.url].flat().map(baseOf)
      if (urls.length === 0) throw new TypeError('A processor needs a url')
      this.#shared = { options: from, urls, open: new Map(), turn: 0 }
    }
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Ends the open requests and refuses new ones. */
  close(): void {
    this.#isClosed = true
    for (const [request, sender] of this.#shared.open)
      if (sender === this) request.abort(passing('The gateway has not answered in time'))
  }

  async json<T>(path: string, call: Call): Promise<T> {
    const { bytes } = await this.send(path, call)
    return JSON.parse(decodeText(bytes) || 'null') as T
  }

  /** An optional request is given up after a short wait for a quota. */
  async send(path: string, call: Call, isOptional = false): Promise<Reply> {
    for (;;) {
      try {
        return await this.#attempt(path, call)
      } catch (error) {
        const throttle = refusalOf(error, 429)
        if (throttle === undefined || !this.#isTask) throw error
        const untilMs = Date.now() + throttle.retryAfterMs + YIELD_MS
        while (!this.#isClosed && Date.now() < untilMs) {
          await new Alarm().sleep(THROTTLE_MS)
          if (isOptional) throw error
        }
      }
    }
  }

  async #attempt(path: string, call: Call): Promise<Reply> {
    if (this.#isClosed) throw passing('The gateway has not answered in time')
    const { purpose, step, json, ...request } = call
    const { options, urls, open, turn } = this.#shared
    const { fetch: send = fetch } = options
    const end = new AbortController()
    const startMs = Date.now()
    const timer = setTimeout(() => {
      this.#patience = Math.min(PATIENCE_MAX, 2 * this.#patience)
      end.abort(passing('The gateway has not answered in time'))
    }, this.#timeoutMs * this.#patience)
    const headers = { 'content-type': 'application/json' }
    const content =
      json === undefined ? {} : { method: 'POST', headers, body: JSON.stringify(json) }
    open.set(end, this)
    try {
      const init = { ...content, ...request, signal: end.signal }
      const response = await send(`${urls[turn % urls.length]}${path}`, {
        ...init,
        headers: await authorized(options, init.headers),
      })
      if (!response.ok) throw errorOf(response, await response.json().catch(() => null))
      const bytes = new Uint8Array(await response.arrayBuffer())
      if (Date.now() - startMs < this.#timeoutMs / 2) this.#patience = 1
      return { headers: response.headers, bytes }
    } catch (cause) {
      // The network has failed, or the user's function for a token.
      const error =
        cause instanceof StratalogError
          ? cause
          : passing(`Cannot reach the gateway: ${messageOf(rootOf(cause))}`, cause)
      const { status, detail, type } = error
      if (isRetriable(error)) this.#leave(turn, error)
      // A topic may be missing only at this broker. The next check of the topics decides.
      if (isRetriable(error) || status === 404) throw error
      if (type === 'about:blank' && (end.signal.aborted || AMBIGUOUS.includes(status)))
        throw passing(`Cannot ${purpose}: ${detail}`)
      const remedy = status === 401 ? " Set the processor's 'token' or 'login'." : ''
      const subject = step === undefined ? 'Cannot' : `Step ${step} cannot`
      throw new ProcessorError(`${subject} ${purpose}: ${detail}${remedy}`, { step }, error)
    } finally {
      clearTimeout(timer)
      open.delete(end)
    }
  }

  #leave(turn: number, error: StratalogError): void {
    const shared = this.#shared
    if (this.#isClosed || shared.turn !== turn || shared.urls.length === 1) return
    shared.turn++
    // The other requests to a silent gateway would each wait for their own timeout.
    if (error.status === 0) for (const request of shared.open.keys()) request.abort(error)
  }
}
