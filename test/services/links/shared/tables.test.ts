// A table that takes writes in two clusters: its rules, its problems and its life cycle.
import { expect, test } from 'vitest'
import { buildBatch } from '../../../../src/record/builder.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { TOOLS, encodeBatch } from '../../../simulator/records.ts'
import { restoreMachine } from '../../../simulator/restored.ts'
import { bytes } from '../../tables/broker/support.ts'
import { SMALL, configure, produce, remove } from '../actions.ts'
import {
  accept,
  act,
  addressesOf,
  end,
  link,
  regions,
  request,
  sever,
  stopped,
  untilStatus,
} from '../regions.ts'
import { MODES, create, erase, merged, offer, tableIn, valuesIn } from './fixture.ts'

async function share(east: SimCluster, west: SimCluster): Promise<void> {
  await offer(west, east)
  await offer(east, west)
  await merged(west, east)
}

async function expectIn(clusters: SimCluster[], key: string, values: string[]): Promise<void> {
  await merged(...clusters)
  for (const cluster of clusters) expect(await valuesIn(cluster, key)).toEqual(values)
}

function send(
  cluster: SimCluster,
  value: string,
  { ageMs = 0, isTombstone = false } = {},
): Promise<number> {
  const batch = encodeBatch([{ key: 'k', value, isTombstone }], cluster.clock.wallMs() - ageMs)
  return produce(cluster, 'table', batch, tableIn(cluster).partitionOf('k'))
}

test.for(MODES)('With %s, producers replace and delete values of either cluster', (mode) =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, mode)
    await send(east, 'first')
    await send(east, 'backdated', { ageMs: 60_000 })
    await share(east, west)
    await expectIn([east, west], 'k', ['backdated'])
    await send(west, 'west')
    await expectIn([east, west], 'k', ['west'])
    await send(east, '', { isTombstone: true })
    await expectIn([east, west], 'k', [])
    await expect(table.put('k', 'v', { ifRevision: -1 })).rejects.toThrow('shared table')
    await expect(table.write([{ kind: 'increment', key: bytes('k') }])).rejects.toThrow(
      'no increments',
    )
  }),
)

test.for(MODES)(
  'With %s, a tombstone outlasts a failover and is purged once both have it',
  (mode) =>
    regions(SMALL, async (east, west) => {
      const table = await create(east, mode, { partitions: 1 })
      const purgedTo = async (): Promise<number | undefined> => {
        for (let count = 0; count < 10; count++) {
          await table.put('filler', 'v')
          await east.sleep(2000)
        }
        return table.replica(1)?.replica.log.purgeOffset.value
      }
      await east.client.createTopic('orders')
      await table.put('k', 'old')
      await offer(west, east, 'dr', { topics: ['*'] })
      await offer(east, west)
      await merged(west, east)
      sever(east, west)
      await erase(east, 'k')
      expect((await end(west, 'failover')).cutover?.warnings.join()).toMatch(/stay writable.*table/)
      await tableIn(west).put('own', 'west')
      expect(await purgedTo()).toBe(0)
      east.heal()
      await act(east, 'reverse', { options: { from: addressesOf(west) } })
      await offer(west, east, 'again')
      await expectIn([west, east], 'k', [])
      await expectIn([west, east], 'own', ['west'])
      expect(await purgedTo()).toBeGreaterThan(0)
    }),
)

test.for([
  ['ordered', 'ordered', 2, 'two writers'],
  ['siblings', 'last-write-wins', 2, 'table.conflicts is last-write-wins here'],
  ['siblings', 'siblings', 3, 'partitions is 3 here'],
  ['siblings', 'siblings', 2, 'does not share'],
] as const)(
  'A table with %s stops against one with %s and %i partitions',
  ([theirs, own, partitions, cause]) =>
    regions(SMALL, async (east, west) => {
      await create(east, theirs)
      await create(west, own, { partitions })
      await offer(west, east)
      expect((await stopped(west, 'table')).cause).toContain(cause)
    }),
)

test('A table that was unshared for too long stops until one copy is deleted', () =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, 'last-write-wins', { keptMs: 20_000 })
    await table.put('k', 'old')
    await share(east, west)
    await request(east, { action: 'delete', name: 'dr' })
    await table.put('lock', 'held', { ifRevision: -1 })
    await offer(east, west)
    await expectIn([east, west], 'lock', ['held'])
    await request(east, { action: 'delete', name: 'dr' })
    await erase(east, 'k')
    await east.sleep(25_000)
    for (const one of [east, west]) await configure(one, 'table', 'delete.retention.ms', '9000000')
    await offer(east, west)
    expect(await stopped(east, 'table')).toMatchObject({ kind: 'lapsed' })
    await remove(west, 'table')
    await expectIn([east, west], 'lock', ['held'])
    await expectIn([east, west], 'k', [])
  }))

