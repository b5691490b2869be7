// Tests TrustedTime against wall clocks that jump, revert or start out wrong.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { TrustedTime } from '../../../src/log/retention/trusted-time.ts'

const MINUTE = 60_000
const HOUR = 3_600_000
const DAY = 24 * HOUR
const T = Date.UTC(2026, 0, 1)

/** A TrustedTime and a sampler for it. Times are in hours, and the retention is `keptHours`. */
const clocks = (
  keptHours = 1,
): { at: (wall: number, mono: number, newest: number | null) => number; time: TrustedTime } => {
  const time = new TrustedTime()
  return {
    time,
    at: (wall, mono, newest) => {
      time.observe({
        wallMs: T + wall * HOUR,
        monotonicMs: mono * HOUR,
        newestMs: newest === null ? -1 : T + newest * HOUR,
      })
      return (time.nowFor(keptHours * HOUR) - T) / HOUR
    },
  }
}

describe('TrustedTime', () => {
  test('is the wall clock while nothing is wrong', () => {
    const { at, time } = clocks()
    expect(at(0, 0, 0)).toBe(0)
    expect(at(5, 5, 4)).toBe(5)
    expect(time.lagMs).toBe(0)
  })

  test('is the wall clock on a fresh broker, also for old records written later [D2]', () => {
    const { at } = clocks()
    expect(at(0, 0, null)).toBe(0)
    expect(at(1, 1, -24 * 30)).toBe(1)
  })

  test('keeps advancing through an idle month', () => {
    const { at } = clocks()
    at(0, 0, 0)
    for (let day = 1; day <= 30; day++) at(day * 24, day * 24, 0)
    expect(at(31 * 24, 31 * 24, 0)).toBe(31 * 24)
  })

  test.each([
    ['a minute', 1 / 60],
    ['an hour', 1],
    ['23 hours', 23],
    ['25 hours', 25],
    ['ten years', 10 * 365 * 24],
  ])('does not follow a wall clock that jumps ahead by %s', (_name, leap) => {
    const { at, time } = clocks(48)
    at(0, 0, 0)
    for (let hour = 1; hour <= 48; hour++) expect(at(hour + leap, hour, 0)).toBeCloseTo(hour, 6)
    expect(time.lagMs).toBeCloseTo(leap * HOUR, 0)
    // The jump is never trusted unless a record confirms it.
    expect(at(100 + leap, 100, 0)).toBeCloseTo(100, 6)
    expect(at(101, 101, 1)).toBeCloseTo(101, 6)
    expect(time.lagMs).toBe(0)
  })

  test('distrusts a startup date that no record confirms', () => {
    const { at } = clocks()
    expect(at(1, 0, 0)).toBe(0)
    expect(at(10 * 365 * 24, 30, 0)).toBe(30)
  })

  test.each([1, 24, 168])(
    'trusts a jump confirmed by producers after one retention period: %i h',
    (kept) => {
      const { at } = clocks(kept)
      at(0, 0, 0)
      const far = 365 * 24
      expect(at(far + 1, 1, far + 1)).toBe(1)
      expect(at(far + kept, kept, far + kept)).toBe(kept)
      expect(at(far + kept + 1.5, kept + 1.5, far)).toBe(far + kept + 1.5)
    },
  )

  test('ignores a jump that was reverted', () => {
    const { at } = clocks()
    at(0, 0, 0)
    at(365 * 24, 1, 365 * 24)
    expect(at(1.5, 1.5, 1)).toBe(1.5)
    expect(at(365 * 24, 2, 365 * 24)).toBe(2)
  })

  test('stays conservative for a while after the clock goes back and returns', () => {
    const { at } = clocks()
    at(0, 0, 0)
    expect(at(-12, 1, 0)).toBe(-12)
    expect(at(2, 2, 0)).toBe(-11)
    expect(at(4, 4, 0)).toBe(4)
  })

  test('is never ahead of the wall clock', () => {
    const { at } = clocks()
    at(0, 0, 0)
    for (const [i, wall] of [-12, 1, -48, 2, 3].entries()) {
      expect(at(wall, i + 1, 0)).toBeLessThanOrEqual(wall)
    }
  })

  test('trusts producer timestamps over its own when the clock is an hour ahead', () => {
    const time = new TrustedTime()
    const look = (minute: number, records: boolean): number => {
      const monotonicMs = minute * MINUTE
      const wallMs = T + HOUR + monotonicMs
      const newestMs = records ? T + monotonicMs : -1
      time.observe({ wallMs, monotonicMs, newestMs, stampedMs: records ? wallMs : -1 })
      return time.nowFor(MINUTE) - T - monotonicMs
    }
    expect(look(0, false)).toBe(HOUR)
    for (let minute = 5; minute < 200; minute += 5) expect(look(minute, true)).toBe(0)
  })

  test('never overstates the age of a record appended under a correct clock', async () => {
    const step = fc.record({
      elapsedMs: fc.integer({ min: 1000, max: 3 * HOUR }),
      // The clock error from this step on. It is zero half of the time.
      errorMs: fc.oneof(fc.constant(0), fc.integer({ min: -3 * DAY, max: 400 * DAY })),
      // Whether a record precedes this sample, stamped with the true time or by the clock.
      record: fc.constantFrom('none', 'right', 'clock'),
    })
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 60 }), (steps) => {
        const time = new TrustedTime()
        let monotonicMs = 0
        let newestMs = T
        time.observe({ wallMs: T, monotonicMs, newestMs })
        const arrivals = [T]
        let errorMs = 0
        for (const next of steps) {
          monotonicMs += next.elapsedMs
          const trueMs = T + monotonicMs
          // The record came before the clock changed.
          if (next.record === 'right' || (next.record === 'clock' && errorMs === 0)) {
            if (errorMs === 0) arrivals.push(trueMs)
            newestMs = Math.max(newestMs, trueMs)
          } else if (next.record === 'clock') {
            newestMs = Math.max(newestMs, trueMs + errorMs)
          }
          errorMs = next.errorMs
          time.observe({ wallMs: trueMs + errorMs, monotonicMs, newestMs })
          for (const keptMs of [1, MINUTE, HOUR, 7 * HOUR, 7 * DAY]) {
            for (const stampedMs of arrivals) {
              const isOld = time.nowFor(keptMs) - stampedMs > keptMs
              if (isOld) expect(trueMs - stampedMs).toBeGreaterThanOrEqual(keptMs)
            }
          }
        }
      }),
      { numRuns: 500 },
    )
  })

  test('tracks a bounded number of jumps and errs late beyond the bound', () => {
    const { at } = clocks(1e6)
    at(0, 0, 0)
    for (let i = 1; i < 2000; i++) at(i * 2, i, i * 2)
    expect(at(4000, 2000, 4000)).toBeLessThanOrEqual(4000)
    expect(at(4000, 2001, 4000)).toBeGreaterThanOrEqual(2001)
  })
})
