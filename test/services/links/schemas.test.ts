// A record is decoded with the schema that its writer used, or not at all. Both clusters give the
// id 1 to their first schema: the east to one with `cents`, and the west to one with `quantity`.
import { expect, test } from 'vitest'
import { roleOf } from '../../../src/cluster/links/state.ts'
import { readBatch } from '../../../src/record/reader.ts'
import { isControl } from '../../../src/record/header.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { TOOLS } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { EAGER, Lake } from '../iceberg/lake.ts'
import { GROUP, configure as configureGroup } from '../queues/consumer.ts'
import { batchOf, framed } from '../schemas/payloads/support.ts'
import { apiOf, avro } from '../schemas/registry/support.ts'
import { HELD_BACK, SMALL, configure, produce, producerOf } from './actions.ts'
import { act, addressesOf, brokerOf, caughtUp, end, link, regions } from './regions.ts'
import { sever, topicIn } from './regions.ts'

const SYNCED = 'schema.registry.synced.clusters'
const [CENTS, QUANTITY, REFUSED] = ['{"cents":1}', '{"quantity":1}', 'refused']
const ONE = batchOf([framed(1, 2)])

const register = (cluster: SimCluster, name: string) =>
  apiOf(brokerOf(cluster).schemas)(
    'POST /subjects/sales-value/versions',
    avro([{ name, type: 'long' }]),
  )
const sell = (cluster: SimCluster, partition = 0) => produce(cluster, 'sales', ONE, partition)
const idOf = (cluster: SimCluster): string => brokerOf(cluster).member.image().clusterId
const text = (bytes: Uint8Array | null): string => new TextDecoder().decode(bytes ?? undefined)

/** The decoded values of a partition, or their errors. All routes with `decode=true` read so. */
async function read(cluster: SimCluster, topic = 'sales', partition = 0): Promise<string[]> {
  const { log, payloads } = brokerOf(cluster)
  const { start, end: last } = await cluster.client.retry(() => log.bounds({ topic, partition }))
  const found: string[] = []
  for (let from = start; from < last;) {
    const request = { from, bytesMax: 1 << 20, waitMs: 0 }
    const { parts, nextOffset } = await payloads.read({ topic, partition }, request, {})
    for (const part of parts.filter((batch) => !isControl(batch, 0))) {
      for (const { value, headers } of readBatch(part, 0, { ...TOOLS, decompressedMax: 1 << 20 })) {
        const error = headers.find(({ key }) => text(key) === 'stratalog-decode-error')
        found.push(text(error?.value ?? value))
      }
    }
    from = nextOffset
  }
  return found
}

const values = async (...place: Parameters<typeof read>): Promise<string[]> =>
  (await read(...place)).map((one) => (one.includes(SYNCED) ? REFUSED : one))

/** Links two clusters, of which the east has a record in `sales`. */
const sales = (
  { schemas = false, partitions = 1, configs = {}, isHeldBack = false },
  scenario: (east: SimCluster, west: SimCluster) => Promise<void>,
): Promise<void> =>
  regions(isHeldBack ? HELD_BACK : SMALL, async (east, west) => {
    await east.client.createTopic('sales', { partitions, configs })
    await register(east, 'cents')
    await sell(east)
    await link(west, east, { schemas })
    await scenario(east, west)
  })

async function reverse(former: SimCluster, source: SimCluster): Promise<void> {
  former.heal()
  await act(former, 'reverse', { options: { from: addressesOf(source) } })
  await caughtUp(former)
}

/** Leaves the roles as a broker stored them that recorded no writers. */
async function forgetWriters(cluster: SimCluster): Promise<void> {
  const { member } = brokerOf(cluster)
  const topics = [...member.image().allTopics()].flatMap(({ name, id }) => {
    const before = roleOf(member.image(), id)
    if (before === undefined) return []
    const { writers: _, ...role } = before
    return { name, id, before, role }
  })
  await member.controller.alterLink({ name: 'dr', revision: null, topics })
  for (const { id } of topics) expect(roleOf(member.image(), id)).not.toHaveProperty('writers')
}

test.for(['promote', 'failover'] as const)(
  'Each cluster decodes only its own records, through a %s and the way home',
  (action) =>
    sales({ partitions: 2 }, async (east, west) => {
      expect(await values(west)).toEqual([REFUSED])
      await register(west, 'quantity')
      expect(await values(west)).toEqual([REFUSED])
      await end(west, action)
      for (const partition of [0, 1]) await sell(west, partition)
      expect(await values(west)).toEqual([REFUSED, QUANTITY])
      expect(await values(west, 'sales', 1)).toEqual([QUANTITY])
      if (action === 'failover') await sell(east)
      await reverse(east, west)
      expect(await values(east)).toEqual([CENTS, REFUSED])
      if (action === 'failover') expect(await values(east, 'sales.unmirrored-1')).toEqual([CENTS])
      await end(east, action)
      await sell(east)
      await reverse(west, east)
      await act(west, 'delete')
      expect(await values(east)).toEqual([CENTS, REFUSED, CENTS])
      expect(await values(west)).toEqual([REFUSED, QUANTITY, REFUSED])
      expect(await values(east, 'sales', 1)).toEqual([REFUSED])
    }),
)

