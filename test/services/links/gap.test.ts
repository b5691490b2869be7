// Fetches at a gap that ends the log. KafkaJS cannot pass an empty batch, so it asks again.
import { expect, test } from 'vitest'
import { buildBatch } from '../../../src/record/builder.ts'
import { GAP_OFFSETS_MIN } from '../../../src/tier/bucket/offset-gap.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { SMALL, produce } from './actions.ts'
import { act, addressesOf, brokerOf, caughtUp, end, link, regions, topicIn } from './regions.ts'

const WAIT_MS = 2000
const GAP_END = 2 * GAP_OFFSETS_MIN

async function fetchAt(cluster: SimCluster, from: number, isolationLevel = 0) {
  const topic = topicIn(cluster, 'orders')
  const leader = await cluster.client.leaderOf(topic)
  const beganMs = cluster.nowMs
  const options = { maxWaitMs: WAIT_MS, isolationLevel }
  const { records, next } = await cluster.client.fetchFrom(leader, topic, from, options)
  const hasWaited = cluster.nowMs - beganMs >= WAIT_MS
  return { values: records.map(({ value }) => value), next, hasWaited }
}

test.each([1, 3])('A repeated fetch waits at a gap, with %i brokers', (brokers) =>
  regions({ ...SMALL, brokers }, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['first'])
    await link(west, east)
    await end(west, 'failover')
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await caughtUp(east)
    for (const cluster of [west, east]) {
      // Other clients pass the gap with any of these responses.
      expect(await fetchAt(cluster, 1)).toMatchObject({ values: [], next: GAP_END })
      for (const isolation of [0, 1, 0]) {
        const found = await fetchAt(cluster, 1, isolation)
        expect(found).toEqual({ values: [], next: GAP_END, hasWaited: true })
      }
      expect(await fetchAt(cluster, 0)).toMatchObject({ values: ['first'], hasWaited: false })
    }
    const waiting = [west, east].map((cluster) => fetchAt(cluster, 1))
    await west.sleep(100)
    // The client's connection is busy with the fetch.
    const second = { key: null, value: new TextEncoder().encode('second'), timestampMs: 1 }
    await brokerOf(west).log.append(
      { topic: 'orders', partition: 0 },
      buildBatch([second], {}, TOOLS),
    )
    for (const found of await Promise.all(waiting))
      expect(found).toEqual({ values: ['second'], next: GAP_END + 1, hasWaited: false })
  }),
)
