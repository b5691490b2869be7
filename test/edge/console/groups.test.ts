// Tests the pure parts of the views of groups.
import { expect, test } from 'vitest'
import { NO_HISTORY, trendOf, withSample, type History } from '../../../edge/console/groups/lag.ts'
import { assignmentText, placesText } from '../../../edge/console/groups/ranges.ts'
import { queryOf, type ResetForm } from '../../../edge/console/groups/reset-form.ts'

const historyOf = (...samples: (readonly [seconds: number, lag: number | null])[]): History =>
  samples.reduce((all, [seconds, lag]) => withSample(all, seconds * 1000, lag), NO_HISTORY)

test('withSample() marks pauses, stays bounded, and starts again if the clock goes back', () => {
  expect(historyOf([0, 5], [2, 6], [99, 7]).lags).toEqual([5, 6, null, 7])
  expect(historyOf([9, 5], [2, 6])).toEqual({ timesMs: [2000], lags: [6] })
  const long = historyOf(...Array.from({ length: 2000 }, (_, at) => [at, at] as const))
  expect([long.lags.length, long.lags[0], long.timesMs[0]]).toEqual([1800, 200, 200_000])
})

test('trendOf() uses the last minute, and nothing before an unknown lag', () => {
  expect(trendOf(NO_HISTORY)).toBeNull()
  expect(trendOf(historyOf([0, 9], [2, 5]))).toBeNull()
  expect(trendOf(historyOf([0, 0], [30, 700], [60, 400], [90, 100]))).toBe(-10)
  expect(trendOf(historyOf([0, 900], [5, null], [10, 0], [20, 50]))).toBe(5)
  expect(trendOf(historyOf([0, 9], [5, 9], [10, null]))).toBeNull()
})

test('partitions are written as ranges', () => {
  expect(assignmentText(['a:0,1,2,5,7,8', 'active/x:y:3'])).toBe('a: 0–2, 5, 7–8; active/x:y: 3')
  expect(placesText([4, 5].map((partition) => ({ topic: 't', partition })))).toBe('t: 4–5')
})

test('queryOf() never widens a reset because a field is invalid', () => {
  const form: ResetForm = { to: 'shift', value: '-3', topic: 't', partition: '0' }
  expect(queryOf(form)).toEqual({ to: 'shift', value: -3, topic: 't', partition: 0 })
  expect(queryOf({ ...form, to: 'latest', topic: '', partition: '' })).toEqual({ to: 'latest' })
  const faults: Partial<ResetForm>[] = [
    ...['x', '-1', '1,2'].map((partition) => ({ partition })),
    ...['', '1e3', '1.5'].map((value) => ({ value })),
    { to: 'offset' },
    { to: 'time', value: '5' },
    { topic: '' },
  ]
  for (const fault of faults) expect(queryOf({ ...form, ...fault })).toBeTypeOf('string')
})
