// Lets tasks wait for a condition on the metadata or the quorum without polling. The owner calls
// `check` after each change. Every wait has a deadline, which bounds the number of waiters.
import type { Clock } from '../../ports/clock.ts'

interface Waiter {
  readonly holds: () => boolean
  readonly finish: (held: boolean) => void
}

/** The tasks that wait for a change. */
export class Conditions {
  readonly #clock: Clock
  readonly #waiters = new Set<Waiter>()
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves to true once `holds()`, or to false after `timeoutMs` or `close`. */
  wait(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    if (holds()) return Promise.resolve(true)
    if (this.#isClosed) return Promise.resolve(false)
    return new Promise((resolve) => {
      const finish = (held: boolean): void => {
        cancel()
        this.#waiters.delete(waiter)
        resolve(held)
      }
      const waiter = { holds, finish }
      const cancel = this.#clock.after(Math.max(0, timeoutMs), () => finish(holds()))
      this.#waiters.add(waiter)
    })
  }

  /** Like `wait`, but also ends when `work` settles. Returns whether it has settled. */
  async race(work: Promise<unknown>, holds: () => boolean, timeoutMs: number): Promise<boolean> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
      this.check()
    }
    work.then(settle, settle)
    await this.wait(() => isSettled || holds(), timeoutMs)
    return isSettled
  }

  /** Wakes the tasks whose condition holds. */
  check(): void {
    for (const { holds, finish } of this.#waiters) if (holds()) finish(true)
  }

  /** Ends all current and future waits. */
  close(): void {
    this.#isClosed = true
    for (const { finish } of this.#waiters) finish(false)
  }
}
