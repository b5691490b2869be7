// Which attempts count against a record, and when the next may start.
import { expect, test } from 'vitest'
import { failure, outcomeOf } from '../../../src/services/push/core/outcome.ts'
import { Pacer, type Trial } from '../../../src/services/push/core/pacer.ts'
import { PUSH_DEFAULTS } from '../../../src/services/push/ports/pushes.ts'

const pacerOf = (options = {}): Pacer => new Pacer({ ...PUSH_DEFAULTS, ...options }, () => 0)
const reply = (status: number, retryAfter: string | null = null) =>
  outcomeOf({ status, retryAfter }, 0)
const trial = (attempt: number, rest: Partial<Trial> = {}): Trial => {
  return { attempt, records: 1, partition: 0, offset: 0, passed: null, ...rest }
}

test('The waits of a record start at five seconds and outlast three days', () => {
  const pacer = pacerOf()
  const fates = Array.from({ length: 25 }, (_, at) => pacer.judge(trial(at + 1), reply(400), 0))
  expect([fates[0]?.delayMs, fates[23]?.action, fates[24]?.action]).toEqual([
    5000,
    'release',
    'reject',
  ])
  expect(fates.reduce((sum, { delayMs = 0 }) => sum + delayMs, 0)).toBeGreaterThan(72 * 3_600_000)
})

test('Every attempt of a lone bad record counts', () => {
  const pacer = pacerOf()
  const fates = Array.from({ length: 25 }, (_, at) => pacer.judge(trial(at + 1), reply(500), 0))
  expect(fates.map(({ action }) => action).join()).toBe(`${'release,'.repeat(24)}reject`)
})

test('Records that fail again show an outage only until the receiver has accepted one', () => {
  const [fresh, proven] = [pacerOf(), pacerOf()]
  proven.judge(trial(1), reply(200), 0)
  for (const pacer of [fresh, proven])
    for (let offset = 0; offset < 16; offset++) pacer.judge(trial(4, { offset }), reply(500), 0)
  expect([fresh.isDown, proven.isDown]).toEqual([true, false])
})

test('One good probe does not let the rest of an outage count', () => {
  const pacer = pacerOf()
  const fail = (attempt: number, count: number): boolean => {
    for (let offset = 0; offset < count; offset++)
      pacer.judge(trial(attempt, { offset }), reply(500), 0)
    return pacer.isDown
  }
  expect(fail(1, 16)).toBe(true)
  pacer.judge(trial(1, { offset: 100, passed: 100 }), reply(200), 0)
  expect([fail(2, 100), fail(3, 16)]).toEqual([false, true])
})

test('Only different records show that a receiver is down, and then none counts', () => {
  const [pacer, timeout] = [pacerOf({ attempts: 1 }), failure('timeout', 'silent')]
  for (let turn = 0; turn < 100; turn++) pacer.judge(trial(4), timeout, 0)
  for (let turn = 0; turn < 100; turn++) pacer.judge(trial(1), reply(422), 0)
  expect(pacer.isDown).toBe(false)
  for (let turn = 0; turn < 50; turn++) pacer.judge(trial(1), timeout, 0)
  expect([pacer.concurrency, pacer.nextMs]).toEqual([1, 1000])
  for (let turn = 0; turn < 50; turn++)
    expect(pacer.judge(trial(1, { passed: 0 }), timeout, 0).action).toBe('defer')
  expect(pacer.nextMs).toBe(30_000)
  pacer.judge(trial(1, { passed: 0 }), reply(204), 30_000)
  expect(pacer.concurrency).toBe(16)
})

test('Retry-After delays its record, and with 429 or 503 the push for at most an hour', () => {
  const pacer = pacerOf()
  expect(pacer.judge(trial(1), reply(500, '600'), 0).delayMs).toBe(600_000)
  expect(pacer.nextMs).toBe(-Infinity)
  pacer.judge(trial(1), reply(503, '86400'), 0)
  expect(pacer.nextMs).toBe(3_600_000)
})

test('A batch is split if it keeps getting 503 while others succeed', () => {
  const lastFate = (records: number, others: number): string | undefined => {
    const pacer = pacerOf({ batch: 10, attempts: 1 })
    return Array.from({ length: 4 }, (_, at) => {
      pacer.judge(trial(1, { offset: 10 + at }), reply(others), 0)
      return pacer.judge(trial(1, { records }), reply(503), 0).action
    }).at(-1)
  }
  expect(lastFate(10, 200)).toBe('release')
  expect([lastFate(10, 503), lastFate(1, 200)]).toEqual(['defer', 'defer'])
})
