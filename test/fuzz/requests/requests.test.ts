// No client input reaches an assertion. run.ts runs more seeds and rounds.
import { expect, test } from 'vitest'
import { fuzzHttp } from './http.ts'
import { fuzzKafka } from './kafka.ts'

test.each([
  ['a lone broker', 0],
  ['a secured cluster', 3],
])('Hostile requests of every Kafka API version find no bug in %s', async (_, seed) => {
  const { sent, answered, bugs } = await fuzzKafka(seed, 2)
  expect(bugs).toEqual([])
  expect(sent.size).toBeGreaterThan(220)
  expect(answered.size).toBeGreaterThan(0.95 * sent.size)
})

test.each([
  ['a lone broker', 0],
  ['a secured cluster', 3],
])('Hostile requests to every HTTP route find no bug in %s', async (_, seed) => {
  const { sent, answered, bugs } = await fuzzHttp(seed, 10)
  expect(bugs).toEqual([])
  expect(sent.size).toBeGreaterThan(30)
  expect(answered.size).toBeGreaterThan(sent.size / 3)
})
