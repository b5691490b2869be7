// Reads the streams of tails and searches, and opens them again after a failure. It uses `fetch`,
// because EventSource can neither send credentials nor apply backpressure.
import { ApiError, asApiError, request } from '../app/api.ts'
import { pause } from '../app/hooks.ts'
import type { Query } from '../app/url.ts'

const RETRY_MS = 2_000
/** A server that has lost power closes no connections. An idle tail speaks every 15 seconds. */
const SILENCE_MS_MAX = 35_000
/** Longest work without letting the browser draw. */
const WORK_MS = 10

/** The error of a stream that ended too early. */
export const interrupted = (): ApiError =>
  new ApiError(0, { title: 'The connection was lost', detail: 'The page reconnects by itself.' })

/** Yields the lines of a response. Throws an ApiError, or the signal's reason. */
export async function* linesOf(
  path: string,
  query: Query,
  signal: AbortSignal,
): AsyncGenerator<string, void> {
  const closed = new AbortController()
  const unlessSilent = async <T>(work: Promise<T>): Promise<T> => {
    const timer = setTimeout(() => closed.abort(interrupted()), SILENCE_MS_MAX)
    return work.finally(() => clearTimeout(timer))
  }
  try {
    const options = { query, signal: AbortSignal.any([signal, closed.signal]) }
    const { body } = await unlessSilent(request(path, options))
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader()
    let [rest, restedMs] = ['', performance.now()]
    while (reader !== undefined) {
      const { done, value } = await unlessSilent(reader.read()).catch(() => {
        throw interrupted()
      })
      if (done) return
      // Only the new text is split, because a line can have megabytes.
      const lines = value.split('\n')
      lines[0] = rest + (lines[0] ?? '')
      rest = lines.pop() ?? ''
      for (const line of lines) {
        signal.throwIfAborted()
        yield line
      }
      if (performance.now() - restedMs < WORK_MS) continue
      await new Promise((resolve) => setTimeout(resolve))
      restedMs = performance.now()
    }
  } finally {
    closed.abort()
  }
}

/** Repeats `attempt` until it returns, fails for good, or `signal` aborts. Reports each failure. */
export async function persist(
  signal: AbortSignal,
  attempt: () => Promise<void>,
  failed: (error: ApiError) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await attempt()
      return
    } catch (cause) {
      if (signal.aborted) return
      const error = asApiError(cause)
      failed(error)
      if (!error.isTransient) return
      await pause(RETRY_MS, signal)
    }
  }
}