test.for([false, true])('With --schemas all records decode. Older roles: %s', (isOld) =>
  sales({ schemas: true }, async (east, west) => {
    const all = [CENTS]
    for (const [from, to] of [
      [east, west],
      [west, east],
      [east, west],
    ] as const) {
      expect(await values(to)).toEqual(all)
      await end(to, 'promote')
      await sell(to)
      all.push(CENTS)
      if (isOld) for (const cluster of [from, to]) await forgetWriters(cluster)
      expect(await values(to)).toEqual(all)
      await reverse(from, to)
    }
  }),
)

test('--schemas counts once the schemas arrive, and not beside a registry of the target', () =>
  sales({}, async (east, west) => {
    await act(west, 'alter', { options: { schemas: true } })
    await caughtUp(west)
    expect(await values(west)).toEqual([CENTS])
    const north = await east.region('north')
    await register(north, 'quantity')
    await link(north, east, { schemas: true })
    expect(await values(north)).toEqual([REFUSED])
  }))

test('A mirror of a mirror does not take the registry in between for that of the writer', () =>
  sales({}, async (east, west) => {
    await register(west, 'quantity')
    const north = await east.region('north')
    await link(north, west, { schemas: true })
    expect(await values(north)).toEqual([REFUSED])
    await end(west, 'promote')
    await sell(west)
    await north.sleep(10_000)
    expect(await values(north)).toEqual([REFUSED, QUANTITY])
  }))

test('The error names the setting with which a user vouches for equal ids', () =>
  sales({}, async (east, west) => {
    await register(west, 'cents')
    expect((await read(west))[0]).toContain(`add ${idOf(east)} to ${SYNCED} of the topic _schemas`)
    const results = { other: REFUSED, [`other, ${idOf(east)}`]: CENTS, '*': CENTS }
    for (const [list, result] of Object.entries(results)) {
      expect(await configure(west, '_schemas', SYNCED, list)).toBeNull()
      expect(await values(west)).toEqual([result])
    }
  }))

test('A GUID names the same schema in both clusters', () =>
  sales({}, async (east, west) => {
    await register(west, 'quantity')
    const api = apiOf(brokerOf(west).schemas)
    await api('POST /subjects/other/versions', avro([{ name: 'cents', type: 'long' }]))
    const { guid } = await apiOf(brokerOf(east).schemas)('GET /subjects/sales-value/versions/1')
    const value = Uint8Array.of(1, ...Buffer.from(guid.replaceAll('-', ''), 'hex'))
    const headers = [{ key: Buffer.from('__value_schema_id'), value }]
    await produce(east, 'sales', batchOf([{ value: Uint8Array.of(2), headers }]))
    await caughtUp(west)
    expect(await values(west)).toEqual([REFUSED, CENTS])
  }))

test('The roles of an older broker tell the writers of one move, and no more', () =>
  sales({}, async (east, west) => {
    await register(west, 'quantity')
    await act(west, 'pause')
    await forgetWriters(west)
    expect(await values(west)).toEqual([REFUSED])
    await end(west, 'failover')
    await sell(west)
    await forgetWriters(west)
    expect(await values(west)).toEqual([REFUSED, QUANTITY])
    await reverse(east, west)
    await act(east, 'pause')
    await forgetWriters(east)
    expect(await values(east)).toEqual([CENTS, REFUSED])
    await end(east, 'failover')
    await sell(east)
    await forgetWriters(east)
    expect(await values(east)).toEqual([REFUSED, REFUSED, CENTS])
    await reverse(west, east)
    expect(await values(west)).toEqual([REFUSED, REFUSED, REFUSED])
  }))

test('The records that a failover saves keep their origin', () =>
  sales({}, async (east, west) => {
    await register(west, 'quantity')
    const producer = await producerOf(east)
    await producer.send(topicIn(east, 'sales'), 'open')
    await caughtUp(west)
    await producer.end(true)
    await producer.settled()
    await sell(east)
    await west.until(async () => (await values(west)).length === 3)
    sever(east, west)
    await end(west, 'failover')
    expect((await values(west, 'sales.cut-1')).at(-1)).toBe(REFUSED)
    await forgetWriters(west)
    expect((await values(west, 'sales.cut-1')).at(-1)).toBe(REFUSED)
  }))

test.for([false, true])(
  'A topic that is saved whole keeps its origins. Held back: %s',
  (isHeldBack) =>
    sales({ partitions: 2, isHeldBack }, async (east, west) => {
      await register(west, 'quantity')
      await end(west, 'promote')
      for (const partition of [0, 1]) await sell(west, partition)
      await reverse(east, west)
      await end(east, 'failover')
      await sell(west, 1)
      const more = { name: 'sales', count: 3, assignments: null }
      await brokerOf(west).member.controller.createPartitions([more], false)
      await reverse(west, east)
      const saved = 'sales.unmirrored-2'
      // The previous release cannot tell the writers of one saved partition apart.
      const own = isHeldBack ? REFUSED : QUANTITY
      expect(await values(west, saved)).toEqual([REFUSED, own, own, own])
    }),
)

