// A reversal removes nothing before its replacement is durable.
import { expect, test } from 'vitest'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { encodeBatch } from '../../../simulator/records.ts'
import { COMPACTED, SMALL, produce, remove, trim } from '../actions.ts'
import { act, addressesOf, caughtUp, committed, end, link, regions, reverse } from '../regions.ts'
import { brokerOf, sever, stopped, topicIn, untilStatus } from '../regions.ts'

const put = (cluster: SimCluster, key: string, value: string | null): Promise<number> => {
  const record = { key, value: value ?? '', isTombstone: value === null }
  return produce(cluster, 'state', encodeBatch([record], cluster.clock.wallMs()))
}

const valuesOf = async (cluster: SimCluster, topic: string): Promise<string[]> =>
  (await committed(cluster, topic)).map((line) => line.replace(/^\d+:/, ''))

const plan = async (east: SimCluster, west: SimCluster) =>
  (await act(east, 'reverse', { options: { from: addressesOf(west) }, dryRun: true })).cutover

/** Fails over with the keys a and b. */
async function part(east: SimCluster, west: SimCluster, configs: Record<string, string>) {
  await east.client.createTopic('state', { configs })
  for (const key of 'ab') await put(east, key, key)
  await link(west, east)
  await end(west, 'failover')
}

/** Writes until all earlier records are compacted. The hold of the link must have ended. */
async function compact(cluster: SimCluster): Promise<void> {
  for (const key of 'wxyz') await cluster.sleep(1000).then(() => put(cluster, key, key))
}

test.each([1, 3])('A stray write costs a table no new copy (%i brokers)', (brokers) =>
  regions({ brokers }, async (east, west) => {
    await part(east, west, { 'cleanup.policy': 'compact' })
    const { topicId } = topicIn(east, 'state')
    await put(east, 'a', 'stray')
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await untilStatus(east, ({ topics }) => topics[0]?.state === 'mirror')
    sever(east, west)
    await end(east, 'failover')
    expect(topicIn(east, 'state').topicId).toBe(topicId)
    expect(await valuesOf(east, 'state')).toEqual(['a', 'b'])
    expect(await valuesOf(east, 'state.unmirrored-1')).toEqual(['stray'])
  }),
)

test('A table whose stray write has cancelled a shared one is saved whole, as planned', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west, COMPACTED)
    east.machine(1).kill()
    await east.startAll()
    await put(east, 'a', 'stray')
    await compact(east)
    const planned = await plan(east, west)
    expect(planned?.warnings).toEqual([expect.stringContaining('saved whole and copied anew')])
    const { cutover } = await reverse(east, west)
    expect(cutover).toEqual(planned)
    expect(await valuesOf(east, 'state')).toEqual(['a', 'b'])
    expect(await valuesOf(east, 'state.unmirrored-1')).toEqual(['b', 'stray', 'w', 'x', 'y', 'z'])
  }))

test('A table is copied anew if the new source has purged a deleted key, and only then', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west, { ...COMPACTED, 'delete.retention.ms': '100' })
    await compact(west)
    expect((await plan(east, west))?.warnings).toEqual([])
    await put(west, 'a', null)
    await compact(west)
    expect((await reverse(east, west)).cutover?.warnings.join()).toContain('purged deleted keys')
    expect(await valuesOf(east, 'state')).toEqual(await valuesOf(west, 'state'))
    expect(await valuesOf(east, 'state.unmirrored-1')).toEqual(['a', 'b'])
  }))

test('A replica that is down may have compacted further, so the table is saved whole', () =>
  regions({}, async (east, west) => {
    await part(east, west, { 'cleanup.policy': 'compact' })
    await put(east, 'a', 'stray')
    east.machine(3).kill()
    await east.sleep(15_000)
    await reverse(east, west)
    expect(await valuesOf(east, 'state.unmirrored-1')).toEqual(['a', 'b', 'stray'])
  }))

test('A new copy begins at the log start of the new source', () =>
  regions(SMALL, async (east, west) => {
    await part(east, west, { ...COMPACTED, 'cleanup.policy': 'compact,delete' })
    east.machine(1).kill()
    await east.startAll()
    await trim(west, topicIn(west, 'state'), 1)
    await compact(east)
    expect((await reverse(east, west)).topics).toMatchObject([{ problem: null }])
    expect(await valuesOf(east, 'state')).toEqual(['b'])
  }))

test.each(['before', 'during'])('A topic that is deleted %s the reversal saves its own', (when) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await part(east, west, {})
    await put(east, 'a', 'stray')
    if (when === 'before') await remove(west, 'state')
    const reversing = act(east, 'reverse', { options: { from: addressesOf(west) } })
    const isFrozen = async (): Promise<boolean> =>
      brokerOf(east).member.image().topicByName('__stratalog_links') !== undefined
    while (when === 'during' && !(await isFrozen())) await east.sleep(0.1)
    if (when === 'during') await remove(west, 'state')
    await reversing
    await caughtUp(east)
    expect(await stopped(east, 'state')).toMatchObject({ kind: 'deleted' })
    expect(await valuesOf(east, 'state')).toEqual(['a', 'b'])
    expect(await valuesOf(east, 'state.unmirrored-1')).toEqual(['stray'])
  }),
)
