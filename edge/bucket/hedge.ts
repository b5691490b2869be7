// A hedged request. If the first source is slow, the second is queried as well. The earliest result
// wins, and the other request is aborted.
import type { Clock } from '../../src/ports/clock.ts'
import type { Call } from '../../src/ports/upstream.ts'

/** Two sources for the same result. */
export interface HedgeSources<T> {
  /** Resolves with null to defer to the second source. */
  first(call: Call): Promise<T | null>
  second(call: Call): Promise<T>
  /** How long to wait for the first source before starting the second. */
  readonly hedgeDelayMs: number
  /** Called if the second source succeeds while the first is still pending. */
  onFirstLate(): void
  /** Releases a result that arrives after the race is decided. */
  drop(late: T | null): void
}

/**
 * Returns the earliest result, or null if the first source returns null before the second starts.
 * Rejects if the first source fails, or if it returns null and the second fails.
 */
export function hedge<T>(
  clock: Pick<Clock, 'after'>,
  call: Call,
  sources: HedgeSources<T>,
): Promise<T | null> {
  const { promise, resolve, reject } = Promise.withResolvers<T | null>()
  const controller = new AbortController()
  const { signal } = call
  const combined =
    signal === undefined ? controller.signal : AbortSignal.any([signal, controller.signal])
  const hedgedCall: Call = { ...call, signal: combined }
  let isSettled = false
  /** The second source's error, held until the first source finishes. */
  let failure: unknown = null
  let isSecondStarted = false
  let isFirstDone = false
  const finish = (settle: () => void): void => {
    if (isSettled) return
    isSettled = true
    cancel()
    settle()
    controller.abort()
  }
  const cancel = clock.after(sources.hedgeDelayMs, () => {
    isSecondStarted = true
    sources.second(hedgedCall).then(
      (result) => {
        if (isSettled) sources.drop(result)
        else if (!isFirstDone) sources.onFirstLate()
        finish(() => resolve(result))
      },
      (error: unknown) => {
        failure = error
        if (isFirstDone) finish(() => reject(error))
      },
    )
  })
  sources.first(hedgedCall).then(
    (result) => {
      isFirstDone = true
      if (isSettled) sources.drop(result)
      else if (result !== null || !isSecondStarted) finish(() => resolve(result))
      else if (failure !== null) finish(() => reject(failure))
    },
    (error: unknown) => finish(() => reject(error)),
  )
  return promise
}
