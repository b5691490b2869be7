// Rewinds under crashes, absent replicas and failing stores. REWIND_SEEDS sets the number of seeds.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { EVICTED, LOCAL, Fixture, TIERED, alter, takeBack } from './rewind-fixture.ts'

const SEEDS = Array.from({ length: Number(process.env['REWIND_SEEDS'] ?? 4) }, (_, at) => at + 1)

test('A replica that has missed two rewinds applies the lower one', () =>
  Fixture.run(LOCAL, {}, async (stage, c) => {
    await stage.write(20)
    c.machine(3).kill()
    await c.sleep(3000)
    await stage.rewind(5)
    await stage.write(20)
    await stage.rewind(15)
    await c.startAll()
    await stage.check()
    const own = c.logged('a replica was rewound').filter(({ host }) => host === c.machine(3).host)
    expect(own).toMatchObject([{ fields: { to: 5 } }])
  }))

test('A rewound log keeps its last epoch, by which a seal ranks it', () =>
  Fixture.run(LOCAL, {}, async (stage, c) => {
    await stage.write(10)
    c.machine(1).kill()
    await c.sleep(3000)
    await stage.write(5)
    const { log, leaderEpoch: epoch } = await stage.leader()
    await stage.rewind(5)
    await stage.check()
    expect(log.state.lineage.entries()).toContainEqual({ epoch, start: 5 })
  }))

test('Local records are rewound while the stores are down, also in the first segment', () =>
  Fixture.run(EVICTED, {}, async (stage, c) => {
    await stage.write(20, 7)
    await stage.finish(7, 'commit')
    await c.sleep(8000)
    const { log } = await stage.leader()
    expect(log.segments.map(({ base }) => base > 0 && base <= 20)).toEqual([true, false])
    for (const { faults } of [c.bucket, stage.spare]) faults.window('outage', c.nowMs)
    await stage.rewind(20)
    expect((await stage.leader()).offsets).toMatchObject({ lastStable: 0, logEnd: 20 })
    for (const { faults } of [c.bucket, stage.spare]) faults.clear()
    await stage.check()
    await stage.resume()
    await stage.checkArchives()
  }))

test('Evicted records are rewound and read through the mirror while the primary is down', () =>
  Fixture.run(EVICTED, {}, async (stage, c) => {
    await stage.write(40)
    await c.sleep(8000)
    c.bucket.faults.window('refusal', c.nowMs)
    await stage.rewind(10)
    await stage.write(5)
    await stage.check()
    c.bucket.faults.clear()
    await stage.checkArchives()
  }))

test.each([0, 5000])('A replica that began %i ms ago knows the transactions of the archive', (ms) =>
  Fixture.run(
    { ...TIERED, 'tier.upload.max.lag.ms': '600000' },
    { brokers: 4 },
    async (stage, c) => {
      await stage.write(20, 7)
      await stage.finish(7, 'commit')
      await c.sleep(8000)
      const move = { topic: 'orders', index: 0, replicas: [1, 2, 4] }
      await c.machine(1).broker.member.controller.reassign([move], false)
      await c.sleep(ms)
      await stage.rewind(20)
      await c.sleep(5000)
      expect(stage.replicas.at(-1)?.log.localStart).toBeGreaterThan(0)
      await stage.check()
    },
  ),
)

test.each(['before', 'after'])(
  'A restore %s the archive has followed lacks the void records',
  (when) =>
    Fixture.run(TIERED, { brokers: 1 }, async (stage, c) => {
      await stage.write(20)
      await stage.checkArchives()
      let isFailing = when === 'before'
      for (let i = 0; i < 100; i++)
        c.bucket.faults.plan(({ key }) =>
          isFailing && key.includes(stage.topic.topicId) ? 'before' : null,
        )
      await stage.rewind(3)
      await c.sleep(5000)
      expect(stage.head(c.bucket)?.entries.at(-1)?.end).toBe(isFailing ? 20 : 3)
      isFailing = false
      await restoreMachine(c)
      await c.startAll()
      await c.client.produce(
        stage.topic,
        encodeBatch([{ key: 'k', value: 'new' }], c.clock.wallMs()),
      )
      const records = await c.client.readAll(stage.topic)
      expect(records.map(({ value }) => value)).toEqual(['v1', 'v2', 'v3', 'new'])
    }),
)

