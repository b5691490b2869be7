// A client does not pay for another's trouble: slow requests, lost stores and busy topics.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { judgeData } from '../../../src/cli/doctor/data-checks.ts'
import { BUCKETLESS_PROPERTY } from '../../../src/cluster/decide/bucketless.ts'
import { Api, fetchBody, type TopicRef } from '../../broker/requests.ts'
import { SimBucket } from '../../sim/object-store.ts'
import { PROMPT, clientNear, disturbNext, packsOf, restart, valuesOf } from './support.ts'
import { configure, verdictOf, withFixture, zoneOf, type Fixture } from './support.ts'

const ALONE = { brokers: 1, replicas: 1, partitions: 2 }

async function timed({ cluster }: Fixture, work: Promise<unknown>): Promise<number> {
  const startedMs = cluster.nowMs
  await work
  return cluster.nowMs - startedMs
}

test.each([false, true])(
  'an upload that is slow, or fails (%s), spares other partitions',
  (fails) =>
    withFixture(ALONE, async (site) => {
      const { cluster, client, topic } = site
      disturbNext(site, 1000, fails)
      const unlucky = client.produceTo(1, topic, ['a'])
      await cluster.sleep(10)
      const other = cluster.newClient('other').produceTo(1, topic, ['b'], { partition: 1 })
      expect(await timed(site, other)).toBeLessThan(500)
      expect((await other).errorCode).toBe(0)
      expect((await unlucky).errorCode).toBe(fails ? ErrorCode.KAFKA_STORAGE_ERROR : 0)
    }),
)

test('a store that is slow for every upload does not get each one twice', () =>
  withFixture(ALONE, async (site) => {
    site.beforePut = () => site.cluster.sleep(3000)
    for (let i = 0; i < 20; i++) await site.client.produce(site.topic, ['a'])
    expect(site.puts.length).toBeGreaterThan(20)
    expect(site.puts.length).toBeLessThan(30)
    expect((await verdictOf(site)).isHealthy).toBe(true)
  }))

test('a hung read of a pack is repeated although the store has used up its hedges', () =>
  withFixture(ALONE, async (site) => {
    await site.client.produce(site.topic, ['a'])
    await restart(site)
    for (let i = 0; i < 2; i++) site.cluster.bucket.faults.failNth('get', 1, 'mute', '.pack')
    expect(await timed(site, valuesOf(site))).toBeLessThan(3000)
  }))

test('diskless and ordinary partitions share a response in the order of the request', () =>
  withFixture(ALONE, async ({ client, topic }) => {
    const plain = await client.createTopic('plain', { replicas: 1 })
    for (const one of [topic, plain])
      for (let i = 0; i < 6; i++) await client.produce(one, ['x'.repeat(10_000)])
    const batchesOf = async (...order: [TopicRef, number][]): Promise<number[]> => {
      const topics = order.flatMap(([one, from]) => fetchBody(one, from).topics)
      const body = { ...fetchBody(topic, 0, { maxBytes: 45_000 }), topics }
      const { responses } = await client.call(1, Api.fetch, 16, body)
      return responses.map(({ partitions }) =>
        Math.floor((partitions[0]?.records?.length ?? 0) / 1e4),
      )
    }
    expect(await batchesOf([topic, 5], [plain, 0])).toEqual([1, 3])
    expect(await batchesOf([topic, 0], [plain, 0])).toEqual([4, 0])
    expect(await batchesOf([plain, 0], [topic, 0])).toEqual([4, 0])
  }))

test('a broker without its bucket shows in the verdict, and gets no clients of its zone', () =>
  withFixture({ partitions: 12, replicas: 3 }, async (site) => {
    const { cluster, client, topic } = site
    const near = clientNear(site, 2)
    const isNamed = async () => (await near.describe(topic, 0, 1)).leaderId === 2
    expect(await isNamed()).toBe(true)
    cluster.machine(2).storeLoss = 'refusal'
    await near.produce(topic, ['a'])
    await cluster.sleep(1000)
    // Other clients than the one that has failed are spared too.
    near.clientId = `other,ws_az=${zoneOf(2)}`
    expect(await isNamed()).toBe(false)
    const leader = await client.leaderOf(topic)
    const page = await client.fetchFrom(leader, topic, 0, { rackId: zoneOf(2), maxWaitMs: 500 })
    expect(page.preferredReadReplica).toBe(-1)
    const verdict = await verdictOf(site)
    expect(verdict.isHealthy).toBe(false)
    expect(judgeData(verdict, []).find(({ check }) => check === 'bucket')).toMatchObject({
      verdict: 'fail',
      broker: 2,
      text: 'cannot use the store main',
      advice: expect.stringContaining('status 403') as string,
    })
    cluster.machine(2).storeLoss = null
    await cluster.sleep(5000)
    expect((await verdictOf(site)).problems).toEqual([])
    await cluster.until(isNamed)
  }))

