// Implements the Clock port with web APIs only, for Workers. clock.ts reuses its timer. In a
// Worker, time does not advance during computation, so both clocks return the time of the last I/O.
import type { Cancel, Clock } from '../ports/clock.ts'

/** The maximum delay of setTimeout. A larger value would fire immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1

/** Implements `Clock.after`. Unlike setTimeout, it never fires early and accepts any delay. */
export function after(delayMs: number, run: () => void): Cancel {
  const due = performance.now() + delayMs
  let timer: ReturnType<typeof setTimeout>
  const wait = (leftMs: number): void => {
    // Round up, because timers truncate fractions and would fire early.
    timer = setTimeout(fire, Math.min(Math.max(Math.ceil(leftMs), 0), TIMER_MS_MAX))
  }
  const fire = (): void => {
    const leftMs = due - performance.now()
    if (leftMs > 0) wait(leftMs)
    else run()
  }
  wait(delayMs)
  return () => clearTimeout(timer)
}

/** Creates a clock for a Worker. */
export const createWebClock = (): Clock => ({
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  after,
  turn: (run) => void setTimeout(run, 0),
})
