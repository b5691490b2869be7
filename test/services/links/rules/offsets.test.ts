// A group neither skips nor repeats records through a move, or the plan names it.
import { expect, test } from 'vitest'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { SMALL, commit, configure, offsetOf, produce, producerOf, transact } from '../actions.ts'
import { act, addressesOf, caughtUp, end, link, regions, reverse, sever } from '../regions.ts'
import { committed, request, stopped, topicIn, untilStatus } from '../regions.ts'

const SLOW = { bytesPerSecond: 1024 }

/** Gives a slow link minutes of work. */
async function flood(cluster: SimCluster, topic: string): Promise<void> {
  for (let left = 100; left > 0; left--) await produce(cluster, topic, ['x'.repeat(5000)])
}

test('A failover before the first cut of a reversal names the groups that are ahead', () =>
  regions(SMALL, async (east, west) => {
    const out = await east.client.createTopic('out')
    await produce(east, (await east.client.createTopic('in')).name, ['a'])
    await link(west, east)
    await end(west, 'failover')
    await transact(await producerOf(east), [out], 'of a')
    await commit(east, 'app', 'in', 1)
    await flood(west, 'out')
    await act(east, 'reverse', { options: { from: addressesOf(west), ...SLOW } })
    await untilStatus(east, ({ topics }) => topics.every(({ state }) => state === 'mirror'))
    sever(east, west)
    const { cutover } = await end(east, 'failover')
    expect(await offsetOf(east, 'app', 'in')).toBe(1)
    expect(cutover?.warnings).toContainEqual(expect.stringMatching(/may skip records.*: app$/))
  }))

test.for(['deleted', 'selective'])('A %s link names the groups that it does not restart', (kind) =>
  regions(SMALL, async (east, west) => {
    const out = await east.client.createTopic('out')
    await produce(east, (await east.client.createTopic('in')).name, ['a'])
    await link(west, east, { groups: [kind === 'deleted' ? '*' : '!app'] })
    await end(west, 'failover')
    await transact(await producerOf(east), [out], 'of a')
    await commit(east, 'app', 'in', 1)
    await reverse(east, west)
    if (kind === 'deleted') await request(east, { action: 'delete', name: 'dr' })
    const { cutover } = await end(east, kind === 'deleted' ? 'failover' : 'promote')
    expect([await offsetOf(east, 'app', 'in'), await committed(east, 'out')]).toEqual([1, []])
    expect(cutover?.warnings).toContainEqual(expect.stringMatching(/may skip records.*: app$/))
  }),
)

test('The failover of a deleted link does not return to the cut of an earlier drill', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('pay')
    await commit(east, 'app', 'pay', 0)
    await link(west, east)
    await end(west, 'promote')
    await transact(await producerOf(west), [topicIn(west, 'pay')], 'months of work')
    await commit(west, 'app', 'pay', 2)
    await west.sleep(61_000)
    await reverse(east, west)
    await end(east, 'promote')
    await flood(east, (await east.client.createTopic('slow')).name)
    await act(west, 'reverse', { options: { from: addressesOf(east), ...SLOW } })
    await untilStatus(west, ({ topics }) => topics.every(({ state }) => state === 'mirror'))
    sever(east, west)
    await request(west, { action: 'delete', name: 'dr' })
    const { cutover } = await end(west, 'failover')
    expect(await committed(west, 'pay')).toEqual(['0:months of work'])
    expect(await offsetOf(west, 'app', 'pay')).toBe(2)
    expect(cutover?.warnings).toContainEqual(expect.stringMatching(/may skip records.*: app$/))
  }))

test('A reversal tells of offsets that it reuses, although only markers had them', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    const app = await producerOf(east, 'app', 1)
    await link(west, east, { groups: ['!local'] })
    await end(west, 'promote')
    await app.add(orders, [0])
    await app.end(false)
    await app.settled()
    await commit(east, 'local', 'orders', 1)
    expect(await produce(west, 'orders', ['skipped'])).toBe(0)
    expect((await reverse(east, west)).cutover?.warnings).toEqual([
      expect.stringMatching(/Reset the groups.*: orders$/),
    ])
  }))

test('A failover names the groups that a stopped input has left behind their output', () =>
  regions(SMALL, async (east, west) => {
    const out = await east.client.createTopic('out')
    for (const name of ['in', 'slow']) await east.client.createTopic(name)
    await commit(east, 'app', 'in', 0)
    await link(west, east)
    await configure(west, 'in', 'max.message.bytes', '200')
    await produce(east, 'in', ['x'.repeat(300)])
    await stopped(west, 'in')
    await transact(await producerOf(east), [out], 'done')
    await commit(east, 'app', 'in', 1)
    await caughtUp(west)
    await act(west, 'pause')
    await flood(east, 'slow')
    await west.sleep(3000)
    await configure(west, 'in', 'max.message.bytes', '1000')
    await act(west, 'alter', { options: SLOW })
    await act(west, 'resume')
    await west.sleep(20_000)
    sever(east, west)
    const { cutover } = await end(west, 'failover')
    expect(await offsetOf(west, 'app', 'in')).toBe(0)
    expect(cutover?.warnings).toEqual([expect.stringMatching(/repeat their output: app$/)])
  }))

test('A failover and its reversal warn of the local state of Kafka Streams', () =>
  regions(SMALL, async (east, west) => {
    const warning = [expect.stringMatching(/state\.dir.*: app-sums-changelog$/)]
    await east.client.createTopic('app-sums-changelog')
    await link(west, east)
    expect((await end(west, 'failover')).cutover?.warnings).toEqual(warning)
    await produce(east, 'app-sums-changelog', ['stray'])
    expect((await reverse(east, west)).cutover?.warnings).toEqual(warning)
    expect((await end(east, 'promote')).cutover?.warnings).toEqual([])
  }))
