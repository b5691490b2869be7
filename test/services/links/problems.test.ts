// Bad input stops only the topic concerned, names a remedy, and overwrites nothing.
import { expect, test } from 'vitest'
import { maySelect, selects } from '../../../src/services/links/core/requests.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { COMPACTED, SMALL, commit, configure, offsetOf, produce, remove, trim } from './actions.ts'
import {
  accept,
  act,
  addressesOf,
  caughtUp,
  committed,
  link,
  regions,
  request,
  stopped,
  untilStatus,
} from './regions.ts'

test.each([
  [['a*c'], 'abc', true],
  [['ab*bc'], 'abc', false],
  [['a.c'], 'abc', false],
  [['*b*', '!*c'], 'abc', false],
  [['!x'], 'abc', true],
  [[], 'abc', false],
])('selects(%j, %s) is %s', (patterns, name, isSelected) => {
  expect(selects(patterns, name)).toBe(isSelected)
})

test.each([
  [
    ['orders', '!*.tmp'],
    ['', 'ord'],
  ],
  [['orders*'], ['', 'ord', 'orders-eu']],
  [['!pay*'], ['', 'ord', 'orders-eu']],
  [['!pay'], ['', 'ord', 'orders-eu', 'pay']],
  [['!*'], []],
  [[], []],
])('With the patterns %j, the ACLs of the prefixes %j follow', (patterns, prefixes) => {
  expect(['', 'ord', 'orders-eu', 'pay'].filter((one) => maySelect(patterns, one))).toEqual(
    prefixes,
  )
})

test('A link that cannot work is not created', () =>
  regions(SMALL, async (east, west) => {
    const from = addressesOf(east)
    const login = { mechanism: 'PLAIN', user: 'u', password: 'p' }
    for (const [body, text] of [
      [{ options: { from: addressesOf(west) } }, 'this cluster itself'],
      [{ options: { from: ['b1:1'] } }, 'Cannot use the broker at b1:1'],
      [{ options: { from: ['b1'] } }, 'HOST:PORT'],
      [{ options: { from, topics: ['^a.+$'] } }, 'no regular expression'],
      [{ options: { from, topic: [] } }, 'may only have'],
      [{ options: { from }, credentials: { login } }, 'not PLAIN'],
      [{ options: { from }, name: '../x' }, 'name must be'],
      [{}, 'address of its source'],
    ] as const)
      await expect(request(west, { action: 'create', name: 'dr', ...body })).rejects.toThrow(text)
    expect(await request(west, { action: 'list' })).toEqual([])
  }))

test('A topic of the same name and a ring stop alone', () =>
  regions(SMALL, async (east, west) => {
    for (const [cluster, name] of [
      [east, 'both'],
      [west, 'both'],
      [east, 'orders'],
    ] as const) {
      await cluster.client.createTopic(name)
      await produce(cluster, name, [cluster === east ? 'east' : 'west'])
    }
    await link(west, east)
    await link(east, west)
    expect(await stopped(west, 'both')).toMatchObject({ kind: 'exists' })
    expect(await stopped(east, 'orders')).toMatchObject({ kind: 'ring' })
    expect(await committed(west, 'both')).toEqual(['0:west'])
    expect(await committed(west, 'orders')).toEqual(['0:east'])
    await expect(act(west, 'promote')).rejects.toThrow('these topics have stopped: both')
  }))

test('A topic that the source makes anew stops until its mirror is deleted', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['old'])
    await link(west, east, { deletions: true })
    await remove(east, 'orders')
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['new', 'newer'])
    await west.sleep(10_000)
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'recreated' })
    expect(await committed(west, 'orders')).toEqual(['0:old'])
    await remove(west, 'orders')
    await caughtUp(west)
    expect(await committed(west, 'orders')).toEqual(['0:new', '1:newer'])
  }))

test.each([0, 1, 3])('A source that has lost a record and written %i others stops', (count) =>
  regions(SMALL, async (east, west) => {
    const machine = east.machine(1)
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['kept'])
    await machine.stop()
    const backup = machine.disk.copy()
    await machine.start()
    await produce(east, 'orders', ['lost'])
    await link(west, east)
    await machine.stop()
    machine.disk = backup
    await machine.start()
    for (let i = 0; i < count; i++) await produce(east, 'orders', ['else'])
    await accept(west)
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'diverged' })
    expect(await committed(west, 'orders')).toEqual(['0:kept', '1:lost'])
  }),
)

