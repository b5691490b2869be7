// Sends HTTP requests to a gateway, with retries and backoff. Retried requests must be idempotent.
// An idle connection is aborted after a minute, because a connection can fail silently.
import { StratalogError, isRetriable } from './error.ts'

/** How to reach a gateway. */
export interface ConnectOptions {
  /** The gateway's URL, optionally with a path. In a browser it may be relative. */
  readonly url: string
  /**
   * An API key or a JWT. A function is called before every request, so it can refresh the token.
   */
  readonly token?: string | (() => string | Promise<string>)
  /** A user of a secured cluster, instead of a token. */
  readonly login?: { readonly user: string; readonly password: string }
  /** Replaces the global `fetch`. It must honour `init.signal`. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>
  /** False lets records overtake earlier ones that are still in the intake. Defaults to true. */
  readonly ordered?: boolean
  /** Called before a read returns a topic that no broker has confirmed. It may be a deleted one. */
  readonly onUnconfirmed?: (path: string) => void
}

/** A request. */
export interface RequestOptions {
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array<ArrayBuffer>
  readonly signal?: AbortSignal | undefined
}

/** A request that is retried. */
export interface RetriedRequest extends RequestOptions {
  /** Defaults to `RETRIES_MAX`. */
  readonly retriesMax?: number
  readonly onRetry?: ((error: StratalogError) => void) | undefined
}

/** Maximum retries of a request. They take about half a minute. */
export const RETRIES_MAX = 10
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 10_000
const RETRY_AFTER_MS_MAX = 60_000
/** Idle timeout. Streams send a heartbeat every 15 s. */
const IDLE_TIMEOUT_MS = 60_000

/** A response whose body is still streaming. */
export interface OpenResponse {
  readonly response: Response
  /** Awaits a part of the body. Throws StratalogError on a network error or the idle timeout. */
  receive<T>(part: Promise<T>): Promise<T>
  /** Aborts the response. */
  abort(): void
}

/** Sends requests to one gateway. */
export class Transport {
  /** The prefix of the gateway's paths. */
  readonly url: string
  readonly #options: ConnectOptions

  /** Throws TypeError for an invalid URL. */
  constructor(options: ConnectOptions) {
    this.#options = options
    this.url = baseOf(options.url)
  }

  /** Sends a request with retries. Returns its JSON body, or null for status 204. */
  async json<T>(path: string, options: RetriedRequest = {}): Promise<T> {
    const { retriesMax = RETRIES_MAX, onRetry, ...request } = options
    for (let retries = 0; ; retries++) {
      try {
        const { response, receive } = await this.open(path, request)
        return (response.status === 204 ? null : await receive(response.json())) as T
      } catch (error) {
        if (!isRetriable(error) || retries >= retriesMax) throw error
        onRetry?.(error)
        await backOff(retries, request.signal, error)
        request.signal?.throwIfAborted()
      }
    }
  }

  /** Sends a request once. Throws StratalogError unless the status is 2xx. */
  async open(path: string, { signal, headers, ...rest }: RequestOptions): Promise<OpenResponse> {
    const { fetch: send = fetch } = this.#options
    const all = await authorized(this.#options, headers)
    const end = new AbortController()
    const receive = async <T>(part: Promise<T>): Promise<T> => {
      const timer = setTimeout(() => end.abort(), IDLE_TIMEOUT_MS)
      try {
        return await part
      } catch (cause) {
        signal?.throwIfAborted()
        throw new StratalogError(
          0,
          {
            type: 'urn:stratalog:problem:unreachable',
            detail: 'The gateway does not answer in full: see the cause.',
          },
          { cause },
        )
      } finally {
        clearTimeout(timer)
      }
    }
    const either = signal === undefined ? end.signal : AbortSignal.any([signal, end.signal])
    const response = await receive(send(this.url + path, { ...rest, headers: all, signal: either }))
    if (!response.ok) throw errorOf(response, await receive(response.json()).catch(() => null))
    if (response.headers.get('stratalog-unconfirmed')) this.#options.onUnconfirmed?.(path)
    return { response, receive, abort: () => end.abort() }
  }
}

/** Returns the prefix of a gateway's paths. Throws TypeError for an invalid URL. */
export const baseOf = (url: string): string => new Request(url).url.replace(/\/+$/, '')

/** Returns the headers with the credentials. */
export async function authorized(
  { token, login }: Pick<ConnectOptions, 'token' | 'login'>,
  headers: RequestOptions['headers'],
): Promise<Headers> {
  const bearer = typeof token === 'function' ? await token() : token
  const all = new Headers(headers)
  if (bearer !== undefined) all.set('authorization', `Bearer ${bearer}`)
  else if (login !== undefined) {
    const bytes = new TextEncoder().encode(`${login.user}:${login.password}`)
    all.set('authorization', `Basic ${btoa(String.fromCharCode(...bytes))}`)
  }
  return all
}

/** Returns the error for a refusal. A proxy may respond with HTML or an empty body. */
export function errorOf(response: Response, problem: unknown): StratalogError {
  const seconds = Number(response.headers.get('retry-after')) || 0
  return new StratalogError(response.status, Object(problem) as Record<string, unknown>, {
    retryAfterMs: Math.min(seconds * 1000, RETRY_AFTER_MS_MAX),
  })
}

/** Waits for Retry-After plus an exponential backoff with jitter, or until `signal` aborts. */
export function backOff(retries: number, signal?: AbortSignal, error?: unknown): Promise<void> {
  const jitter = (crypto.getRandomValues(new Uint32Array(1))[0] ?? 0) / 2 ** 32
  const retryAfterMs = error instanceof StratalogError ? error.retryAfterMs : 0
  const ms = retryAfterMs + jitter * Math.min(BACKOFF_MS * 2 ** retries, BACKOFF_MS_MAX)
  return new Promise((resolve) => {
    const done = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = setTimeout(done, ms)
    signal?.addEventListener('abort', done)
    if (signal?.aborted === true) done()
  })
}

/** The path of a topic. */
export const pathOf = (topic: string): string => `/v1/topics/${encodeURIComponent(topic)}`

/** Builds a query string from the defined values. */
export function query(
  values: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const defined = Object.entries(values).filter(([, value]) => value !== undefined)
  return `?${new URLSearchParams(defined.map(([name, value]) => [name, String(value)]))}`
}
