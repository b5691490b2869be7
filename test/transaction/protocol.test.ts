// Transactions through Kafka's protocol, on simulated clusters without faults.
import { describe, expect, test } from 'vitest'
import { world } from './producer.ts'

const ALL = [0, 1, 2]

describe.each([1, 2])('Transaction version %i', (version) => {
  test.each([1, 3])(
    'on %i brokers, readers see each commit in all partitions and nothing else [T13]',
    (brokers) =>
      world({ brokers }, async (it) => {
        const producer = await it.producer(version)
        for (const [value, commit] of Object.entries({ a: true, b: false, c: true })) {
          await producer.send(it.topic, value, ALL)
          expect((await it.read(1)).lag).toBe(1)
          expect(await producer.end(commit)).toBe(0)
        }
        for (const partition of ALL) expect(await it.committed(partition)).toEqual(['a', 'c'])
        expect(producer.producerEpoch).toBe(version === 2 ? 3 : 0)
      })(),
  )
})
