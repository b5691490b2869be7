// A table has every committed record once, whatever happens to its writer and its bucket.
// ICEBERG_SEEDS sets the number of seeds of the random scenario.
import { expect, test } from 'vitest'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { Api } from '../../broker/requests.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { Producer } from '../transactions/producer.ts'
import { Follower } from './history.ts'
import { EAGER, Lake, peeking } from './lake.ts'

const SEEDS = Array.from({ length: Number(process.env['ICEBERG_SEEDS'] ?? 1) }, (_, at) => at + 1)
const STEPS = ['.parquet', '.avro', '.metadata.json', 'iceberg/head', 'version-hint.text']

/** Strikes the writer once, before or after it puts an object whose key has a given end. */
class Trap {
  #armed: { end: string; isAfter: boolean; strike(machine: Machine): void } | null = null

  constructor(cluster: SimCluster) {
    for (const machine of cluster.machines) {
      const visit = (key: string, isAfter: boolean): void => {
        const armed = this.#armed
        if (armed?.isAfter !== isAfter || !key.endsWith(armed.end)) return
        this.#armed = null
        armed.strike(machine)
      }
      machine.wrapStore = (store) => {
        const put: ObjectStore['put'] = async (key, ...rest) => {
          visit(key, false)
          const result = await store.put(key, ...rest)
          visit(key, true)
          return result
        }
        return new Proxy(store, { get: (_, name) => (name === 'put' ? put : store[name as 'get']) })
      }
    }
  }

  /** Resolves with the machine once it has been struck. */
  arm(end: string, isAfter: boolean, how: 'kill' | 'pause' | 'powerCut'): Promise<Machine> {
    return new Promise((resolve) => {
      const strike = (machine: Machine): void => {
        machine[how]()
        resolve(machine)
      }
      this.#armed = { end, isAfter, strike }
    })
  }
}

/** Produces to all partitions until the returned function is called. */
function keepProducing({ cluster, topic, partitions }: Lake, pauseMs = 400): () => Promise<void> {
  const client = cluster.newClient('producer')
  let isStopped = false
  const running = (async () => {
    for (let n = 0; !isStopped; n++) {
      await client.produce(topic, [`a${n}`, `b${n}`], n % partitions)
      await cluster.sleep(pauseMs)
    }
  })()
  return () => ((isStopped = true), running)
}

test('A writer dies before and after each step of a commit', () =>
  SimCluster.run({ start: false }, async (cluster) => {
    const trap = new Trap(cluster)
    await cluster.startAll()
    const lake = await Lake.create(cluster, { partitions: 3 })
    const stop = keepProducing(lake)
    for (const [at, end] of [...STEPS, ...STEPS].entries()) {
      const machine = await trap.arm(end, at < STEPS.length, 'kill')
      await cluster.sleep(1500)
      await machine.start()
      await lake.neededKeys()
    }
    await stop()
    expect((await lake.expectLog()).length).toBeGreaterThan(40)
    await cluster.sleep(30_000)
    await lake.expectTidy()
  }))

test('A rebuild survives the death of its writer before and after each step of a commit', () =>
  SimCluster.run({ start: false }, async (cluster) => {
    const trap = new Trap(cluster)
    await cluster.startAll()
    const configs = { ...EAGER, 'iceberg.commit.interval.ms': '5000' }
    const lake = await Lake.create(cluster, { partitions: 2, configs })
    const follower = new Follower(peeking(lake.bucket), lake.topic.topicId)
    const stop = follower.keepUp(cluster)
    for (const [at, end] of [...STEPS, ...STEPS].entries()) {
      await cluster.client.produce(lake.topic, [`v${at}`], at % 2)
      await lake.caughtUp()
      await cluster.sleep(500)
      const struck = trap.arm(end, at < STEPS.length, 'kill')
      const ended = await lake.rebuild()
      const machine = await struck
      await cluster.sleep(1500)
      await machine.start()
      await ended()
      expect(await lake.expectLog()).toHaveLength(at + 1)
    }
    await stop()
    expect(follower.restarts).toBe(10)
  }))

test('A writer that wakes after its successor has committed and swept changes nothing', () =>
  SimCluster.run({ start: false }, async (cluster) => {
    const trap = new Trap(cluster)
    await cluster.startAll()
    const lake = await Lake.create(cluster, { partitions: 2 })
    const stop = keepProducing(lake, 1000)
    const zombie = await trap.arm('.metadata.json', true, 'pause')
    cluster.shun(zombie.id)
    await cluster.sleep(30_000)
    cluster.isolate([zombie.id])
    zombie.resume()
    await cluster.sleep(5000)
    await lake.neededKeys()
    cluster.heal()
    await stop()
    await lake.expectLog()
  }))

