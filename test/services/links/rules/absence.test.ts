// Absence is a problem, never an order and never health.
import { expect, test } from 'vitest'
import { nextWitnesses } from '../../../../src/services/links/core/lineage.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { encodeBatch } from '../../../simulator/records.ts'
import { SMALL, commit, configure, offsetOf, produce, remove, settingOf } from '../actions.ts'
import { accept, act, brokerOf, caughtUp, committed, end, link, regions } from '../regions.ts'
import { sever, stopped, treatAs, untilStatus } from '../regions.ts'
import { backUp } from './support.ts'

const KINDS = ['stratalog', 'kafka'] as const
const NAMES = ['invoices', 'ledger', 'orders']

const namesIn = (cluster: SimCluster): string[] =>
  NAMES.filter((name) => brokerOf(cluster).member.image().topicByName(name))

/** Mirrors three topics and a group, with deletions. */
async function mirror(east: SimCluster, west: SimCluster, kind: (typeof KINDS)[number]) {
  for (const name of NAMES) {
    await east.client.createTopic(name)
    await produce(east, name, ['a'])
  }
  await commit(east, 'billing', 'orders', 1)
  await link(west, east, { deletions: true })
  await treatAs(west, kind)
  await caughtUp(west)
}

test.for(KINDS)('An emptied source of %s changes nothing, also once it is accepted', (kind) =>
  regions(SMALL, async (east, west) => {
    const empty = backUp(east)
    await mirror(east, west, kind)
    await empty()
    await east.client.createTopic('newcomer')
    await west.sleep(60_000)
    const status = await act(west, 'status')
    expect(status).toMatchObject({ problem: { kind: 'replaced' }, lagRecords: null, groups: 1 })
    expect(status.cutAgeSeconds).toBeGreaterThan(59)
    expect(status.topics.map(({ name, state }) => `${name} ${state}`)).toEqual(
      NAMES.map((name) => `${name} stopped`),
    )
    await expect(act(west, 'promote')).rejects.toThrow('not the one')
    await accept(west)
    await west.sleep(60_000)
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'vanished' })
    expect(namesIn(west)).toEqual(NAMES)
    expect(await committed(west, 'newcomer')).toEqual([])
  }),
)

test('A source from a snapshot moves no group, setting or record, and the real one goes on', () =>
  regions(SMALL, async (east, west) => {
    await mirror(east, west, 'stratalog')
    const setBack = backUp(east)
    await produce(east, 'orders', ['b'])
    await commit(east, 'billing', 'orders', 2)
    await configure(east, 'ledger', 'retention.ms', '-1')
    await west.sleep(70_000)
    const setForth = backUp(east)
    await setBack()
    await produce(east, 'ledger', ['other history'])
    await untilStatus(west, ({ problem }) => problem?.kind === 'replaced')
    await west.sleep(10_000)
    expect(await offsetOf(west, 'billing', 'orders')).toBe(2)
    expect(settingOf(west, 'ledger', 'retention.ms')).toBe('-1')
    expect(await committed(west, 'ledger')).toEqual(['0:a'])
    await setForth()
    expect((await caughtUp(west)).problem).toBeNull()
  }))

test('A snapshot from just before a new topic does not delete its mirror', () =>
  regions(SMALL, async (east, west) => {
    await mirror(east, west, 'stratalog')
    const setBack = backUp(east)
    await east.client.createTopic('latest')
    await produce(east, 'latest', ['only copy'])
    await caughtUp(west)
    await setBack()
    await accept(west)
    await west.sleep(60_000)
    expect(await committed(west, 'latest')).toEqual(['0:only copy'])
  }))

test('A failover from an emptied source returns to the cut of the real one', () =>
  regions(SMALL, async (east, west) => {
    const empty = backUp(east)
    await mirror(east, west, 'stratalog')
    await empty()
    await west.sleep(10_000)
    expect((await end(west, 'failover')).cutover).toMatchObject({ lagRecords: 0, warnings: [] })
    expect(await offsetOf(west, 'billing', 'orders')).toBeGreaterThan(1e9)
  }))

