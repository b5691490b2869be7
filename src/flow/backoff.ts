// Retries with exponential backoff and full jitter, which keeps clients from retrying in lockstep
// (Brooker, "Exponential Backoff And Jitter", 2015). Only OperatingErrors of kind `retry` are
// retried. Other errors, and the last attempt's error, propagate to the caller.
import { assert } from '../base/assert.ts'
import { OperatingError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'

/** A retry policy. */
export interface BackoffLimits {
  /** The maximum delay before the second attempt. It doubles after each further failure. */
  readonly firstMs: number
  /** The cap on any single delay. */
  readonly waitMsMax: number
  /** The maximum number of attempts, including the first. */
  readonly attemptsMax: number
  /** Monotonic time after which no further attempt begins. */
  readonly deadlineMs: number
}

/** Dependencies of `withRetries`. `random` returns a float in [0, 1) for the jitter. */
export interface BackoffContext {
  readonly clock: Clock
  readonly random: () => number
  /** Interrupts a backoff delay, which then throws the abort reason. */
  readonly signal?: AbortSignal
}

/** Returns a delay that doubles with each of `failures` ≥ 1. With `random`, a random part of it. */
export const backoffMs = (
  failures: number,
  limits: Pick<BackoffLimits, 'firstMs' | 'waitMsMax'>,
  random: () => number = () => 1,
): number => {
  assert(failures >= 1, 'Backoff requires at least one failure')
  const bound = Math.min(limits.firstMs * 2 ** Math.min(failures - 1, 50), limits.waitMsMax)
  return random() * bound
}

/** Resolves `delayMs` from now, or throws the signal's reason as soon as it is aborted. */
export const sleep = (
  clock: Pick<Clock, 'after'>,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> =>
  new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(signal.reason as Error)
      return
    }
    const onAbort = (): void => {
      cancel()
      reject(signal?.reason as Error)
    }
    const cancel = clock.after(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })

/** Waits for `work`, but no longer than `limitMs`. The work goes on. */
export async function within(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<void> {
  const timeUp = Promise.withResolvers<void>()
  await Promise.race([work, timeUp.promise]).finally(clock.after(limitMs, timeUp.resolve))
}

/**
 * Calls `attempt` until it succeeds. Throws its last error if that is not retryable or a limit is
 * reached. Attempts are numbered from 1. The signal interrupts only the delays, so `attempt` must
 * handle its own cancellation.
 */
export const withRetries = async <T>(
  context: BackoffContext,
  limits: BackoffLimits,
  attempt: (number: number) => Promise<T>,
): Promise<T> => {
  for (let number = 1; ; number++) {
    try {
      return await attempt(number)
    } catch (error) {
      const isRetryable = error instanceof OperatingError && error.kind === 'retry'
      if (!isRetryable || number >= limits.attemptsMax) throw error
      const waitMs = backoffMs(number, limits, context.random)
      if (context.clock.monotonicMs() + waitMs > limits.deadlineMs) throw error
      await sleep(context.clock, waitMs, context.signal)
    }
  }
}
