// Tests the limits on log lines.
import { expect, it } from 'vitest'
import { LogLimiter } from '../../src/flow/log-limiter.ts'

it('LogLimiter admits one line a minute, counted from that line', () => {
  const limiter = new LogLimiter()
  const times = [5, 6, 60_004, 70_000, 129_999, 130_000]
  expect(times.filter((nowMs) => limiter.admits(nowMs))).toEqual([5, 70_000, 130_000])
})

it('LogLimiter admits each key once in a window, up to its limit', () => {
  const limiter = new LogLimiter({ windowMs: 10, linesMax: 3 })
  const admitted = (nowMs: number, keys: string): string =>
    Array.from(keys, (key) => (limiter.admits(nowMs, key) ? key : '')).join('')
  expect([admitted(0, 'aabacd'), admitted(9, 'ae'), admitted(10, 'ddab')]).toEqual([
    'abc',
    '',
    'dab',
  ])
})

it('LogLimiter keeps one sender from hiding the others', () => {
  const limiter = new LogLimiter({ linesMax: 3, senderLinesMax: 2 })
  const lines = ['ann a', 'ann b', 'ann c', 'bob a', 'bob b', 'eve a']
  const admitted = lines.filter((line) => limiter.admits(0, line.slice(4), line.slice(0, 3)))
  expect(admitted).toEqual(['ann a', 'ann b', 'bob a'])
})