test('A table does not merge with its former mirror, whose deletes it would undo', () =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, 'siblings')
    for (const key of ['k', 'kept']) await table.put(key, 'old')
    await link(west, east)
    await end(west, 'failover')
    await erase(west, 'k')
    await offer(west, east, 'again')
    await offer(east, west)
    await west.sleep(10_000)
    expect(await valuesIn(west, 'k')).toEqual([])
    expect(await stopped(east, 'table')).toMatchObject({ kind: 'lapsed' })
    await remove(east, 'table')
    await expectIn([east, west], 'kept', ['old'])
    await expectIn([east, west], 'k', [])
  }))

test('A shared table reports its lag, keeps to the bandwidth, and waits at a large value', () =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, 'last-write-wins')
    await share(east, west)
    await act(west, 'pause')
    await act(west, 'alter', { options: { bytesPerSecond: 20_000 } })
    for (let at = 0; at < 20; at++) await table.put(`k${at}`, 'x'.repeat(10_000))
    await untilStatus(
      west,
      ({ lagRecords, lagSeconds }) => lagRecords === 20 && (lagSeconds ?? 0) > 3,
    )
    const startMs = west.nowMs
    await act(west, 'resume')
    await merged(west)
    expect(west.nowMs - startMs).toBeGreaterThan(8000)
    await configure(west, 'table', 'max.message.bytes', '1000')
    await table.put('k', 'x'.repeat(2000))
    expect(await stopped(west, 'table')).toMatchObject({ kind: 'oversized' })
    await configure(west, 'table', 'max.message.bytes', '9000')
    await expectIn([west], 'k', ['x'.repeat(2000)])
  }))

test.for(MODES)('With %s, a record that the other cluster would undo is refused', (mode) =>
  regions(SMALL, async (east, west) => {
    await create(east, mode)
    await share(east, west)
    await send(west, 'west', { ageMs: 30_000 })
    await expectIn([east, west], 'k', ['west'])
    for (const isTombstone of [true, false])
      await expect(send(east, 'old', { ageMs: 60_000, isTombstone })).rejects.toThrow(
        'present time',
      )
    await send(east, '', { ageMs: 20_000, isTombstone: true })
    await expectIn([west, east], 'k', [])
  }),
)

test('The retry of a stored batch succeeds after a later write of the other cluster', () =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, 'last-write-wins')
    await share(east, west)
    const record = {
      key: bytes('k'),
      value: bytes('east'),
      timestampMs: Math.floor(east.clock.wallMs()),
    }
    const batch = buildBatch([record], { producerId: 7, producerEpoch: 0, baseSequence: 0 }, TOOLS)
    const offset = await produce(east, 'table', batch, table.partitionOf('k'))
    await east.sleep(5000)
    await send(west, 'west')
    await expectIn([east, west], 'k', ['west'])
    expect(await produce(east, 'table', batch, table.partitionOf('k'))).toBe(offset)
  }))

test('A table that is restored to before a purged deletion stops in both clusters', () =>
  regions(SMALL, async (east, west) => {
    const table = await create(east, 'last-write-wins', { partitions: 1, keptMs: 20_000 })
    await table.put('k', 'old')
    await share(east, west)
    await configure(east, 'table', 'tier.upload.max.lag.ms', '1000')
    await configure(east, 'table', 'remote.storage.enable', 'true')
    await east.sleep(20_000)
    await configure(east, 'table', 'tier.upload.max.lag.ms', '3600000')
    await configure(east, 'table', 'segment.ms', '3600000')
    await erase(west, 'k')
    for (let count = 0; count < 15; count++)
      await west.sleep(2000).then(() => tableIn(west).put('filler', 'v'))
    await restoreMachine(east)
    await east.startAll()
    await accept(west)
    await offer(east, west)
    await east.sleep(5000)
    expect(await valuesIn(east, 'k')).toEqual(['old'])
    for (const one of [east, west])
      expect((await stopped(one, 'table')).cause).toContain('restored')
    await remove(east, 'table')
    await expectIn([east, west], 'filler', ['v'])
    await expectIn([east, west], 'k', [])
  }))
