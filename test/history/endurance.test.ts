// Shows that the checkers of the endurance lane can fail.
import { expect, test } from 'vitest'
import { Jobs, Reading, Tally, itemOf } from '../lanes/endurance/load/tally.ts'
import { IDLE, MACHINE } from '../lanes/endurance/watch/gauges.ts'
import { hasGrown, levelsOf, type Sample } from '../lanes/endurance/watch/levels.ts'
import { plot } from '../lanes/endurance/watch/plot.ts'
import { isExplained, warningsOf } from '../lanes/endurance/watch/warnings.ts'

test.each([
  ['a loss', [0, 2]],
  ['a duplicate', [0, 1, 1]],
  ['a change of order', [1, 0]],
  ['a late start', [5]],
])('Reading.see() finds %s', (_, numbers) => {
  const reading = new Reading('a reader', ['s'])
  expect(() => numbers.forEach((n) => reading.see(itemOf('s', n)))).toThrow('in place of')
})

test('Reading.see() finds an aborted record, and lets retention take the first ones', () => {
  const reading = new Reading('a reader')
  reading.see(itemOf('s', 7))
  expect(() => reading.see({ ...itemOf('s', 8), seal: 'aborted' })).toThrow('never committed')
  expect([...reading.next]).toEqual([['s', 8]])
})

test('Tally.behind() names a reader that lacks the last record, or has none', () => {
  const tally = new Tally()
  tally.reading('late', 'orders').seeRun('orders-0', 0, 3)
  expect(tally.behind(new Map([['orders-0', 3]]))).toEqual([])
  expect(tally.behind(new Map([['orders-0', 4]]))).toHaveLength(1)
  expect(tally.behind(new Map([['orders-1', 1]]))).toHaveLength(1)
})

test('Jobs finds a job that is left out, and one that comes after its settlement', () => {
  const jobs = new Jobs()
  jobs.finished(0, null)
  jobs.finished(2, 100)
  expect(jobs.done).toBe(1)
  jobs.delivered(0, 200)
  jobs.delivered(2, 50)
  expect(() => jobs.delivered(2, 200)).toThrow('came again')
  for (let n = 1; n < 20_000; n++) jobs.finished(n, 300)
  expect(jobs.done).toBe(20_000)
  expect(() => jobs.delivered(5, 400)).toThrow('came again')
})

test('levelsOf() finds a leak and a rising p99, but not a filling cache or a slow machine', () => {
  const samples = Array.from({ length: 120 }, (_, minute): Sample => {
    const memory = { leak: 100 + minute / 3, cache: 10 * Math.min(minute, 25) }
    const latenciesMs = { steady: [5, 9], rising: [5, minute] }
    const machine = { machine: minute }
    return { minute, gauges: { Memory: memory, [MACHINE]: machine, [IDLE]: machine }, latenciesMs }
  })
  const grown = levelsOf(samples, 120).filter(hasGrown)
  expect(grown.map(({ subject }) => subject)).toEqual(['leak', 'rising'])
  expect(plot(samples, 120).match(/<polyline points="\d/g)).toHaveLength(6)
})

test('isExplained() needs a fault of the right kind at the right time', () => {
  const line = (level: string, second: number): string =>
    JSON.stringify({ level, time: new Date(second * 1000), event: 'cannot collect packs' })
  const log = [line('warn', 5), line('info', 12), line('error', 15), 'ready', line('warn', 100)]
  const explained = (kind: 'store is down' | 'kill a broker'): boolean[] =>
    warningsOf(log.join('\n')).map((one) =>
      isExplained(one, [{ kind, fromMs: 10_000, toMs: 20_000 }]),
    )
  expect(explained('store is down')).toEqual([false, true, false])
  expect(explained('kill a broker')).toEqual([false, false, false])
})

test.each([
  ['audit/0000000000.jsonl', true],
  ['journal/00000006.wal', false],
  [undefined, false],
])('isExplained() accepts missing audit entries after damage to %s: %s', (path, expected) => {
  const warning = { atMs: 5, message: 'audit files lack entries', line: '' }
  const fault = { kind: 'damage a file', fromMs: 0, toMs: 10, ...(path && { path }) } as const
  expect(isExplained(warning, [fault])).toBe(expected)
})
