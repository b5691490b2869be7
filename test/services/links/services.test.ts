// Tables, schemas and queues on a mirror, and after their topics have changed sides.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { scopedConfigs } from '../../../src/cluster/scopes.ts'
import type { Settlement } from '../../../src/services/queues/ports/queues.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { GROUP, configure as configureGroup } from '../queues/consumer.ts'
import { apiOf, avro } from '../schemas/registry/support.ts'
import { SimTable, put, text } from '../tables/broker/support.ts'
import { SMALL, commit, configure, offsetOf, produce, producerOf } from './actions.ts'
import {
  act,
  addressesOf,
  brokerOf,
  caughtUp,
  end,
  link,
  regions,
  sever,
  topicIn,
  untilStatus,
} from './regions.ts'
import { takeBack } from './rewind-fixture.ts'

const ALL = { from: null, to: null }
const PAGE = { limit: 10, cursor: null, isDescending: false }
const QUEUE = { topic: 'jobs', group: GROUP, leaseMs: 0 }
const LIMIT = 'share.delivery.count.limit'

const tableIn = (cluster: SimCluster) => new SimTable(cluster, topicIn(cluster, 'table'), 2)

async function reverse(former: SimCluster, source: SimCluster): Promise<void> {
  former.heal()
  await act(former, 'reverse', { options: { from: addressesOf(source) } })
  await caughtUp(former)
}

test('A mirrored table serves reads despite open transactions and expired keys', () =>
  regions(SMALL, async (east, west) => {
    const table = await SimTable.create(east, {
      partitions: 2,
      configs: { 'table.indexes': 'n:$.n' },
    })
    await table.put('k', '{"n":1}')
    await table.put('brief', '{"n":1}', { ttlMs: 10_000 })
    await (await producerOf(east)).send(table.topic, 'k', [table.partitionOf('k')])
    await link(west, east)
    sever(east, west)
    await west.sleep(15_000)
    const mirror = tableIn(west)
    const { tables } = brokerOf(west)
    expect([await mirror.get('k'), await mirror.get('brief')]).toEqual(['{"n":1}', null])
    const filter = { op: 'eq', index: 'n', term: 1 } as const
    const { entries } = await tables.query(mirror.call, { filter, orderBy: null }, PAGE)
    expect(entries.map(({ key }) => text(key))).toEqual(['k'])
    expect(await tables.count(mirror.call, null)).toBe(1)
    const watched: string[] = []
    for await (const step of tables.watch(mirror.call, ALL, null)) {
      watched.push(...step.entries.map(({ key }) => text(key)))
      if (step.isCurrent) break
    }
    expect(watched).toEqual(['k'])
    const batch = Array.from('uvwxyz', (key) => put(key, '1'))
    for (const changes of [[put('k', '1')], [put('b', '1', { ifRevision: 7 })], batch])
      await expect(mirror.write(changes)).rejects.toThrow('link dr')
    expect(
      west.logs.filter(({ level, event }) => level === 'warn' && /table|transaction/.test(event)),
    ).toEqual([])
    await end(west, 'failover')
    await mirror.write([put('k', '2'), ...batch])
    await reverse(east, west)
    expect([await table.get('k'), await table.get('brief')]).toEqual(['2', null])
    await expect(table.put('k', '3')).rejects.toThrow('link dr')
  }))

test('Siblings survive a promotion, and the fenced table still serves reads', () =>
  regions(SMALL, async (east, west) => {
    const table = await SimTable.create(east, { configs: { 'table.conflicts': 'siblings' } })
    for (const value of 'xy') await table.put('k', value)
    await table.put('brief', 'v', { ttlMs: 40_000 })
    await link(west, east)
    await end(west, 'promote')
    const entry = await tableIn(west).entry('k')
    expect(entry?.values).toHaveLength(2)
    await tableIn(west).put('k', 'z', { context: entry?.context ?? '' })
    await east.sleep(40_000)
    expect(await table.get('brief')).toBeNull()
    await reverse(east, west)
    expect((await table.entry('k'))?.values.map(({ bytes }) => text(bytes))).toEqual(['z'])
  }))