test.each(['refuses it', 'is another one'])(
  'all brokers restart, and the bucket of one %s',
  (how) =>
    withFixture({ configs: PROMPT }, async (site) => {
      const { cluster, client, topic } = site
      if (how === 'refuses it') cluster.machine(1).storeLoss = 'refusal'
      else cluster.machine(1).bucket = new SimBucket(cluster.scheduler, cluster.prng.fork())
      await restart(site)
      await client.produce(topic, ['a'])
      await cluster.until(() => packsOf(site).length === 0)
      expect(await valuesOf(site)).toEqual(['a'])
      const { problems } = await verdictOf(site)
      expect(problems).toMatchObject([{ kind: 'no-bucket', broker: 1 }])
      expect(problems[0]?.advice).toContain('avoid this broker')
    }),
)

test('the status does not say that topics avoid a broker if all have lost the store', () =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    for (const machine of cluster.machines) machine.storeLoss = 'refusal'
    await client.produceTo(1, topic, ['a'])
    await cluster.sleep(30_000)
    const { problems } = await verdictOf(site)
    expect(problems[0]?.kind).toBe('no-bucket')
    expect(JSON.stringify(problems)).not.toContain('avoid')
  }))

test('a batch at the leader keeps its place when the stand-in of its zone returns', () =>
  withFixture({}, async (site) => {
    const { cluster, topic } = site
    const near = clientNear(site, 2)
    await cluster.machine(2).stop()
    await near.produce(topic, ['a'])
    await cluster.machine(2).start()
    await cluster.sleep(3000)
    disturbNext(site, 1500)
    const first = near.produceTo(1, topic, ['b'])
    await cluster.sleep(10)
    await Promise.all([first, near.produceTo(2, topic, ['c'])])
    expect(await valuesOf(site)).toEqual(['a', 'b', 'c'])
  }))

test('a slow batch at a stand-in does not follow a plain one, also if the mode returns', () =>
  withFixture({ replicas: [[1, 2, 3]] }, async (site) => {
    const near = clientNear(site, 2)
    await near.produce(site.topic, ['a'])
    disturbNext(site, 1500)
    const slow = near.produceTo(2, site.topic, ['b'])
    await site.cluster.sleep(10)
    await configure(site, 'storage.mode', 'disk')
    await site.cluster.sleep(100)
    await near.produceTo(1, site.topic, ['c'])
    await configure(site, 'storage.mode', 'bucket')
    expect((await slow).errorCode).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    expect(await valuesOf(site)).toEqual(['a', 'c'])
  }))

test('a broker drops its mark for a store that it no longer has', () =>
  withFixture({}, async ({ cluster }) => {
    const { member } = cluster.machine(1).broker
    await member.controller.setProperty(BUCKETLESS_PROPERTY, null, '3:spare')
    await cluster.sleep(5000)
    expect(member.image().property(BUCKETLESS_PROPERTY)).toBe('3:spare')
    await cluster.machine(3).stop()
    await cluster.machine(3).start()
    await cluster.until(() => member.image().property(BUCKETLESS_PROPERTY) === undefined, 5000)
  }))

test('an idle cluster sends no probes', () =>
  withFixture({}, async (site) => {
    await site.client.produce(site.topic, ['a'])
    await site.cluster.sleep(30_000)
    const packs = site.cluster.bucket.keys('packs/')
    expect(packs).toEqual([must(packsOf(site)[0], 'A pack')])
  }))

test('a placeholder that meets a hand-over follows the new leader, and keeps its place', () =>
  withFixture({ settings: { 'diskless.upload.interval.ms': '1' } }, async (site) => {
    const { cluster, client, topic } = site
    cluster.network.latencyMs = [5, 10]
    const admin = cluster.newClient('admin')
    const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, replicas: [2, 3, 1] }] }]
    const move = async (): Promise<void> => {
      await cluster.sleep(300)
      await admin.call(1, Api.alterPartitionReassignments, 0, { topics })
      await admin.call(1, Api.electLeaders, 2, { topicPartitions: null, timeoutMs: 5000 })
    }
    const moving = move()
    const sending = []
    for (let i = 0; i < 300; i++) {
      sending.push(client.produceTo(1, topic, ['a']))
      await cluster.sleep(3)
    }
    await moving
    const offsets = (await Promise.all(sending)).map(({ baseOffset }) => baseOffset)
    expect(offsets).toEqual(offsets.map((_, i) => i))
    expect(await client.leaderOf(topic)).toBe(2)
  }))
