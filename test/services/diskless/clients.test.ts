// Client libraries that need special treatment, and clients that share a pack.
import { expect, test } from 'vitest'
import { Api } from '../../broker/requests.ts'
import { clientNear, valuesOf, withFixture } from './support.ts'

const LEADER = 1
const STAND_IN = 2

test('a client that follows only a new leader epoch gets no stand-in (librdkafka 4901)', () =>
  withFixture({}, async (site) => {
    const near = clientNear(site, STAND_IN)
    for (const [clientSoftwareName, clientSoftwareVersion, wanted] of [
      ['librdkafka', '2.3.0', STAND_IN],
      ['librdkafka', '2.4.0', LEADER],
      ['librdkafka', '2.8.0', STAND_IN],
      ['librdkafka', '2.40.0', STAND_IN],
      ['apache-kafka-java', '2.5.1', STAND_IN],
      ['confluent-kafka-python', '2.6.1-rdkafka-2.8.0', STAND_IN],
      ['confluent-kafka-python', '2.5.3-rdkafka-2.5.3', LEADER],
      ['confluent-kafka-go', '2.6.1', LEADER],
    ] as const) {
      const software = { clientSoftwareName, clientSoftwareVersion }
      for (const id of [1, 2, 3]) await near.call(id, Api.apiVersions, 3, software)
      expect(await near.leaderOf(site.topic), JSON.stringify(software)).toBe(wanted)
    }
    expect(site.cluster.logged('a zone hint is ignored')).not.toEqual([])
    await near.produce(site.topic, ['a'])
    expect(await valuesOf({ ...site, client: near })).toEqual(['a'])
  }))

test('a restarted broker gives a client the same route as the others', () =>
  withFixture({}, async (site) => {
    const { cluster, topic } = site
    const near = clientNear(site, STAND_IN)
    const leaders = (): Promise<number[]> =>
      Promise.all([1, 2, 3].map(async (id) => (await near.describe(topic, 0, id)).leaderId))
    // No stand-in can serve this request.
    await near.call(STAND_IN, Api.deleteRecords, 2, { topics: [], timeoutMs: 1000 })
    await cluster.sleep(100)
    expect(await leaders()).toEqual([LEADER, LEADER, LEADER])
    cluster.machine(3).kill()
    await cluster.machine(3).start()
    near.disconnect()
    await cluster.sleep(1000)
    expect(await leaders()).toEqual([LEADER, LEADER, LEADER])
  }))

test('a broker warns of a producer that has a zone hint but no idempotence', () =>
  withFixture({}, async (site) => {
    const { cluster, client, topic } = site
    const near = clientNear(site, STAND_IN)
    const warnings = (): unknown[] => cluster.logged('a producer can lose its order')
    await client.produce(topic, ['a'])
    expect(warnings()).toEqual([])
    // No broker sees it when outdated metadata reorders its batches, so the first one counts.
    for (const value of ['b', 'c']) await near.produceTo(STAND_IN, topic, [value])
    expect(warnings()).toHaveLength(1)
    await cluster.sleep(120_000)
    await near.produceTo(STAND_IN, topic, ['d'])
    expect(warnings()).toHaveLength(1)
    expect(await valuesOf(site)).toEqual(['a', 'b', 'c', 'd'])
  }))

test('a partition without a quorum delays no producer of another one in the same pack', () => {
  const replicas = [
    [1, 2, 3],
    [1, 4, 5],
  ]
  return withFixture({ brokers: 5, replicas }, async ({ cluster, client, topic }) => {
    const other = cluster.newClient('other')
    for (const partition of [0, 1]) await other.produce(topic, ['a'], partition)
    for (const id of [4, 5]) cluster.network.cut(cluster.machine(1).host, cluster.machine(id).host)
    // This upload makes the next two batches wait for one pack.
    await other.produceTo(2, topic, ['b'])
    const startedMs = cluster.nowMs
    const stuck = other.produceTo(2, topic, ['c'], { partition: 1 }).catch(String)
    expect((await client.produceTo(2, topic, ['c'])).errorCode).toBe(0)
    expect(cluster.nowMs - startedMs).toBeLessThan(1000)
    await stuck
  })
})