test('Aborted and open transactions do not appear', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const lake = await Lake.create(cluster, { partitions: 2 })
    const producer = new Producer(cluster, 'shop', 2)
    await producer.init()
    for (const value of ['kept', 'aborted']) {
      await producer.send(lake.topic, value, [0, 1])
      await producer.end(value === 'kept')
    }
    await producer.send(lake.topic, 'open')
    await cluster.client.produce(lake.topic, ['later'])
    await cluster.sleep(5000)
    expect(await lake.expectLog()).toEqual(['kept', 'kept'])
    await producer.end(true)
    await producer.settled()
    expect(await lake.expectLog()).toEqual(['kept', 'kept', 'later', 'open'])
  }))

test('Markers and aborted records do not count as removed by compaction', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const configs = { ...EAGER, 'cleanup.policy': 'compact,delete' }
    const lake = await Lake.create(cluster, { configs })
    const producer = new Producer(cluster, 'shop', 2)
    await producer.init()
    for (const value of ['kept', 'aborted', 'kept']) {
      await producer.send(lake.topic, value)
      await producer.end(value === 'kept')
    }
    await producer.settled()
    expect(await lake.expectLog()).toEqual(['kept', 'kept'])
    await cluster.sleep(2000)
    const configurationKeys = ['iceberg.status']
    const resources = [{ resourceType: 2, resourceName: 'clicks', configurationKeys }]
    const { results } = await cluster.client.call(1, Api.describeConfigs, 4, { resources })
    expect(results).toMatchObject([{ errorCode: 0, configs: [] }])
  }))

test('A backfill leaves out aborted transactions that span archived segments', () =>
  SimCluster.run(
    { brokers: 1, settings: { 'log.retention.check.interval.ms': '1000' } },
    async (cluster) => {
      const tiered = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      const configs = { ...tiered, 'local.retention.ms': '1', 'retention.ms': '-1' }
      const lake = await Lake.create(cluster, { configs })
      const [a, b] = [new Producer(cluster, 'a', 2), new Producer(cluster, 'b', 1)]
      await Promise.all([a.init(), b.init()])
      const kept: string[] = []
      for (const [round, commits] of [true, false, true].entries()) {
        for (let part = 0; part < 2; part++) {
          await a.send(lake.topic, `a${round}${part}`)
          await b.send(lake.topic, `b${round}${part}`)
          kept.push(`${commits ? 'a' : 'b'}${round}${part}`)
          await cluster.sleep(2500)
        }
        await Promise.all([a.end(commits), b.end(!commits)])
      }
      await a.send(lake.topic, 'open')
      await cluster.sleep(5000)
      const { log } = cluster.machine(1).broker
      expect((await log.bounds({ topic: 'clicks', partition: 0 })).localStart).toBeGreaterThan(8)
      await lake.alter(EAGER)
      expect(await lake.expectLog()).toEqual(kept.sort())
    },
  ))

test.each([1, 3, 5])('A table gets all %i records that reuse the offsets of 3 lost ones', (count) =>
  SimCluster.run({}, async (cluster) => {
    const { client, bucket } = cluster
    const configs = { ...EAGER, 'replication.mode': 'available' }
    const lake = await Lake.create(cluster, {
      partitions: 2,
      replicas: [
        [1, 3],
        [2, 3],
      ],
      configs,
    })
    await client.produce(lake.topic, ['both'], 1)
    await cluster.sleep(2000)
    await cluster.machine(3).stop()
    await client.produce(lake.topic, ['lost1', 'lost2', 'lost3'], 1)
    await cluster.until(async () => (await lake.table())?.nextOffsets[1] === 4)
    bucket.faults.window('outage', cluster.nowMs, cluster.nowMs + 30_000)
    cluster.machine(1).kill()
    cluster.machine(2).kill()
    await Promise.all([cluster.machine(1).start(), cluster.machine(3).start()])
    const added = Array.from({ length: count }, (_, at) => `new${at}`)
    for (const [at, value] of added.entries()) {
      expect(await client.produce(lake.topic, [value], 1)).toBe(1 + at)
    }
    await cluster.sleep(70_000)
    await client.produce(lake.topic, ['next'], 1)
    await cluster.sleep(5000)
    expect(await lake.values()).toEqual(['both', ...added, 'next'])
  }),
)

