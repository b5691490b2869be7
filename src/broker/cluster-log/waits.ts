// Cancellable waits for the calls of ClusterLog. A wait ends on its event, its deadline, its
// abort signal or broker shutdown. The caller then checks its condition again. Timers and listeners
// are removed in every case.
import { OperatingError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'

/** All waits of one ClusterLog. */
export class Waits {
  readonly #clock: Clock
  readonly #wakes = new Set<() => void>()
  #closed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the broker is stopping. */
  get isClosed(): boolean {
    return this.#closed
  }

  /** Throws OperatingError `closed` if the call was aborted or the broker is stopping. */
  check(signal: AbortSignal | undefined): void {
    if (this.#closed) throw new OperatingError('closed', 'The broker is stopping: retry later')
    if (signal?.aborted === true) throw new OperatingError('closed', 'The request was aborted')
  }

  /**
   * Resolves on the subscribed event, at the monotonic deadline, or when `check` would throw.
   * `subscribe` returns a cancel function and may call `wake` synchronously.
   */
  until(
    deadlineMs: number,
    signal: AbortSignal | undefined,
    subscribe: (wake: () => void) => Cancel,
  ): Promise<void> {
    return new Promise((resolve) => {
      const cancels: Cancel[] = []
      const wake = (): void => {
        if (!this.#wakes.delete(wake)) return
        signal?.removeEventListener('abort', wake)
        for (const cancel of cancels) cancel()
        resolve()
      }
      this.#wakes.add(wake)
      signal?.addEventListener('abort', wake)
      cancels.push(this.#clock.after(Math.max(0, deadlineMs - this.#clock.monotonicMs()), wake))
      const cancel = subscribe(wake)
      if (this.#wakes.has(wake)) cancels.push(cancel)
      else cancel()
    })
  }

  /** Ends all waits; from now on `check` throws. */
  close(): void {
    this.#closed = true
    for (const wake of [...this.#wakes]) wake()
  }
}
