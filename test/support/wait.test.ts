import { expect, test } from 'vitest'
import { eventually, until, untilNone } from './wait.ts'

/** Allows polls at 0, 10, 20 and 30 ms. */
function briefly() {
  const time = { nowMs: 0, sleep: (ms: number) => Promise.resolve(void (time.nowMs += ms)) }
  return { time, limitMs: 25, everyMs: 10 }
}

test.each([30, 40])('a wait succeeds only within its limit: %i ms', async (dueMs) => {
  const [a, b, c] = [briefly(), briefly(), briefly()]
  const waits = [
    until(
      () => a.time.nowMs,
      (ms) => ms >= dueMs,
      a,
    ),
    untilNone('the end', () => (b.time.nowMs < dueMs ? [b.time.nowMs] : []), b),
    eventually(() => {
      expect(c.time.nowMs).toBe(dueMs)
    }, c),
  ]
  const failures = [': 30', 'waiting for the end: 30', 'expected 30 to be 40']
  expect(await Promise.all(waits.map((wait) => wait.catch(String)))).toEqual(
    dueMs === 30 ? [30, undefined, undefined] : failures.map((one) => expect.stringContaining(one)),
  )
})

test('in real time, a poll that stalls beyond the limit is not the last', async () => {
  let polls = 0
  const stalled = () => new Promise((resolve) => setTimeout(resolve, 100, ++polls === 2))
  expect(await until(stalled, Boolean, { limitMs: 50 })).toBe(true)
})