test('A compacted topic and its archives are rewound behind the cleaned part', () => {
  const compacted = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
  return Fixture.run({ ...TIERED, ...compacted }, {}, async (stage, c) => {
    await stage.write(20)
    await alter(c, 'orders', 'writable')
    await c.until(() => stage.replicas.every(({ log }) => log.purgeOffset.cleanedTo === 20))
    await alter(c, 'orders', 'frozen')
    await c.sleep(200)
    for (const end of [23, 20]) {
      await stage.write(20)
      await stage.checkArchives()
      await stage.rewind(end)
      await stage.check()
    }
    await stage.resume()
    await stage.checkArchives()
  })
})

test('A replica whose segment is damaged before the end copies the log again', () =>
  Fixture.run(LOCAL, {}, async (stage, c) => {
    await stage.write(30)
    await c.machine(3).stop()
    const { files } = c.machine(3)
    const path = must(files.list(stage.topic.topicId, /\.seg$/)[0], 'A segment')
    files.flip(path, files.positionOf(path, 'v2'))
    await stage.rewind(4)
    await c.startAll()
    await c.sleep(3000)
    expect(c.logged('a replica is incomplete')).toHaveLength(1)
    c.logs.length = 0
    await stage.check()
    expect(c.machine(3).broker.store.damage.list()).toEqual([])
  }))

test('An end inside a merged segment is found', () =>
  Fixture.run(EVICTED, { brokers: 1 }, async (stage, c) => {
    while ((stage.head(c.bucket)?.entries[0]?.end ?? 0) < 20)
      await stage.write(5, 7).then(() => stage.finish(7, 'commit'))
    await c.sleep(3000)
    await stage.rewind(15)
    await stage.check()
    await stage.resume()
    await stage.checkArchives()
  }))

test('A hundred rewinds take less than a second', () =>
  Fixture.run(LOCAL, {}, async (_, c) => {
    const topic = await c.client.createTopic('wide', { partitions: 100 })
    const rewinds = Array.from({ length: 100 }, (_, index) => [index, 1] as const)
    for (const [index] of [...rewinds, ...rewinds]) await c.client.produce(topic, ['v'], index)
    const rewound = () =>
      c.running
        .flatMap(({ broker }) => [...broker.partitions.open()])
        .filter((one) => one.isOpen && one.offsets.logEnd === 1)
    await alter(c, 'wide', 'frozen', rewinds)
    await c.until(() => rewound().length === 100, 1000)
  }))

test.each(SEEDS)(
  'All copies agree with the model under the faults of seed %i',
  { timeout: 120_000 },
  (seed) => {
    const configs = [LOCAL, TIERED][seed % 4] ?? EVICTED
    return Fixture.run(configs, { seed }, async (stage, c) => {
      const pick = <T>(items: readonly T[]): T => must(items[c.prng.below(items.length)], 'An item')
      for (let round = 0; round < 4; round++) {
        if (pick([true, false, false])) pick(c.running).kill()
        await c.sleep(3000)
        for (let turn = 0; turn < 12; turn++) {
          const producerId = pick([-1, 7, 8])
          await stage.write(pick([1, 4]), producerId)
          if (producerId >= 0 && pick([true, false]))
            await stage.finish(producerId, pick(['commit', 'abort']))
          await c.sleep(pick([0, 0, 700]))
        }
        await c.sleep(pick([0, 500, 4000]))
        c.bucket.faults.rates = { lost: 0.05, conflict: 0.05, before: 0.05, late: 0.5 }
        for (let count = pick([1, 1, 2]); count > 0 && stage.end > 0; count--)
          await stage.rewind(pick(stage.steps).offset)
        for (const machine of c.running) {
          await c.sleep(c.prng.float() * pick([1, 10, 100, 1000]))
          if (pick([true, false])) machine[pick(['kill', 'powerCut'] as const)]()
        }
        await c.startAll()
        await c.sleep(3000)
        c.bucket.faults.rates = {}
        await stage.check()
        if (round === 3 || pick([true, false])) await stage.resume()
      }
      if (configs !== LOCAL) await stage.checkArchives()
      await stage.check()
    })
  },
)

