// Sends the console's requests. Every failure becomes an ApiError that a person can read. Paths are
// resolved against the page, so the console also works below a proxy's path prefix.
import { createStore, type Store } from './store.ts'
import { queryText, type Query } from './url.ts'

export { url } from './url.ts'

/** A problem response (RFC 9457), or a network failure with status 0. */
export class ApiError extends Error {
  override name = 'ApiError'
  readonly status: number
  /** The last segment of the problem's type, such as `unknown-topic`. */
  readonly type: string
  readonly title: string
  /** The whole document, with its extension members. */
  readonly problem: Readonly<Record<string, unknown>>

  constructor(status: number, problem: Readonly<Record<string, unknown>>) {
    const text = (name: string): string | undefined =>
      typeof problem[name] === 'string' ? problem[name] : undefined
    super(text('detail') ?? text('message') ?? 'Its log may say why.')
    this.status = status
    this.type = text('type')?.split(':').at(-1) ?? ''
    this.title = text('title') ?? `The server answered ${status}`
    this.problem = problem
  }

  /** Whether the same request may succeed later. */
  get isTransient(): boolean {
    return [0, 429, 502, 503, 504].includes(this.status)
  }
}

/** The options of a request. */
export interface RequestOptions {
  /** Defaults to GET. */
  readonly method?: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE'
  readonly query?: Query
  /** A body to send as JSON. */
  readonly json?: unknown
  readonly body?: BodyInit
  readonly headers?: Readonly<Record<string, string>>
  readonly signal?: AbortSignal | undefined
  /** Error statuses to return as responses. */
  readonly allow?: readonly number[]
  /** Marks a POST that changes nothing. */
  readonly isRead?: boolean
  /** Leaves out the session's credential. */
  readonly isPublic?: boolean
}

/** The session's part in every request. */
export const credentials: {
  /** Returns the headers that identify the person. */
  headers: () => Readonly<Record<string, string>>
  /** Resolves once those headers are current. Throws an ApiError if they cannot be renewed. */
  ready: () => Promise<void>
  /** Is called after a 401, before the request fails. */
  refused: (error: ApiError) => void
} = { headers: () => ({}), ready: () => Promise.resolve(), refused: () => undefined }

/** Whether the last request failed to reach the server. */
export const isAway: Store<boolean> = createStore(false)

/** Sends a request. Throws an ApiError, or the signal's reason. Paths start with a slash. */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', query = {}, json, signal = null, allow = [], isPublic = false } = options
  // A browser would resolve such a name, and so send the request to another resource.
  if (/^[^?]*\/\.\.?([/?]|$)/.test(path)) {
    const detail = 'A URL cannot hold the names . and .., so use the command line.'
    throw new ApiError(400, { title: 'This name is out of reach', detail })
  }
  const type = json === undefined ? {} : { 'content-type': 'application/json' }
  if (!isPublic) await credentials.ready()
  const headers = { ...(!isPublic && credentials.headers()), ...type, ...options.headers }
  const body = json === undefined ? (options.body ?? null) : JSON.stringify(json)
  const target = `.${path}${queryText(query)}`
  // Under the page's own policy some browsers send `Origin: null`, which the gateway refuses.
  const init = { method, headers, body, signal, referrerPolicy: 'same-origin' } as const
  const response = await fetch(target, init).catch(() => {
    throw unreachable(options)
  })
  isAway.set(false)
  if (response.ok || allow.includes(response.status)) return response
  const problem: unknown = await response.json().catch(() => null)
  const error = new ApiError(response.status, { ...(problem as object | null) })
  if (error.status === 401) credentials.refused(error)
  throw error
}

/** Sends a request and returns its JSON, or undefined for an empty response. */
export async function api<T = void>(path: string, options: RequestOptions = {}): Promise<T> {
  const response = await request(path, options)
  const text = await response.text().catch(() => {
    throw unreachable(options)
  })
  return (text === '' ? undefined : JSON.parse(text)) as T
}

function unreachable({ signal, method = 'GET', isRead }: RequestOptions): ApiError {
  signal?.throwIfAborted()
  isAway.set(true)
  const detail =
    method === 'GET' || isRead
      ? 'It may be restarting, or out of reach.'
      : 'The request may have been carried out. Check before you repeat it.'
  return new ApiError(0, { type: 'unreachable', title: 'The server does not answer', detail })
}

/** Converts anything that was thrown. */
export const asApiError = (error: unknown): ApiError =>
  error instanceof ApiError
    ? error
    : new ApiError(-1, {
        title: 'That did not work',
        detail: error instanceof Error ? error.message : String(error),
      })
