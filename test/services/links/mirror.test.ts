// A link keeps exact copies of its source's topics, and its groups follow.
import { expect, onTestFinished, test, vi } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError } from '../../../src/base/errors.ts'
import { SourceCluster } from '../../../src/services/links/broker/source/cluster.ts'
import { Api, fetchBody } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { batchesOf } from '../../../src/services/links/core/batches.ts'
import {
  COMPACTED,
  SMALL,
  commit,
  configure,
  offsetOf,
  produce,
  producerOf,
  remove,
  settingOf,
  transact,
  trim,
} from './actions.ts'
import {
  act,
  addressesOf,
  brokerOf,
  caughtUp,
  committed,
  end,
  link,
  regions,
  sever,
  stopped,
  topicIn,
  untilStatus,
} from './regions.ts'

/** The stored batches of partition 0, without their leader epochs. */
async function batches(cluster: SimCluster, name: string): Promise<Uint8Array[]> {
  const topic = topicIn(cluster, name)
  const { responses } = await cluster.client.call(
    await cluster.client.leaderOf(topic),
    Api.fetch,
    16,
    fetchBody(topic, 0),
  )
  const all = batchesOf(responses[0]?.partitions[0]?.records ?? new Uint8Array(0))
  return Array.from(all, (batch) => new Uint8Array(batch).fill(0, 12, 16))
}

test('A mirror has the bytes of its source, through the loss of both leaders', () =>
  regions({}, async (east, west) => {
    const orders = await east.client.createTopic('orders', { partitions: 3 })
    const app = await producerOf(east)
    await east.client.produce(
      orders,
      encodeBatch([{ key: 'k', value: 'zipped' }], 1234, { codec: 'gzip' }),
    )
    await transact(app, [orders], 'aborted', false)
    await link(west, east)
    east.machine(await east.client.leaderOf(orders)).kill()
    west.machine(await west.client.leaderOf(topicIn(west, 'orders'))).powerCut()
    await transact(app, [orders], 'committed')
    await app.send(orders, 'open')
    await producerOf(west, 'local')
    await west.sleep(5000)
    expect(await caughtUp(west)).toMatchObject({ state: 'active', lagRecords: 0, problem: null })
    expect(await batches(west, 'orders')).toEqual(await batches(east, 'orders'))
    expect(await committed(west, 'orders')).toEqual(['0:zipped', '3:committed'])
  }))

test('A mirror keeps the holes of compaction and a start inside a batch', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    for (const values of [['a', 'b'], ['c'], ['a', 'c'], ['d'], ['e']]) {
      await produce(east, 'state', values)
      await east.sleep(500)
    }
    for (const [name, start] of [
      ['cut', 2],
      ['empty', 3],
    ] as const) {
      const topic = await east.client.createTopic(name)
      await produce(east, name, ['x', 'y', 'z'])
      await trim(east, topic, start)
    }
    await link(west, east)
    expect(await committed(west, 'state')).toEqual(['1:b', '3:a', '4:c', '5:d', '6:e'])
    expect(await committed(west, 'cut')).toEqual(['2:z'])
    expect(await brokerOf(west).log.bounds({ topic: 'empty', partition: 0 })).toMatchObject({
      start: 3,
      end: 3,
    })
  }))

test('A mirror refuses writes and changes of its shape, and names its link', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    const { log, member } = brokerOf(west)
    await expect(produce(west, 'orders', ['x'])).rejects.toThrow(/POLICY_VIOLATION.* link dr/)
    const batch = encodeBatch([{ key: 'k', value: 'v' }], 1)
    await expect(log.append({ topic: 'orders', partition: 0 }, batch)).rejects.toThrow('link dr')
    await expect(trim(west, topicIn(west, 'orders'), 0)).rejects.toThrow('POLICY_VIOLATION')
    expect(await configure(west, 'orders', 'cleanup.policy', 'compact')).toContain('link dr')
    const [grown] = await member.controller.createPartitions(
      [{ name: 'orders', count: 2, assignments: null }],
      false,
    )
    expect(grown?.message).toContain('link dr')
  }))

test('Topics, partitions, settings and the log start follow, unless the mirror has its own', () =>
  regions(SMALL, async (east, west) => {
    await link(west, east, { topics: ['!*.tmp'] })
    for (const name of ['orders', 'kept', 'x.tmp']) {
      await east.client.createTopic(name)
      await produce(east, name, ['a', 'b'])
    }
    await caughtUp(west)
    await configure(west, 'kept', 'retention.ms', '-1')
    for (const name of ['orders', 'kept']) {
      await configure(east, name, 'retention.ms', '99000000')
      await trim(east, topicIn(east, name), 1)
    }
    await brokerOf(east).member.controller.createPartitions(
      [{ name: 'orders', count: 2, assignments: null }],
      false,
    )
    await produce(east, 'orders', ['c'], 1)
    expect((await caughtUp(west)).topics.map(({ name }) => name)).toEqual(['kept', 'orders'])
    await west.sleep(1000)
    expect(['orders', 'kept'].map((name) => settingOf(west, name, 'retention.ms'))).toEqual([
      '99000000',
      '-1',
    ])
    expect(await committed(west, 'orders')).toEqual(['1:b'])
    expect(await committed(west, 'orders', 1)).toEqual(['0:c'])
    expect(await committed(west, 'kept')).toEqual(['0:a', '1:b'])
  }))