test('Neither a mirror nor a fenced table can bring back the keys that it has hidden', () =>
  regions(SMALL, async (east, west) => {
    await SimTable.create(east, { configs: { 'table.ttl.ms': '60000' } })
    const setTtl = ({ client }: SimCluster, ms: string): Promise<number> =>
      configureGroup(client, { 'table.ttl.ms': ms }, { resourceType: 2, resourceName: 'table' })
    await link(west, east)
    const codes = [await setTtl(west, '0'), await setTtl(west, '60001')]
    await end(west, 'promote')
    codes.push(await setTtl(east, '0'))
    expect(codes).toEqual(Array(3).fill(ErrorCode.INVALID_CONFIG))
    expect([await setTtl(east, '1000'), await setTtl(west, '0')]).toEqual([0, 0])
  }))

const register = (cluster: SimCluster, name: string) =>
  apiOf(brokerOf(cluster).schemas)(`POST /subjects/${name}/versions`, avro([], name))
const subjects = (cluster: SimCluster) => apiOf(brokerOf(cluster).schemas)('GET /subjects')
const REFUSED = { code: 42205, message: expect.stringContaining('link dr') as unknown }
const SKIPPED = { id: expect.toSatisfy((id: number) => id > 100) as unknown }

test('A mirrored registry follows its log, and skips ids at a failover', () =>
  regions(SMALL, async (east, west) => {
    await register(east, 'A')
    await link(west, east, { schemas: true })
    expect(await subjects(west)).toEqual(['A'])
    await register(east, 'B')
    await caughtUp(west)
    expect(await subjects(west)).toEqual(['A', 'B'])
    expect(await register(west, 'B')).toMatchObject({ id: 2 })
    expect(await register(west, 'C')).toEqual(REFUSED)
    sever(east, west)
    await register(east, 'Lost')
    await end(west, 'failover')
    expect(await register(west, 'C')).toMatchObject(SKIPPED)
    await reverse(east, west)
    expect(await subjects(east)).toEqual(['A', 'B', 'C'])
    await end(east, 'promote')
    expect(await register(west, 'D')).toEqual(REFUSED)
    expect(await register(east, 'D')).toMatchObject(SKIPPED)
  }))

test('A registry that the link has yet to copy refuses writes, and skips ids too', () =>
  regions(SMALL, async (east, west) => {
    await link(west, east, { schemas: true })
    expect(await register(west, 'A')).toEqual(REFUSED)
    await end(west, 'failover')
    expect(await register(west, 'A')).toMatchObject(SKIPPED)
  }))

test('A link without schemas names the topics that validate', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await configure(east, 'orders', 'confluent.value.schema.validation', 'true')
    expect((await link(west, east)).notes.join()).toMatch(/copies no schemas.*orders/)
  }))

/** Settles all available jobs, and returns them. A job's first letter may choose its fate. */
async function work(
  cluster: SimCluster,
  fates: Record<string, Omit<Settlement, 'receipt'>> = {},
): Promise<string[]> {
  const { queues } = brokerOf(cluster)
  const limits = { recordsMax: 10, bytesMax: 1 << 20, waitMs: 1500 }
  for (const seen: string[] = []; ;) {
    const { records } = await queues.receive(QUEUE, limits, new AbortController().signal)
    if (records.length === 0) return seen.sort()
    for (const { value, receipt } of records) {
      const job = text(value ?? new Uint8Array(0))
      seen.push(job)
      await queues.settle(QUEUE, [{ receipt, action: 'acknowledge', ...fates[job.charAt(0)] }])
    }
  }
}

const FATES = { b: { action: 'reject' }, l: { action: 'release', delayMs: 60_000 } } as const
const deadIn = async (cluster: SimCluster) =>
  (await brokerOf(cluster).queues.deadJobs(QUEUE, { from: 0, limit: 9 })).jobs.map(
    ({ value }) => value && text(value),
  )
const limitIn = (cluster: SimCluster) =>
  scopedConfigs(brokerOf(cluster).member.image(), 'group', GROUP).get(LIMIT)

