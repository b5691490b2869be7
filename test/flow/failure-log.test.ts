// Tests the deduplication of failure logs.
import { expect, it } from 'vitest'
import { OperatingError } from '../../src/base/errors.ts'
import { FailureLog } from '../../src/flow/failure-log.ts'

it('FailureLog logs each cause once until all sources recover', () => {
  const said: string[] = []
  let nowMs = 0
  const failures = new FailureLog(
    {
      log: (level, event, fields) =>
        void said.push(`${level} ${event} ${String(fields?.['reason'] ?? fields?.['failures'])}`),
    },
    { monotonicMs: () => nowMs },
    { failing: 'cannot archive', recovered: 'archiving resumed' },
  )
  const gone = (key: string): OperatingError =>
    new OperatingError('retry', `Cannot read ${key}: it is gone`, null, 'it is gone')
  failures.report('a', gone('x'), {})
  failures.report('b', gone('y'), {})
  failures.report('a', gone('z'), {})
  expect(said).toEqual(['warn cannot archive Cannot read x: it is gone'])
  expect(failures.wasLogged(gone('w'))).toBe(true)

  failures.report('b', new OperatingError('refused', 'Cannot write y: denied'), {})
  failures.clear('a')
  failures.clear('a')
  failures.report('a', gone('x'), {})
  expect(said.slice(1)).toEqual(['error cannot archive Cannot write y: denied'])

  failures.clear('b')
  failures.clear('a')
  expect(said.slice(2)).toEqual(['info archiving resumed 5'])
  expect(failures.wasLogged(gone('w'))).toBe(false)
  failures.clear('a')
  failures.report('b', gone('x'), {})
  expect(said.slice(3)).toEqual(['warn cannot archive Cannot read x: it is gone'])

  // A cause is logged again after a quiet period, even if its source never recovered.
  failures.report('c', new Error('Nothing after 1234 ms'), {})
  failures.report('c', new Error('Nothing after 99 ms'), {})
  expect(said.length).toBe(5)
  nowMs = 600_000
  failures.report('d', gone('x'), {})
  expect(said.length).toBe(6)
})