test("A queue's dead letters keep their origin", () =>
  sales({}, async (_, west) => {
    await register(west, 'quantity')
    await end(west, 'promote')
    await sell(west)
    await west.client.createTopic('dlq.sales', {
      configs: { 'errors.deadletterqueue.group.enable': 'true' },
    })
    const settings = {
      'errors.deadletterqueue.topic.name': 'dlq.sales',
      'errors.deadletterqueue.copy.record.enable': 'true',
    }
    await west.until(async () => (await configureGroup(west.client, settings)) === 0)
    const [{ queues }, queue] = [brokerOf(west), { topic: 'sales', group: GROUP, leaseMs: 0 }]
    const limits = { recordsMax: 10, bytesMax: 1 << 20, waitMs: 1500 }
    await west.until(async () => {
      const { records } = await queues.receive(queue, limits, new AbortController().signal)
      for (const { receipt } of records) await queues.settle(queue, [{ receipt, action: 'reject' }])
      return (await values(west, 'dlq.sales')).length === 2
    })
    expect(await values(west, 'dlq.sales')).toEqual([REFUSED, QUANTITY])
  }))

test("An Iceberg table takes the other cluster's records as dead letters", () =>
  sales({}, async (_, west) => {
    await register(west, 'quantity')
    await end(west, 'promote')
    await sell(west)
    const lake = new Lake(west, topicIn(west, 'sales'), 1)
    expect(await lake.alter(EAGER)).toBeNull()
    await lake.caughtUp()
    expect(await lake.rows()).toMatchObject([{ kafka_offset: 1n, quantity: 1n }])
    expect(await lake.rows('dead_letters')).toMatchObject([
      { kafka_offset: 0n, reason: expect.stringContaining(SYNCED) as unknown },
    ])
  }))

test("A mirror's table waits for the source's first schema, but not for ever for an unknown one", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('sales', {})
    await link(west, east, { schemas: true })
    const lake = new Lake(west, topicIn(west, 'sales'), 1)
    expect(await lake.alter(EAGER)).toBeNull()
    // The link finds the new topic of the registry only after it has copied the record.
    await sell(east)
    await west.sleep(3000)
    await register(east, 'cents')
    await produce(east, 'sales', batchOf([framed(7, 2)]), 0)
    await caughtUp(west)
    await lake.caughtUp()
    expect(await lake.rows()).toMatchObject([{ cents: 1n }])
    expect(await lake.rows('dead_letters')).toMatchObject([{ kafka_offset: 1n }])
  }))

const withMirroredTable = (story: (east: SimCluster, lake: Lake) => Promise<void>) =>
  sales({ schemas: true }, async (east, west) => {
    const lake = new Lake(west, topicIn(west, 'sales'), 1)
    await lake.alter(EAGER)
    await lake.caughtUp()
    await story(east, lake)
  })

test("A mirror's table waits for each version of plain JSON, also through a restart", () =>
  withMirroredTable(async (east, lake) => {
    const west = lake.cluster
    for (const name of ['a', 'b', 'c']) {
      await produce(east, 'sales', batchOf([Buffer.from(`{"${name}":1}`)]), 0)
      await west.sleep(1300)
      if (name === 'c') {
        await act(west, 'pause')
        await west.machine(1).stop()
        await west.machine(1).start()
        await west.sleep(120_000)
        expect(west.logged('cannot update an Iceberg table')).not.toEqual([])
      }
      const schema = avro([{ name, type: 'long', default: 0 }])
      await apiOf(brokerOf(east).schemas)('POST /subjects/sales-value/versions', schema)
      if (name === 'c') await act(west, 'resume')
      await west.sleep(20_000)
    }
    expect([(await lake.rows()).length, await lake.rows('dead_letters')]).toEqual([4, []])
  }))

test("The rebuild of a mirror's table ends while invalid records arrive", () =>
  withMirroredTable(async (east, lake) => {
    for (let round = 0; round < 60; round++) {
      if (round === 20) await lake.rebuild()
      await produce(east, 'sales', batchOf([Buffer.from('{"cents":"bad"}'), framed(7, 2)]), 0)
      await east.sleep(300)
    }
    expect(lake.cluster.logged('an Iceberg table is rebuilt')).toHaveLength(1)
  }))

test('A restored mirror keeps the origin of its records', () => {
  const configs = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  return sales({ configs }, async (_, west) => {
    await register(west, 'quantity')
    await west.sleep(60_000)
    await west.machine(1).stop()
    await restoreMachine(west)
    await west.startAll()
    await sell(west)
    expect(await values(west)).toEqual([REFUSED, QUANTITY])
  })
})