test.for(['failover', 'promote'] as const)(
  'Jobs, delays and dead jobs survive a %s and the way back',
  (action) =>
    regions(SMALL, async (east, west) => {
      await east.client.createTopic('jobs')
      await produce(east, 'jobs', ['late', 'done', 'bad, dropped'])
      await work(east, FATES)
      await link(west, east)
      expect(await deadIn(west)).toEqual(['bad, dropped'])
      await expect(brokerOf(west).queues.dropDead(QUEUE)).rejects.toThrow('link dr')
      await expect(brokerOf(west).queues.retryDead(QUEUE)).rejects.toThrow('link dr')
      await brokerOf(east).queues.dropDead(QUEUE)
      await produce(east, 'jobs', ['bad, retried'])
      await work(east, FATES)
      await brokerOf(east).queues.retryDead(QUEUE)
      await produce(east, 'jobs', ['new'])
      await caughtUp(west)
      expect((await end(west, action)).cutover?.warnings).toEqual([])
      await produce(west, 'jobs', ['own'])
      expect(await work(west, FATES)).toEqual(['bad, retried', 'new', 'own'])
      if (action === 'failover') {
        await produce(east, 'jobs', ['stray'])
        await work(east)
      }
      await produce(west, 'jobs', ['waiting'])
      await reverse(east, west)
      await end(east, 'promote')
      expect(await deadIn(east)).toEqual(['bad, retried'])
      await east.sleep(60_000)
      expect(await work(east)).toEqual(['late', 'waiting'])
    }),
)

test.for([false, true])("The new source's dead jobs come home (copied before: %s)", (isCopied) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('jobs')
    await produce(east, 'jobs', ['bad'])
    await work(east, isCopied ? FATES : { b: { action: 'release', delayMs: 20_000 } })
    await link(west, east)
    await end(west, 'failover')
    await east.sleep(20_000)
    // Stray workers either finish the job, which deletes it, or make a topic of dead jobs too.
    await brokerOf(east).queues.retryDead(QUEUE)
    for (let round = 0; round < 20; round++) await work(east, isCopied ? {} : FATES)
    await work(west, FATES)
    await reverse(east, west)
    await east.sleep(10_000)
    await end(east, 'promote')
    expect(await deadIn(east)).toEqual(['bad'])
  }),
)

test("A queue's workers at the target keep their state, also through a restart", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('jobs')
    await produce(east, 'jobs', ['done'])
    await work(east)
    await produce(east, 'jobs', ['late', 'new'])
    await link(west, east)
    expect(await work(west, FATES)).toEqual(['late', 'new'])
    await west.machine(1).stop()
    await west.startAll()
    await untilStatus(west, ({ notes }) => notes.join().includes(GROUP))
    expect(await work(west)).toEqual([])
  }))

test('A group and a queue that began after a failover skip nothing on the way back', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('jobs')
    await produce(east, 'jobs', ['job'])
    await link(west, east)
    await end(west, 'failover')
    await work(east)
    await commit(east, 'billing', 'jobs', 1)
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await caughtUp(east)
    await commit(east, 'local', 'jobs', 1)
    const { cutover } = await end(east, 'promote')
    expect(await offsetOf(east, 'billing', 'jobs')).toBe(0)
    expect(await offsetOf(east, 'local', 'jobs')).toBe(1)
    expect(await work(east)).toEqual(['job'])
    expect(cutover?.warnings.join()).toContain(`first record: billing, ${GROUP}`)
  }))

test('A queue forgets the jobs beyond a rewind, so it delivers those that take their offsets', () =>
  regions(SMALL, async (east) => {
    await east.client.createTopic('jobs')
    for (const job of ['kept', 'void']) await produce(east, 'jobs', [job])
    await work(east)
    await takeBack(east, 'jobs', 1)
    await produce(east, 'jobs', ['new'])
    expect(await work(east)).toEqual(['new'])
  }))

test("A group's settings follow, unless it has its own", () =>
  regions(SMALL, async (east, west) => {
    await link(west, east)
    for (const limit of ['3', '4']) {
      await configureGroup(east.client, { [LIMIT]: limit })
      await west.until(() => limitIn(west) === limit)
    }
    await configureGroup(west.client, { [LIMIT]: '9' })
    await configureGroup(east.client, { [LIMIT]: '5' })
    await west.sleep(10_000)
    expect(limitIn(west)).toBe('9')
  }))
