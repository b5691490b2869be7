// Hooks that load data and run actions. A load is aborted when its view closes, is retried after a
// transient failure, and pauses while the tab is hidden.
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks'
import { api, ApiError, asApiError, isAway } from './api.ts'
import { createStore, useStore } from './store.ts'
import { queryText, type Query } from './url.ts'

/** The usual interval of a live view. */
export const POLL_MS = 5000
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 5000
/** A server that has lost power closes no connections, so a load needs a deadline. */
const TIMEOUT_MS = 30_000

/** Data from the server. After a transient failure it has both the error and the last data. */
export interface Resource<T> {
  readonly data: T | undefined
  readonly error: ApiError | undefined
  /** Whether the current key has had no answer yet. */
  readonly isLoading: boolean
  readonly reload: () => void
}

/** How to load. */
export interface LoadOptions {
  /** Loads again this long after each answer. */
  readonly everyMs?: number | undefined
  /** Keeps the previous key's data until the new data arrives, as a filtered list should. */
  readonly keep?: boolean
  readonly timeoutMs?: number
}

const generation = createStore(0)

/** Loads everything on the page again, as after a change or a login. */
export const reloadAll = (): void => generation.set(generation.get() + 1)

/** Calls `load` whenever `key` changes. A null key loads nothing. */
export function useLoad<T>(
  key: string | null,
  load: (signal: AbortSignal) => Promise<T>,
  { everyMs, keep = false, timeoutMs = TIMEOUT_MS }: LoadOptions = {},
): Resource<T> {
  const [state, setState] = useState<{ key?: string; data?: T | undefined; error?: ApiError }>({})
  const reloads = useMemo(() => createStore(0), [])
  const latest = useRef(load)
  latest.current = load
  // A plain effect would send the request only after the next paint.
  useLayoutEffect(() => {
    if (key === null) return undefined
    const closed = new AbortController()
    const poll = async (): Promise<void> => {
      for (let failures = 0; !closed.signal.aborted;) {
        const timeout = AbortSignal.timeout(timeoutMs)
        let waitMs = everyMs
        try {
          const data = await latest.current(AbortSignal.any([closed.signal, timeout]))
          if (closed.signal.aborted) return
          setState({ key, data })
          failures = 0
        } catch (cause) {
          if (closed.signal.aborted) return
          const error = timeout.aborted ? timedOut() : asApiError(cause)
          const { isTransient } = error
          // A view stays as it is behind the login form, so that it keeps what was typed.
          const keeps = isTransient || error.status === 401
          setState((old) => ({ key, error, data: keeps && old.key === key ? old.data : undefined }))
          if (isTransient) waitMs = Math.min(RETRY_MS_MIN * 2 ** failures++, RETRY_MS_MAX)
          else if (error.status === 401 || error.status === 403) return
        }
        if (waitMs === undefined) return
        await pause(waitMs, closed.signal)
      }
    }
    void poll()
    return () => closed.abort()
  }, [key, everyMs, useStore(reloads), useStore(generation)])
  const isCurrent = state.key === key
  return {
    data: isCurrent || (keep && key !== null) ? state.data : undefined,
    error: isCurrent ? state.error : undefined,
    isLoading: key !== null && !isCurrent,
    reload: () => reloads.set(reloads.get() + 1),
  }
}

/** Gets JSON from `path`. A null path loads nothing. */
export function useApi<T>(
  path: string | null,
  options: LoadOptions & { readonly query?: Query } = {},
): Resource<T> {
  const key = path === null ? null : path + queryText(options.query ?? {})
  return useLoad(key, (signal) => api<T>(key ?? '', { signal }), options)
}

function timedOut(): ApiError {
  isAway.set(true)
  const detail = 'It may be overloaded, or out of reach.'
  return new ApiError(0, { type: 'unreachable', title: 'The server does not answer', detail })
}

/** Resolves after `ms`, once the tab is visible. Resolves at once when `signal` aborts. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', end)
      signal.removeEventListener('abort', end)
      resolve()
    }
    const timer = setTimeout(() => {
      if (document.hidden) document.addEventListener('visibilitychange', end)
      else end()
    }, ms)
    signal.addEventListener('abort', end)
    if (signal.aborted) end()
  })
}

/** Something that a person starts, such as a deletion. */
export interface Action<A extends unknown[]> {
  /** Never throws, and does nothing while the previous run lasts. */
  readonly run: (...args: A) => void
  readonly isBusy: boolean
  readonly error: ApiError | undefined
}

/** Tracks the runs of `act`. A failed run is not retried. */
export function useAction<A extends unknown[]>(act: (...args: A) => unknown): Action<A> {
  const [error, setError] = useState<ApiError>()
  const busy = useMemo(() => createStore(false), [])
  const run = async (args: A): Promise<void> => {
    if (busy.get()) return
    busy.set(true)
    setError(undefined)
    try {
      await act(...args)
    } catch (cause) {
      setError(asApiError(cause))
    }
    busy.set(false)
  }
  return { run: (...args) => void run(args), isBusy: useStore(busy), error }
}

/** Returns `value` once it has stayed the same for `ms`. Use it for text that starts a request. */
export function useDebounced<T>(value: T, ms = 200): T {
  const [settled, setSettled] = useState(value)
  useEffect(() => {
    const timer = setTimeout(() => setSettled(() => value), ms)
    return () => clearTimeout(timer)
  }, [value, ms])
  return settled
}
