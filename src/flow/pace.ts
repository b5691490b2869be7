// Makes background work yield to foreground requests. Under foreground load, background work runs
// in small steps, and each step waits until the event loop has spare time. Timer lag is the signal:
// on a single thread, a late timer means that requests are being delayed too.
//
// Producers, uploads and archived reads share one thread, and the background work among them takes
// steps of 1 MiB. Timer lag measures the load on any machine, which a fixed rate would not.
import { OperatingError } from '../base/errors.ts'
import type { Clock } from '../ports/clock.ts'
import { sleep } from './backoff.ts'

/** Options of `Pace`. */
export interface PaceOptions {
  readonly clock: Clock
  /** Whether there is foreground load. */
  isBusy(): boolean
}

/** The probe timer's delay. A step takes about 1 ms, so producers keep most of the thread. */
const TICK_MS = 4
/** The event loop counts as idle if the probe timer fires within this time. */
const IDLE_TICK_MS = 6
/** A step runs after this many late probes regardless, which prevents starvation. */
const TICKS_MAX = 40

/** Throttles background work according to event-loop lag. */
export class Pace {
  readonly #options: PaceOptions
  #last: Promise<void> = Promise.resolve()

  constructor(options: PaceOptions) {
    this.#options = options
  }

  /** Whether background work should currently run in small steps. */
  get isBusy(): boolean {
    return this.#options.isBusy()
  }

  /**
   * Resolves when the next step may run. Without foreground load it resolves immediately. Otherwise
   * callers proceed one at a time, and it throws `closed` if `signal` was aborted during the wait.
   */
  async turn(signal?: AbortSignal): Promise<void> {
    if (!this.isBusy) return
    const ready = this.#last.then(() => this.#waitForIdle())
    this.#last = ready
    await ready
    if (signal?.aborted === true) {
      throw new OperatingError('closed', 'Background work was cancelled')
    }
  }

  async #waitForIdle(): Promise<void> {
    const { clock } = this.#options
    for (let ticks = 0; ticks < TICKS_MAX; ticks++) {
      const startMs = clock.monotonicMs()
      await sleep(clock, TICK_MS)
      if (clock.monotonicMs() - startMs <= IDLE_TICK_MS) return
    }
  }
}
