// Tests Kafka consumers while the object store hangs. Local records stay available, even in the
// same fetch. Archived records arrive once the store recovers.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { runCli } from '../support/cli.ts'
import { openCold, type Cold } from './frozen.ts'
import { batchOf, recordsIn } from './fixture.ts'
import { Api, createTopic, fetchBody, produce, type TopicRef } from './requests.ts'

let cold: Cold
let hot: TopicRef
beforeAll(async () => {
  cold = await openCold()
  hot = await createTopic(cold.client, { name: 'hot' })
}, 60_000)
beforeEach(() => {
  cold.frost.isFrozen = false
})
afterAll(() => cold.close())

/** Fetches `orders` from its start and `hot` at `from` in one request. Returns values by topic. */
async function fetchBoth(from: number, maxWaitMs: number): Promise<Record<string, number>> {
  const one = fetchBody(cold.topic, 0, { maxWaitMs })
  const { topics } = fetchBody(hot, from)
  const body = { ...one, topics: [...one.topics, ...topics] }
  const answer = await cold.client.call(Api.fetch, 16, body)
  return Object.fromEntries(
    answer.responses.map(({ topicId, partitions }) => [
      topicId === hot.topicId ? 'hot' : 'orders',
      recordsIn(partitions[0]?.records ?? null).length,
    ]),
  )
}

const elapsed = async <T>(work: () => Promise<T>): Promise<[T, number]> => {
  const beganMs = performance.now()
  return [await work(), performance.now() - beganMs]
}

describe('while the store is frozen', () => {
  test('`consume` says once that it waits for the store, and for which records', async () => {
    cold.frost.isFrozen = true
    const stop = new AbortController()
    const { host, port } = cold.broker.address
    const words = ['consume', 'orders', '--bootstrap', `${host}:${port}`]
    // A repeated notice would come within this time.
    const onErr = (): void => void setTimeout(() => stop.abort(), 5_000)
    const { err } = await runCli(words, { stopped: stop.signal, onErr })
    expect(err).toBe(
      'waiting for the object store: it has orders-0 from offset 0 on, the broker has not\n',
    )
  })

  test('records on disk do not wait for archived ones of the same fetch', async () => {
    for (let i = 0; i < 5; i++) await produce(cold.client, hot, batchOf([`${i}`]))
    cold.frost.isFrozen = true
    const times: number[] = []
    for (let from = 0; from < 5; from++) {
      const [found, tookMs] = await elapsed(() => fetchBoth(from, 5_000))
      expect(found).toEqual({ hot: 5 - from, orders: 0 })
      times.push(tookMs)
    }
    expect(Math.min(...times)).toBeLessThan(50)
    expect(Math.max(...times)).toBeLessThan(450)
  })

  test('a fetch that waits gets a new record at once, and the archived ones after the thaw', async () => {
    cold.frost.isFrozen = true
    const end = 5
    expect(await fetchBoth(end, 100)).toEqual({ hot: 0, orders: 0 })
    const waiting = elapsed(() => fetchBoth(end, 10_000))
    await new Promise((resolve) => setTimeout(resolve, 700))
    const other = await cold.other()
    await produce(other, hot, batchOf(['new']))
    const [found, tookMs] = await waiting
    expect(found).toEqual({ hot: 1, orders: 0 })
    expect(tookMs).toBeLessThan(3_000)
    await other.close()
    cold.frost.isFrozen = false
    for (let tries = 0; ; tries++) {
      const { orders = 0 } = await fetchBoth(end + 1, 10_000)
      if (orders > 0) break
      expect(tries).toBeLessThan(5)
    }
  }, 60_000)
})
