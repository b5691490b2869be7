// Runs a background step whenever there is work, and repeats it after a failure. The audit log uses
// one loop for its files and one for its topic. An idle loop has no timer.
import { sleep } from '../../flow/backoff.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import type { Clock } from '../../ports/clock.ts'

const RETRY_MS = 1000

/** Options of a RetryLoop. */
export interface RetryLoopOptions {
  readonly clock: Clock
  readonly failures: FailureLog
  /** Delay before each step, during which work accumulates. */
  readonly delayMs: number
  /** Does all work that was pending when it was called. */
  step(): Promise<void>
}

/** Runs one step at a time. */
export class RetryLoop {
  readonly #options: RetryLoopOptions
  readonly #closing = new AbortController()
  readonly #waiters = new Set<() => void>()
  #isWanted = false
  #running: Promise<void> | null = null

  constructor(options: RetryLoopOptions) {
    this.#options = options
  }

  /** Requests another step. */
  wake(): void {
    if (this.#closing.signal.aborted) return
    this.#isWanted = true
    this.#running ??= this.#run()
  }

  /** Resolves when the work requested so far is done, or after `limitMs`. */
  flush(limitMs: number): Promise<void> {
    if (this.#running === null) return Promise.resolve()
    this.wake()
    return new Promise((resolve) => {
      const done = (): void => {
        cancel()
        this.#waiters.delete(done)
        resolve()
      }
      const cancel = this.#options.clock.after(limitMs, done)
      this.#waiters.add(done)
    })
  }

  /** Makes one last attempt at the requested work. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#running
    for (const done of this.#waiters) done()
  }

  async #run(): Promise<void> {
    const { clock, failures, delayMs, step } = this.#options
    while (this.#isWanted) {
      const waitMs = failures.isFailing ? RETRY_MS : delayMs
      await sleep(clock, waitMs, this.#closing.signal).catch(() => undefined)
      this.#isWanted = false
      const waiters = [...this.#waiters]
      try {
        await step()
        failures.clear(this)
        for (const done of waiters) done()
      } catch (error) {
        failures.report(this, error, {})
        this.wake()
      }
    }
    this.#running = null
  }
}