test('A rewind that waits for space does not keep retention from freeing it', () => {
  const settings = {
    'log.segment.bytes': '4000',
    'log.retention.check.interval.ms': '500',
    'disk.reserve.bytes': String(16 << 20),
  }
  return SimCluster.run({ brokers: 4, settings }, async (c) => {
    const machine = c.machine(4)
    const mirrored = await c.client.createTopic('orders', { replicas: [[4]] })
    const configs = { 'retention.ms': '20000' }
    const old = await c.client.createTopic('old', { replicas: [[4]], configs })
    for (const topic of [mirrored, old])
      for (let i = 0; i < 10; i++)
        await c.client.produce(topic, ['x'.repeat(topic === old ? 3000 : 1)])
    await c.sleep(3000)
    await machine.stop()
    await takeBack(c, 'orders', 5)
    // Another program fills the disk while the broker opens its logs.
    let isFilling = false
    const endMs = c.nowMs + 5000
    machine.disk.faults.plan(({ path }) => {
      isFilling ||= path.includes(mirrored.topicId) && path.endsWith('.seg')
      if (isFilling && path.includes('ledger') && c.nowMs < endMs) machine.disk.leaveFree(0)
      return null
    })
    await machine.start()
    const segments = (): number => machine.files.list(old.topicId, /\.seg$/).length
    await c.sleep(6000)
    expect(c.logged('truncation delayed')).toHaveLength(1)
    expect(c.logged('a replica was rewound')).toEqual([])
    expect(segments()).toBeGreaterThan(8)
    await c.until(() => segments() <= 1, 60_000)
    expect(c.logged('a replica was rewound')).toEqual([])
    await c.until(() => c.logged('a replica was rewound').length > 0)
  })
})

test.each([false, true])(
  'A clock that is years ahead at a start deletes nothing (rewound: %s)',
  (isRewound) => {
    const settings = { 'log.segment.bytes': '4000', 'log.retention.check.interval.ms': '500' }
    return SimCluster.run({ brokers: 1, settings }, async (c) => {
      const machine = c.machine(1)
      const topic = await c.client.createTopic('orders')
      for (let i = 0; i < 10; i++) await c.client.produce(topic, ['x'.repeat(3000)])
      if (isRewound) await takeBack(c, 'orders', 5)
      await c.sleep(3000)
      const wallMs = machine.clock.wallMs() + 3 * 365 * 86_400_000
      await machine.stop()
      machine.clockOptions = { wallMs }
      await machine.start()
      await c.sleep(10_000)
      expect(await c.client.readAll(topic)).toHaveLength(isRewound ? 5 : 10)
    })
  },
)

test.each([{}, { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' }])(
  'A log whose rewind waits for space reveals a clock that is years ahead: %j',
  (configs) => {
    const settings = {
      'log.segment.bytes': '4000',
      'log.retention.check.interval.ms': '500',
      'disk.reserve.bytes': String(16 << 20),
    }
    return SimCluster.run({ brokers: 4, settings }, async (c) => {
      const machine = c.machine(4)
      const topic = await c.client.createTopic('orders', { replicas: [[4]], configs })
      for (let i = 0; i < 10; i++) await c.client.produce(topic, ['x'.repeat(3000)])
      await c.sleep(3000)
      machine.clockOptions = { wallMs: machine.clock.wallMs() + 3 * 365 * 86_400_000 }
      await machine.stop()
      await takeBack(c, 'orders', 5)
      let isFilling = false
      const endMs = c.nowMs + 5000
      machine.disk.faults.plan(({ path }) => {
        isFilling ||= path.includes(topic.topicId) && path.endsWith('.seg')
        if (isFilling && path.includes('ledger') && c.nowMs < endMs) machine.disk.leaveFree(0)
        return null
      })
      await machine.start()
      await c.sleep(6000)
      expect(c.logged('truncation delayed')).toHaveLength(1)
      machine.disk.leaveFree(1 << 30)
      await c.until(() => c.logged('a replica was rewound').length > 0)
      await c.sleep(60_000)
      expect(await c.client.readAll(topic)).toHaveLength(5)
    })
  },
)
