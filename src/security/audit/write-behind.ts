// Writes pending entries shortly after they arrive, and again after a failure. The audit log does
// this for its files and for its topic. Without pending entries it has no timer.
import type { FailureLog } from '../../flow/failure-log.ts'
import { Loop } from '../../flow/loop.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Clock } from '../../ports/clock.ts'

/** Options of a WriteBehind. */
export interface WriteBehindOptions {
  readonly clock: Clock
  readonly failures: FailureLog
  /** Delay before each write, during which entries accumulate. */
  readonly delayMs: number
  /** Writes all that was pending when it was called. */
  write(): Promise<void>
}

/** Runs one write at a time. */
export class WriteBehind {
  readonly #options: WriteBehindOptions
  readonly #loop: Loop
  readonly #waiters = new Set<() => void>()
  #isWanted = false
  #isWriting = false
  #closed: Promise<void> | null = null

  constructor(options: WriteBehindOptions) {
    this.#options = options
    // A write reports its own failure, so nothing is left to supervise.
    this.#loop = new Loop(
      { clock: options.clock, background: () => undefined },
      { name: 'write audit entries', round: () => this.#write(), pauseMs: () => this.#pauseMs() },
    )
  }

  /** Requests another write. */
  wake(): void {
    if (this.#isWanted || this.#loop.isClosed) return
    this.#isWanted = true
    this.#loop.start()
  }

  /** Resolves when the entries so far are written, or after `limitMs`. */
  flush(limitMs: number): Promise<void> {
    if (!this.#isWanted && !this.#isWriting) return Promise.resolve()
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

  /** Makes one last attempt at the requested write. */
  close(): Promise<void> {
    return (this.#closed ??= this.#loop.close().then(async () => {
      if (this.#isWanted) await this.#write()
      for (const done of this.#waiters) done()
    }))
  }

  #pauseMs(): number {
    const { failures, delayMs } = this.#options
    if (!this.#isWanted) return Infinity
    return failures.isFailing ? RETRY_MS.step : delayMs
  }

  async #write(): Promise<void> {
    const { failures, write } = this.#options
    const waiters = [...this.#waiters]
    this.#isWanted = false
    this.#isWriting = true
    try {
      await write()
      failures.clear(this)
      for (const done of waiters) done()
    } catch (error) {
      failures.report(this, error, {})
      this.wake()
    }
    this.#isWriting = false
  }
}
