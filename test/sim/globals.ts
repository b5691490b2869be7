// Gives the HTTP client, which has no ports, the time and the randomness of a simulation.
import type { Prng } from '../../src/base/prng.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'

/** Runs `work`. From its call of `adopt` until its end, timers and random values are simulated. */
export async function withVirtualGlobals<T>(
  work: (adopt: (clock: Clock, prng: Prng) => void) => Promise<T>,
): Promise<T> {
  const real = { setTimeout, clearTimeout }
  try {
    return await work((clock, prng) => {
      Object.assign(globalThis, {
        setTimeout: (run: () => void, delayMs = 0) => clock.after(delayMs, run),
        clearTimeout: (timer?: Cancel | number) =>
          typeof timer === 'function' ? timer() : real.clearTimeout(timer),
      })
      Object.assign(performance, { now: () => clock.monotonicMs() })
      Object.assign(crypto, { getRandomValues: (all: Uint32Array) => all.map(() => prng.uint32()) })
    })
  } finally {
    Object.assign(globalThis, real)
    Reflect.deleteProperty(performance, 'now')
    Reflect.deleteProperty(crypto, 'getRandomValues')
  }
}
