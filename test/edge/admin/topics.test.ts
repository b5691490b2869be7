// Tests the admin routes of topics and of the cluster on a simulated cluster, through a standalone
// gateway. Partition N of `orders` is led by broker N + 1.
import { expect, test, vi } from 'vitest'
import { RUN_ADMIN_TASK } from '../../../src/broker/http-admin/methods.ts'
import { LOCKED_SETTINGS } from '../../../src/cluster/decide/keeping.ts'
import type { ClusterStatus, Traffic } from '../../../src/ports/admin/cluster.ts'
import type * as types from '../../../src/ports/admin/topics.ts'
import { post, HttpFixture, type Http } from '../cluster/fixture.ts'
import { JSON_BODY, jsonOf } from '../support.ts'

const TOPICS = '/v1/admin/topics'
const ORDERS = `${TOPICS}/orders`
const CLUSTER = '/v1/admin/cluster'

const get = async <T>(http: Http, path: string): Promise<T> => jsonOf<T>(await http(path))
const send = (http: Http, method: string, path: string, body: unknown): Promise<Response> =>
  http(path, { method, headers: JSON_BODY, body: JSON.stringify(body) })

/** Gives partition N of `orders` N + 1 records. */
async function fill(http: Http): Promise<void> {
  for (const partition of [0, 1, 1, 2, 2, 2]) await jsonOf(await post(http, partition, 'v'))
}

test('the list adds up all leaders, and filters, sorts and pages', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone()
    await cluster.client.createTopic('Keys', { configs: { 'cleanup.policy': 'compact' } })
    await cluster.client.createTopic('returns', { partitions: 5, replicas: 1 })
    await fill(http)
    await send(http, 'PUT', '/v1/groups/g/offsets', [{ topic: 'orders', partition: 0, offset: 1 }])
    const list = (query: string) => get<types.TopicList>(http, `${TOPICS}?${query}`)
    const names = async (query: string) => (await list(query)).topics.map(({ name }) => name)
    expect(await names('')).toEqual(['Keys', 'orders', 'returns'])
    expect(await names('filter=kE')).toEqual(['Keys'])
    expect(await names('sort=size&descending=true')).toEqual(['orders', 'Keys', 'returns'])
    expect(await names('sort=partitions&descending=true&offset=1&limit=1')).toEqual(['orders'])
    const { total, topics } = await list('limit=2')
    expect([total, ...topics]).toMatchObject([
      3,
      { retention: { ms: null, isCompacted: true }, usage: { records: 0, sizeBytes: 0 } },
      { partitions: 3, replicas: 3, retention: { ms: 604_800_000 }, usage: { records: 6 } },
    ])
    const { brokers } = await get<ClusterStatus>(http, CLUSTER)
    expect(topics[1]?.usage?.sizeBytes).toBeLessThan(brokers[0]?.disk?.usedBytes ?? 0)
    expect(topics[1]?.usage?.produceRate).toBeGreaterThan(0)
    expect((await http(`${TOPICS}/__consumer_offsets`)).status).toBe(404)
  }))

