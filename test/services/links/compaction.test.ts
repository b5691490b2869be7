// A source that compacts ahead of its link: no deleted key stays, and no transaction is torn.
import { expect, test } from 'vitest'
import type { SimCluster } from '../../simulator/cluster.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { COMPACTED, SMALL, configure, produce, producerOf, transact } from './actions.ts'
import { act, caughtUp, committed, end, link, regions, stopped, treatAs } from './regions.ts'

const KINDS = ['stratalog', 'kafka'] as const
const KEPT = 'delete.retention.ms'
const PURGING = { configs: { ...COMPACTED, [KEPT]: '100' } }
/** It takes the bandwidth of a link for ten seconds. */
const LARGE = 'x'.repeat(5000)

/** Creates a slow link that selects nothing yet, and treats its source as one of this kind. */
async function linkAs(
  west: SimCluster,
  east: SimCluster,
  kind: (typeof KINDS)[number],
): Promise<void> {
  await link(west, east, { bytesPerSecond: 1024, topics: ['!*'] })
  await treatAs(west, kind)
}

const selectAll = (west: SimCluster): Promise<unknown> =>
  act(west, 'alter', { options: { topics: ['*'] } })

const copied = (west: SimCluster): Promise<unknown> =>
  west.until(async () => (await committed(west, 'state')).join().includes(LARGE))

async function compact(east: SimCluster): Promise<void> {
  for (const value of 'abcde') await east.sleep(500).then(() => produce(east, 'state', [value]))
}

async function purge(east: SimCluster, key: string): Promise<void> {
  const tombstone = encodeBatch([{ key, value: '', isTombstone: true }], east.clock.wallMs())
  await produce(east, 'state', tombstone)
  await compact(east)
}

test.for(KINDS)('A purge in the first seconds of a copy from %s stops the mirror', (kind) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', PURGING)
    for (const value of [LARGE, 'next']) await produce(east, 'state', [value])
    await linkAs(west, east, kind)
    await selectAll(west)
    await copied(west)
    await act(west, 'pause')
    await purge(east, LARGE)
    await act(west, 'resume')
    expect(await stopped(west, 'state')).toMatchObject({ kind: 'purged' })
  }),
)

test.for(KINDS)('A retention that %s lowers only during a pause stops the mirror', (kind) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await produce(east, 'state', ['key'])
    await linkAs(west, east, kind)
    await selectAll(west)
    await caughtUp(west)
    await act(west, 'pause')
    await configure(east, 'state', KEPT, '100')
    await east.sleep(3000)
    await purge(east, 'key')
    await configure(east, 'state', KEPT, '86400000')
    await east.sleep(6000)
    await act(west, 'resume')
    expect(await stopped(west, 'state')).toMatchObject({ kind: 'purged' })
  }),
)

test('Purges from before a first copy do not stop it, however long it takes', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', PURGING)
    for (const value of [LARGE, 'key']) await produce(east, 'state', [value])
    await purge(east, 'key')
    await linkAs(west, east, 'stratalog')
    await selectAll(west)
    await copied(west)
    west.machine(1).kill()
    await west.sleep(11_000)
    await west.startAll()
    await caughtUp(west)
    expect(await committed(west, 'state')).toEqual(await committed(east, 'state'))
  }))

test.for(['first', 'later', 'open'])(
  "A failover leaves out a producer's %s transaction that is compacted and partly copied",
  (which) =>
    regions(SMALL, async (east, west) => {
      const state = await east.client.createTopic('state', { configs: COMPACTED })
      const ledger = await east.client.createTopic('ledger')
      const app = await producerOf(east)
      if (which === 'later') await transact(app, [state], 'whole')
      await link(west, east, { bytesPerSecond: 1024 })
      const before = await committed(west, 'state')
      await act(west, 'pause')
      await app.send(state, LARGE)
      // The link records moments during a pause too.
      if (which === 'open') await east.sleep(3000)
      await transact(app, [ledger], 'rest')
      await compact(east)
      await act(west, 'resume')
      await copied(west)
      await west.sleep(2000)
      await end(west, 'failover')
      expect(await committed(west, 'state')).toEqual(before)
      expect(await committed(west, 'ledger')).toEqual([])
      expect(await committed(west, 'state.cut-1')).toHaveLength(1)
    }),
)

test("A cut that stands still does not stop the source's compaction for good", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await link(west, east, { bytesPerSecond: 1024 })
    for (const value of [LARGE.repeat(90), 'key', 'key']) await produce(east, 'state', [value])
    await compact(east)
    expect(await committed(east, 'state')).toContain('1:key')
    await east.sleep(310_000)
    expect(await committed(east, 'state')).not.toContain('1:key')
  }))