test('An aborted transaction that spans a commit of the table is no loss', () =>
  SimCluster.run({}, async (cluster) => {
    const lake = await Lake.create(cluster, { partitions: 2, replicas: [[1], [2]], configs: EAGER })
    const [first, second] = [new Producer(cluster, 'a', 2), new Producer(cluster, 'b', 2)]
    await Promise.all([first.init(), second.init()])
    await cluster.client.produce(lake.topic, ['before'], 1)
    await first.send(lake.topic, 'aborted', [1])
    await cluster.client.produce(lake.topic, ['between'], 1)
    await second.send(lake.topic, 'committed', [1])
    await first.end(false)
    await cluster.sleep(5000)
    await second.end(true)
    await cluster.sleep(5000)
    expect(await lake.expectLog()).toEqual(['before', 'between', 'committed'])
    expect(cluster.logged('has records that the log has lost')).toEqual([])
    // The writer is on another broker than this partition.
    const place = { topic: lake.topic.name, partition: 1 }
    const read = await cluster
      .machine(1)
      .broker.log.read(place, { from: 3, bytesMax: 1000, waitMs: 0 })
    read.release()
    expect(read.abortedStarts).toEqual([1])
  }))

test('A table sets aside the rows of a declared loss, and crosses the offset gap', () =>
  SimCluster.run({}, async (cluster) => {
    const configs = { ...EAGER, 'unclean.leader.election.enable': 'true' }
    const lake = await Lake.create(cluster, { partitions: 2, replicas: [[1], [2]], configs })
    await cluster.client.produce(lake.topic, ['lost'], 1)
    await lake.caughtUp()
    cluster.machine(2).wipe()
    await cluster.machine(2).start()
    expect(await cluster.client.produce(lake.topic, ['after'], 1)).toBeGreaterThanOrEqual(1e9)
    await cluster.sleep(30_000)
    expect(await lake.values()).toEqual(['after'])
    expect(lake.keys.filter((key) => key.includes('/aside/'))).toHaveLength(1)
  }))

test('A table waits out a store that fails for an hour, and producers do not notice', () =>
  SimCluster.run({ brokers: 1, limitMs: 4_000_000 }, async (cluster) => {
    const lake = await Lake.create(cluster)
    const lag = (unit: string): unknown =>
      cluster.machine(1).telemetry.metric(`stratalog_iceberg_lag_${unit}`, { topic: 'clicks' })
    await cluster.client.produce(lake.topic, ['before'])
    await lake.caughtUp()
    cluster.bucket.faults.window('outage', cluster.nowMs, cluster.nowMs + 1_800_000)
    cluster.bucket.faults.window('silence', cluster.nowMs + 1_800_000, cluster.nowMs + 3_600_000)
    for (let minute = 0; minute < 59; minute++) {
      const startMs = cluster.nowMs
      await cluster.client.produce(lake.topic, [`minute${minute}`])
      expect(cluster.nowMs - startMs).toBeLessThan(100)
      await cluster.sleep(60_500)
    }
    expect(lag('offsets')).toBe(59)
    expect(lag('seconds')).toBeGreaterThan(3500)
    expect(await lake.expectLog()).toHaveLength(60)
    await cluster.sleep(2000)
    expect(lag('offsets')).toBe(0)
    expect(lag('seconds')).toBeLessThan(3)
    expect(cluster.logged('cannot update an Iceberg table').length).toBeLessThan(4)
    expect(cluster.logged('Iceberg tables are updated again')).toHaveLength(1)
  }))

test.each(SEEDS)('Random faults of brokers and the bucket, seed %i', (seed) =>
  SimCluster.run({ seed, bucket: { listLagMs: 500, shortPages: 0.1 } }, async (cluster) => {
    const { prng, bucket } = cluster
    const tiered = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '3000' }
    const configs = { ...EAGER, ...tiered, 'local.retention.ms': '1' }
    const lake = await Lake.create(cluster, { partitions: 3, configs })
    bucket.faults.rates = { before: 0.03, lost: 0.05, conflict: 0.05, hang: 0.005, late: 0.5 }
    const stop = keepProducing(lake)
    const follower = new Follower(peeking(bucket), lake.topic.topicId)
    const stopFollowing = follower.keepUp(cluster)
    let rebuilt = (): Promise<void> => Promise.resolve()
    for (let round = 0; round < 6; round++) {
      await cluster.sleep(prng.between(2000, 8000))
      if (round % 3 === 1) rebuilt = await lake.rebuild()
      await cluster.sleep(prng.below(1000))
      const machine = cluster.machine(await cluster.client.leaderOf(lake.topic, prng.below(2)))
      const fault = prng.below(4)
      if (fault === 0) cluster.isolate([machine.id])
      else await machine[(['kill', 'powerCut', 'stop'] as const)[fault - 1] ?? 'kill']()
      await cluster.sleep(prng.between(500, 6000))
      cluster.heal()
      await cluster.startAll()
      await lake.neededKeys()
    }
    await stop()
    bucket.faults.rates = {}
    await rebuilt()
    const values = await lake.expectLog()
    await cluster.sleep(45_000)
    await stopFollowing()
    expect(follower.restarts).toBeGreaterThan(0)
    expect(follower.values).toEqual(values)
    await lake.expectTidy()
    await lake.expectLog()
  }),
)