test('partitions show the bucket, the disk and the groups', () =>
  HttpFixture.run(
    async (stage, cluster) => {
      const http = stage.standalone()
      await fill(http)
      for (const [group, offset] of Object.entries({ b: 3, a: 1 })) {
        const offsets = [{ topic: 'orders', partition: 2, offset }]
        await send(http, 'PUT', `/v1/groups/${group}/offsets`, offsets)
      }
      const usage = async () => (await get<types.TopicDetail>(http, ORDERS)).usage
      const batchBytes = ((await usage())?.sizeBytes ?? NaN) / 6
      const leader = cluster.machine(3).broker.partitions.byName('orders')?.leaders[2]
      let end = 3
      await cluster.until(async () => {
        await cluster.sleep(1000)
        await jsonOf(await post(http, 2, 'v'))
        end++
        return leader?.log.localStart !== 0
      })
      const [diskStart, bucketEnd] = [leader?.log.localStart, leader?.tier?.archivedEnd]
      expect(await get(http, `${ORDERS}/partitions?offset=1`)).toMatchObject({
        total: 3,
        partitions: [
          { partition: 1, leader: 2, replicas: [2, 3, 1] },
          { partition: 2, offsets: { start: 0, diskStart, bucketEnd, stable: end, end } },
        ],
        groups: [
          { group: 'a', offsets: [null, 1] },
          { group: 'b', offsets: [null, 3] },
        ],
      })
      expect(await usage()).toMatchObject({
        sizeBytes: (3 + end) * batchBytes,
        bucketBytes: (3 + (bucketEnd ?? NaN)) * batchBytes,
      })
    },
    {
      'remote.storage.enable': 'true',
      'tier.upload.max.lag.ms': '1000',
      'local.retention.ms': '1',
    },
    { 'log.retention.check.interval.ms': '1000' },
  ))

test('a setting is checked, changed and reset', () =>
  HttpFixture.run(async (stage) => {
    const http = stage.builtIn(2)
    const change = (value: string | null, dryRun = false) =>
      send(http, 'POST', `${ORDERS}/settings`, { settings: { 'segment.ms': value }, dryRun })
    const current = async () => {
      const { settings } = await get<types.SettingList>(http, `${ORDERS}/settings`)
      return settings.find(({ name }) => name === 'segment.ms')
    }
    const initial = await current()
    expect(initial).toMatchObject({ source: 'default', value: '604800000', min: 1, type: 'long' })
    expect((await jsonOf(await change('0'), 400)).detail).toContain('segment.ms')
    expect((await change('5', true)).status).toBe(204)
    expect(await current()).toEqual(initial)
    await change('5')
    expect(await current()).toEqual({ ...initial, source: 'topic', value: '5' })
    await change(null)
    expect(await current()).toEqual(initial)
  }))

test('a new or longer lock needs consent to its cost, and the summary shows it', () =>
  HttpFixture.run(
    async (stage) => {
      const http = stage.standalone()
      const change = (settings: object, more = {}) =>
        send(http, 'POST', `${ORDERS}/settings`, { settings, ...more })
      const retention = async () => (await get<types.TopicDetail>(http, ORDERS)).retention
      const mode = { 'tier.lock.mode': 'compliance' }
      expect((await jsonOf(await change(mode), 400)).detail).toContain('needs its own')
      for (const days of [100, 200]) {
        const settings = { ...(days === 100 && mode), 'retention.ms': String(days * 86_400_000) }
        const before = await retention()
        for (const dryRun of [true, false]) {
          const { type, detail } = await jsonOf(await change(settings, { dryRun }), 403)
          expect(type).toMatch(/:policy$/)
          expect(detail).toMatch(new RegExp(`acceptsLock.* ${days} days and costs \\$`))
        }
        expect(await retention()).toEqual(before)
        expect((await change(settings, { acceptsLock: true })).status).toBe(204)
      }
      expect((await change({ 'tier.cold.after.ms': '5' })).status).toBe(204)
      const cold = { afterMs: 5, classes: ['rare'] }
      expect(await retention()).toMatchObject({ lockMode: 'compliance', cold })
    },
    Object.fromEntries(LOCKED_SETTINGS),
    { 'store.url': 's3://bucket' },
  ))

test("the registry's topic can be read and configured, and no more", () =>
  HttpFixture.run(async (stage) => {
    const http = stage.builtIn(1)
    await jsonOf(await send(http, 'POST', '/subjects/s/versions', { schema: '"string"' }))
    const { may } = await get<types.TopicDetail>(http, `${TOPICS}/_schemas`)
    expect(may).toEqual({ read: true, write: false, grow: false, configure: true, delete: false })
  }))

