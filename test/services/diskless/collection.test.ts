// Packs stay while a partition needs them, and go afterwards.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api } from '../../broker/requests.ts'
import {
  PROMPT,
  configure,
  disturbNext,
  packsOf,
  restart,
  sequenced,
  valuesOf,
  withFixture,
} from './support.ts'

const QUICK = { 'diskless.collect.interval.ms': '1000' }

test(
  'a pack stays until its records are archived, ' + 'through kills and a lost broker (AutoMQ 3067)',
  () =>
    withFixture({ settings: QUICK }, async (site) => {
      const { cluster, client, topic } = site
      await client.produce(topic, ['a'])
      for (const machine of cluster.machines) machine.kill()
      await cluster.startAll()
      await cluster.sleep(10_000)
      cluster.machine(1).kill()
      await cluster.sleep(10_000)
      expect(packsOf(site)).toHaveLength(1)
      await configure(site, 'tier.upload.max.lag.ms', '1000')
      await cluster.until(() => packsOf(site).length === 0)
      expect(await valuesOf(site)).toEqual(['a'])
    }),
)

test('a partition without a leader keeps its packs', () =>
  withFixture({ settings: QUICK, replicas: [[2]] }, async (site) => {
    await site.client.produce(site.topic, ['a'])
    site.cluster.machine(2).kill()
    await site.cluster.sleep(20_000)
    await site.cluster.machine(2).start()
    expect(await valuesOf(site)).toEqual(['a'])
  }))

test('a leader refuses a placeholder whose pack has been collected (Redpanda 31110)', () =>
  withFixture({ settings: QUICK }, async (site) => {
    const { cluster, client, topic } = site
    // The first upload holds back the placeholder of the second, whose pack looks like an orphan.
    disturbNext(site, 8000)
    const first = client.produceTo(2, topic, ['a'], { timeoutMs: 30_000 })
    await cluster.sleep(10)
    const second = client.produceTo(2, topic, ['b'], { timeoutMs: 30_000 })
    await cluster.sleep(7000)
    expect(packsOf(site)).toEqual([])
    for (const { errorCode } of await Promise.all([first, second]))
      expect(errorCode).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    await cluster.until(() => packsOf(site).length === 0)
  }))

test('a pack stays if its uploader never learns of the append (Inkless 218)', () =>
  withFixture({ settings: QUICK }, async (site) => {
    const { cluster, client, topic } = site
    const sending = client.produceTo(2, topic, sequenced(site, 0)).catch(() => 'unknown')
    const log = cluster.machine(1).broker.partitions.byName('clicks')?.replicas[0]?.log
    while (log?.nextOffset === 0) await cluster.sleep(0.05)
    cluster.machine(2).kill()
    expect(await sending).toBe('unknown')
    await cluster.sleep(15_000)
    await restart(site)
    expect(await valuesOf(site)).toEqual(['0'])
  }))

test(
  'the packs of the last topic go, ' + 'though deletes are throttled (Redpanda 30200, Inkless 715)',
  () =>
    withFixture({ settings: QUICK }, async (site) => {
      const { cluster, client, topic } = site
      await client.produce(topic, ['a'])
      for (let i = 0; i < 12; i++) cluster.bucket.faults.failNth('delete', 1, 'throttle', 'packs/')
      await client.call(1, Api.deleteTopics, 5, { topicNames: [topic.name], timeoutMs: 5000 })
      await restart(site)
      await cluster.until(() => packsOf(site).length === 0)
      expect(cluster.logged('cannot collect packs')).not.toEqual([])
    }),
)

test('new leaders continue the archive', () =>
  withFixture({ settings: QUICK, configs: PROMPT }, async (site) => {
    const { cluster, client, topic } = site
    const values = Array.from({ length: 40 }, (_, i) => `${i}`)
    for (const i of values.keys()) {
      await client.produce(topic, sequenced(site, i))
      if (i % 10 !== 9) continue
      const leader = cluster.machine(await client.leaderOf(topic))
      leader.kill()
      await cluster.sleep(1000)
      await leader.start()
    }
    await cluster.until(() => packsOf(site).length === 0)
    await restart(site)
    expect(await valuesOf(site)).toEqual(values)
  }))