test.each(['delete', 'compact'])(
  'A restored source stops the mirrors that are ahead (%s)',
  (policy) =>
    regions(SMALL, async (east, west) => {
      const configs = {
        'remote.storage.enable': 'true',
        'tier.upload.max.lag.ms': '1000',
        'cleanup.policy': policy,
      }
      for (const name of ['ahead', 'level']) {
        await east.client.createTopic(name, { configs })
        await produce(east, name, ['archived'])
      }
      await link(west, east)
      await east.sleep(20_000)
      await produce(east, 'ahead', ['lost'])
      await east.sleep(200)
      east.machine(1).wipe()
      await restoreMachine(east)
      await east.startAll()
      const offset = await produce(east, 'level', ['later'])
      await produce(east, 'ahead', ['later'])
      await accept(west)
      expect(await stopped(west, 'ahead')).toMatchObject({ kind: 'diverged' })
      await caughtUp(west)
      expect(await committed(west, 'ahead')).toEqual(['0:archived', '1:lost'])
      expect(await committed(west, 'level')).toEqual(['0:archived', `${offset}:later`])
    }),
)

test('Records that the source has deleted are skipped only with consent', () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders')
    await produce(east, 'orders', ['copied'])
    await link(west, east)
    await configure(west, 'orders', 'retention.ms', '-1')
    await act(west, 'pause')
    for (const value of ['missed', 'last']) await produce(east, 'orders', [value])
    await trim(east, orders, 2)
    await act(west, 'resume')
    expect((await stopped(west, 'orders')).cause).toContain('deleted offsets 1 to 1')
    await west.sleep(1000)
    await act(west, 'resume', { acceptLoss: true })
    await caughtUp(west)
    expect(await committed(west, 'orders')).toEqual(['0:copied', '2:last'])
  }))

test('Kafka Streams may purge ahead of the link, and a failover to an earlier cut warns', () =>
  regions(SMALL, async (east, west) => {
    const topic = await east.client.createTopic('app-repartition')
    await east.client.createTopic('slow')
    await commit(east, 'app', topic.name, 0)
    await link(west, east, { bytesPerSecond: 2000 })
    await act(west, 'pause')
    for (let i = 0; i < 40; i++) await produce(east, 'slow', ['x'.repeat(1000)])
    for (const value of ['processed', 'waiting']) await produce(east, topic.name, [value])
    await trim(east, topic, 1)
    await act(west, 'resume')
    await west.sleep(8000)
    const { cutover } = await act(west, 'failover', { dryRun: true })
    expect(cutover?.warnings.join()).toContain('had yet to read: app-repartition')
    await caughtUp(west)
    expect(await committed(west, topic.name)).toEqual(['1:waiting'])
  }))

test('A pause beyond delete.retention.ms stops a compacted topic', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', {
      configs: { ...COMPACTED, 'delete.retention.ms': '1000' },
    })
    await produce(east, 'state', ['key'])
    await link(west, east)
    await act(west, 'pause')
    await produce(
      east,
      'state',
      encodeBatch([{ key: 'key', value: '', isTombstone: true }], east.clock.wallMs()),
    )
    for (let i = 0; i < 10; i++)
      await east.sleep(500).then(() => produce(east, 'state', [`other-${i}`]))
    await act(west, 'resume')
    expect(await stopped(west, 'state')).toMatchObject({ kind: 'purged' })
    expect(await committed(west, 'state')).toEqual(['0:key'])
  }))

test("A batch above the mirror's limit waits until the limit is raised", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    await configure(west, 'orders', 'max.message.bytes', '500')
    for (const value of ['x'.repeat(1000), 'small']) await produce(east, 'orders', [value])
    expect(await stopped(west, 'orders')).toMatchObject({ kind: 'too-large' })
    expect(await committed(west, 'orders')).toEqual([])
    await configure(west, 'orders', 'max.message.bytes', '5000')
    await untilStatus(west, ({ topics }) => topics[0]?.state === 'mirror')
    expect(await committed(west, 'orders')).toHaveLength(2)
  }))

test('A partition without a leader holds the groups up only while the link selects it', () =>
  regions(SMALL, async (_, west) => {
    const north = await west.region('north', { brokers: 3 })
    const configs = { 'remote.storage.enable': 'true' }
    const lonely = await north.client.createTopic('lonely', { replicas: 1, configs })
    await north.client.createTopic('orders')
    await produce(north, 'orders', ['a'])
    await commit(north, 'billing', 'orders', 0)
    await link(west, north)
    north.machine(await north.client.leaderOf(lonely)).kill()
    await commit(north, 'billing', 'orders', 1)
    await untilStatus(west, ({ notes }) => notes.includes('Groups and the cut wait for lonely'))
    expect(await offsetOf(west, 'billing', 'orders')).toBe(0)
    await act(west, 'alter', { options: { topics: ['!lonely'] } })
    await caughtUp(west)
    expect(await offsetOf(west, 'billing', 'orders')).toBe(1)
  }))