test.for([
  ['stratalog', ['invoices', 'ledger'], ['orders']],
  ['kafka', ['invoices'], ['ledger', 'orders']],
  ['kafka', ['invoices', 'ledger'], NAMES],
] as const)('A source of %s that deletes %j leaves the mirrors %j', ([kind, deleted, left]) =>
  regions(SMALL, async (east, west) => {
    await mirror(east, west, kind)
    for (const name of deleted) await remove(east, name).then(() => east.sleep(6000))
    await west.sleep(60_000)
    expect(namesIn(west)).toEqual(left)
    const kinds = (await act(west, 'status')).topics.flatMap(({ problem }) => problem?.kind ?? [])
    expect(kinds).toEqual(left === NAMES ? ['vanished', 'vanished'] : [])
  }),
)

test('A promotion does not bring back a topic that the source has just deleted', () =>
  regions(SMALL, async (east, west) => {
    await mirror(east, west, 'stratalog')
    await remove(east, 'ledger')
    await end(west, 'promote')
    expect(namesIn(west)).toEqual(['invoices', 'orders'])
  }))

test('A link that has not seen its source lately reports no lag of zero', () =>
  regions(SMALL, async (east, west) => {
    await mirror(east, west, 'stratalog')
    await act(west, 'pause')
    await west.sleep(30_000)
    expect((await act(west, 'status')).lagRecords).toBe(0)
    sever(east, west)
    await west.sleep(12_000)
    expect((await act(west, 'status')).lagRecords).toBeNull()
  }))

test('A second link says that its source has handed the topics over', () =>
  regions(SMALL, async (east, west) => {
    const north = await west.region('north')
    await mirror(east, west, 'stratalog')
    await link(north, east)
    await end(west, 'promote')
    const { problem } = await untilStatus(north, (status) => status.problem !== null)
    expect(problem).toMatchObject({ kind: 'moved' })
    expect(problem?.cause).toContain(brokerOf(west).member.image().clusterId)
  }))

test.for(KINDS)('A link names the topics that it wants or skips in %s', (kind) =>
  regions(SMALL, async (east, west) => {
    for (const name of ['orders', '_confluent-metrics']) await east.client.createTopic(name)
    await link(west, east, { topics: ['*s', 'paymenst'] })
    await treatAs(west, kind)
    expect(await stopped(west, 'paymenst')).toMatchObject({ kind: 'missing' })
    await expect(act(west, 'promote')).rejects.toThrow('have stopped: paymenst')
    await act(west, 'alter', { options: { topics: ['*'] } })
    await caughtUp(west)
    expect((await end(west, 'promote')).cutover?.warnings.join()).toContain('_confluent-metrics')
  }),
)

test('A start time skips nothing in a topic that is created later', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    await east.sleep(1000)
    await link(west, east, { startMs: Math.floor(east.clock.wallMs()) })
    await act(west, 'pause')
    await east.client.createTopic('backfill')
    await produce(east, 'backfill', encodeBatch([{ key: 'k', value: 'event' }], 1000))
    await act(west, 'resume')
    await caughtUp(west)
    const { cutover } = await end(west, 'promote')
    expect(await committed(west, 'backfill')).toEqual(['0:event'])
    expect(cutover?.warnings).toEqual([expect.stringMatching(/start time.*: orders$/)])
  }))

test("nextWitnesses() keeps those that remain, and prefers Kafka's own topics", () => {
  const topics = 'a b c d e f g h i __consumer_offsets'
    .split(' ')
    .map((name) => ({ name, id: name }))
  const known = [{ name: 'a', id: 'former' }, ...topics.slice(8, 9)]
  expect(
    nextWitnesses(known, topics)
      .map(({ id }) => id)
      .join(' '),
  ).toBe('__consumer_offsets i a b c d e f')
})
