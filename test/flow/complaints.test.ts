// Tests the deduplication of failure logs.
import { expect, it } from 'vitest'
import { OperatingError } from '../../src/base/errors.ts'
import { Complaints } from '../../src/flow/complaints.ts'

it('FailureLog logs each cause once until all sources recover', () => {
  const said: string[] = []
  let nowMs = 0
  const failures = new Complaints(
    {
      log: (level, event, fields) =>
        void said.push(`${level} ${event} ${String(fields?.['reason'] ?? fields?.['failures'])}`),
    },
    { monotonicMs: () => nowMs },
    { failing: 'cannot archive', over: 'archiving resumed' },
  )
  const gone = (key: string): OperatingError =>
    new OperatingError('retry', `Cannot read ${key}: it is gone`, null, 'it is gone')
  failures.of('a', gone('x'), {})
  failures.of('b', gone('y'), {})
  failures.of('a', gone('z'), {})
  expect(said).toEqual(['warn cannot archive Cannot read x: it is gone'])
  expect(failures.isTold(gone('w'))).toBe(true)

  failures.of('b', new OperatingError('refused', 'Cannot write y: denied'), {})
  failures.over('a')
  failures.over('a')
  failures.of('a', gone('x'), {})
  expect(said.slice(1)).toEqual(['error cannot archive Cannot write y: denied'])

  failures.over('b')
  failures.over('a')
  expect(said.slice(2)).toEqual(['info archiving resumed 5'])
  expect(failures.isTold(gone('w'))).toBe(false)
  failures.over('a')
  failures.of('b', gone('x'), {})
  expect(said.slice(3)).toEqual(['warn cannot archive Cannot read x: it is gone'])

  // A cause is logged again after a quiet period, even if its source never recovered.
  failures.of('c', new Error('Nothing after 1234 ms'), {})
  failures.of('c', new Error('Nothing after 99 ms'), {})
  expect(said.length).toBe(5)
  nowMs = 600_000
  failures.of('d', gone('x'), {})
  expect(said.length).toBe(6)
})