test('a broker that hangs, is dead or is older gives a partial answer that says so', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.builtIn(1)
    await fill(http)
    const { peers } = cluster.machine(1).broker.member
    const call = peers.call.bind(peers)
    // The other brokers lack a method with this key.
    const calls = vi.spyOn(peers, 'call').mockImplementation((method, to, ...rest) => {
      const isLacking = method.key === RUN_ADMIN_TASK.key && to !== 1
      return call(isLacking ? { ...method, key: 9999 } : method, to, ...rest)
    })
    const older = await get<types.TopicDetail>(http, ORDERS).finally(() => calls.mockRestore())
    expect(older.usage?.records).toBe(1)
    expect(older.missing[0]?.reason).toBe('Broker 2 is starting or runs an older release.')

    cluster.machine(3).pause()
    const startMs = cluster.nowMs
    const { partitions, missing } = await get<types.PartitionList>(http, `${ORDERS}/partitions`)
    expect(cluster.nowMs - startMs).toBeLessThan(2500)
    expect(partitions.map(({ offsets }) => offsets?.end)).toEqual([1, 2, undefined])
    expect(missing).toEqual([{ broker: 3, reason: 'Broker 3 did not answer.' }])

    cluster.machine(3).kill()
    await cluster.until(async () => {
      const { usage, underReplicated } = await get<types.TopicDetail>(http, ORDERS)
      return usage?.records === 6 && underReplicated === 3
    })
    const status = await get<ClusterStatus>(http, CLUSTER)
    expect(status).toMatchObject({
      isHealthy: false,
      brokers: [
        { state: 'live', disk: { isFull: false } },
        { id: 2 },
        { state: 'fenced', disk: null },
      ],
      missing: [{ broker: 3, reason: 'Broker 3 is down.' }],
    })
    expect(status.problems[0]).toMatchObject({ text: 'broker 3 is down', severity: 'fail' })
  }))

test('the traffic is the sum of all brokers, and covers at most an hour', () =>
  HttpFixture.run(async (stage, cluster) => {
    const http = stage.standalone()
    await cluster.sleep(5000 - (cluster.machine(1).clock.wallMs() % 5000))
    for (const { broker } of cluster.machines) broker.traffic.record()
    await fill(http)
    await cluster.sleep(11_000)
    const traffic = (query: string) => get<Traffic>(http, `/v1/admin/traffic?${query}`)
    const { timesMs, produceRequests } = await traffic('')
    expect(timesMs).toHaveLength(720)
    expect(produceRequests.slice(-3)).toEqual([null, 6 / 5, 0])
    const own = await traffic(`broker=2&sinceMs=${timesMs.at(-3)}`)
    expect(own.produceRequests).toEqual([2 / 5, 0])
  }))

test('every broker tells the state of an Iceberg table, or that it is unknown', () =>
  HttpFixture.run(async (stage, cluster) => {
    const configs = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
    const topic = await cluster.client.createTopic('clicks', { replicas: [[1]], configs })
    const stateAt = (id: number) =>
      get<types.SettingList>(stage.builtIn(id), `${TOPICS}/clicks/settings`)
    await cluster.client.produce(topic, ['\0bad'])
    await cluster.sleep(5000)
    for (const id of [1, 2])
      expect((await stateAt(id)).icebergStatus ?? '').toMatch(/^it lacks 1 record/)
    const store = stage.store()
    for (const key of cluster.bucket.keys('').filter((one) => one.endsWith('/iceberg/head')))
      await store.put(key, Uint8Array.of(1))
    await cluster.client.produce(topic, ['a'])
    await cluster.sleep(5000)
    expect((await stateAt(2)).archivingError).toMatch(/^Cannot update the Iceberg table/)
    cluster.machine(1).kill()
    expect((await stateAt(2)).icebergStatus).toMatch(/^its state is unknown. .*roker 1/)
    await cluster.sleep(30_000)
    expect((await stateAt(2)).icebergStatus).toBe('it waits for a leader of partition 0')
  }))