test('A deletion follows only if the link says so', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['a'])
    await link(west, east)
    await remove(east, 'orders')
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'deleted' })
    await west.sleep(10_000)
    expect(await committed(west, 'orders')).toEqual(['0:a'])
    await act(west, 'alter', { options: { deletions: true } })
    await untilStatus(west, ({ topics }) => topics.length === 0)
    expect(west.logged('a link no longer copies a topic')).not.toEqual([])
    expect(west.logged('a link has a problem')).toEqual([])
  }))

test('Groups follow forwards and backwards, but not beyond the records or over a reader', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['a', 'b', 'c'])
    const groups = { billing: 2, wild: 99, moved: 1, joined: 1, other: 1 }
    const offsets = () =>
      Promise.all(Object.keys(groups).map((group) => offsetOf(west, group, 'orders')))
    for (const [group, offset] of Object.entries(groups))
      await commit(east, group, 'orders', offset)
    await link(west, east, { groups: ['!other'] })
    expect(await offsets()).toEqual([2, 3, 1, 1, undefined])
    await commit(west, 'moved', 'orders', 0)
    const protocols = [{ name: 'range', metadata: new Uint8Array(0) }]
    await west.client.call(1, Api.joinGroup, 3, {
      groupId: 'joined',
      sessionTimeoutMs: 30_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols,
    })
    for (const group of ['moved', 'joined']) await commit(east, group, 'orders', 2)
    await commit(east, 'billing', 'orders', 1)
    expect((await caughtUp(west)).notes.join()).toMatch(
      /keep their own offsets: (moved, joined|joined, moved)/,
    )
    expect(await offsets()).toEqual([1, 3, 0, 1, undefined])
  }))

test('A promotion names the groups that the source has deleted, also after a restart', () =>
  regions(SMALL, async (east, west) => {
    const groupsNames = ['reset', 'back']
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['a', 'b'])
    for (const group of [...groupsNames, 'kept']) await commit(east, group, 'orders', 2)
    await link(west, east)
    await east.client.call(1, Api.deleteGroups, 2, { groupsNames })
    await caughtUp(west)
    west.machine(1).kill()
    await west.startAll()
    await commit(east, 'back', 'orders', 1)
    await caughtUp(west)
    expect((await end(west, 'promote')).cutover?.warnings.join()).toMatch(/start anew: reset$/)
  }))

test('A group before the start time begins at the first record, and a promotion warns', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    await commit(east, 'slow', 'orders', 0)
    await east.sleep(1000)
    const startMs = east.clock.wallMs()
    await produce(east, 'orders', ['new'])
    await link(west, east, { startMs })
    expect(await offsetOf(west, 'slow', 'orders')).toBe(1)
    const { cutover } = await end(west, 'promote')
    expect(cutover?.warnings.join()).toContain('had yet to read: orders')
    expect(await offsetOf(west, 'slow', 'orders')).toBe(1)
  }))

test('A paused link reports its lag, and a severed one its problem', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    await act(west, 'pause')
    await produce(east, 'orders', ['a', 'b'])
    await untilStatus(
      west,
      ({ lagRecords, lagSeconds }) => lagRecords === 2 && (lagSeconds ?? 0) > 5,
    )
    sever(east, west)
    await act(west, 'resume')
    await untilStatus(west, ({ problem }) => problem?.kind === 'unreachable')
    expect(await committed(west, 'orders')).toEqual([])
    east.heal()
    expect((await caughtUp(west)).lagSeconds).toBeLessThan(2)
    expect(await committed(west, 'orders')).toEqual(['0:a', '1:b'])
  }))

test('A source that responds with errors is not called unreachable', () =>
  regions({ brokers: 3 }, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    for (const id of [1, 2, 3]) east.isolate([id])
    const { problem } = await untilStatus(west, (status) => status.problem !== null)
    expect(problem).toMatchObject({ kind: 'unready' })
    east.heal()
    expect((await caughtUp(west)).problem).toBeNull()
  }))

test.each([
  { failures: 1, warnings: 0 },
  { failures: 2, warnings: 1 },
])('$failures slow steps that fail cause $warnings warnings', ({ failures, warnings }) =>
  regions({}, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    const ask = vi.spyOn(SourceCluster.prototype, 'ask')
    onTestFinished(() => ask.mockRestore())
    for (let n = 0; n < failures; n++) {
      ask.mockImplementationOnce(async () => {
        await west.sleep(4000)
        throw new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, 'A topic is new')
      })
    }
    await west.sleep(15_000)
    expect(ask.mock.settledResults.filter(({ type }) => type === 'rejected')).toHaveLength(failures)
    expect(west.logged('a link has a problem')).toHaveLength(warnings)
  }),
)

test('The limit on bandwidth holds for the whole link', () =>
  regions({}, async (east, west) => {
    await east.client.createTopic('orders', { partitions: 2 })
    for (let i = 0; i < 60; i++) await produce(east, 'orders', ['x'.repeat(10_000)], i % 2)
    const startedMs = west.nowMs
    await act(west, 'create', { options: { from: addressesOf(east), bytesPerSecond: 50_000 } })
    await untilStatus(west, ({ cutAgeSeconds }) => cutAgeSeconds !== null)
    expect(west.nowMs - startedMs).toBeGreaterThan(10_000)
    expect(west.nowMs - startedMs).toBeLessThan(16_000)
  }))

test('A start time skips older records, and one in the future stops the topic', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    const startMs = east.clock.wallMs() + 8000
    await link(west, east, { startMs })
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'early' })
    await west.sleep(8000)
    await produce(east, 'orders', ['new'])
    await caughtUp(west)
    expect(await committed(west, 'orders')).toEqual(['1:new'])
  }))
