// Runs the registry on simulated clusters. REGISTRY_SEEDS sets the number of seeds with faults.
import { expect, test } from 'vitest'
import { must } from '../../../../src/base/assert.ts'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../src/base/errors.ts'
import { SimCluster } from '../../../simulator/cluster.ts'
import { encodeBatch } from '../../../simulator/records.ts'
import { restoreTo } from '../../../simulator/restored.ts'
import { apiOf, avro, purge, type Api } from './support.ts'

const SEEDS = Array.from({ length: Number(process.env['REGISTRY_SEEDS'] ?? 2) }, (_, at) => at + 1)

const STORE = {
  'store.url': 's3://bucket',
  'tier.snapshot.interval.ms': '1000',
  'tier.check.interval.ms': '200',
}

const at = (c: SimCluster, id: number): Api => apiOf(c.machine(id).broker.schemas)
const topicOf = (c: SimCluster) =>
  must(c.running[0]?.broker.member.image().topicByName('_schemas'), 'The topic exists')
const leaderOf = (c: SimCluster): number => topicOf(c).partitions.get(0)?.leader ?? -1

async function configure(c: SimCluster, settings: Record<string, string>): Promise<void> {
  const { controller } = c.machine(1).broker.member
  const replace = [...new Map([...topicOf(c).configs, ...Object.entries(settings)])].map(
    ([name, value]) => ({ name, value }),
  )
  const change = { resourceType: 2, resourceName: '_schemas', replace }
  expect(await controller.alterConfigs([change], false)).toMatchObject([{ code: 0 }])
  await c.sleep(1000)
}

test.each(SEEDS)(
  'no id is issued twice or lost under faults of seed %i',
  { timeout: 120_000 },
  (seed) =>
    SimCluster.run({ seed, settings: { 'log.cleaner.backoff.ms': '500' } }, async (c) => {
      const issued = new Map<number, string>()
      const kept = new Set<number>()
      const pick = <T>(items: readonly T[]): T | undefined => items[c.prng.below(items.length)]
      /** A request to a killed broker never ends. */
      const attempt = <T>(work: (api: Api) => Promise<T>): Promise<T | null> =>
        Promise.race([
          work(at(c, pick(c.running)?.id ?? 1)).catch((error: unknown) => {
            if (error instanceof KafkaError || error instanceof OperatingError) return null
            throw error
          }),
          c.sleep(2000).then(() => null),
        ])
      let count = 0
      const register = async (isKept: boolean): Promise<void> => {
        const name = `S${count++}`
        const reply = await attempt((api) => api(`POST /subjects/${name}/versions`, avro([], name)))
        if (reply === null) return
        expect(issued.get(reply.id)).toBeUndefined()
        issued.set(reply.id, name)
        const read = await attempt((api) => api(`GET /schemas/ids/${reply.id}`))
        if (read !== null) expect(read).toMatchObject(avro([], name))
        if (isKept) kept.add(reply.id)
        else await attempt((api) => purge(api, name))
      }
      await register(true)
      const eager = { 'delete.retention.ms': '0', 'min.cleanable.dirty.ratio': '0.01' }
      await configure(c, { ...eager, 'max.compaction.lag.ms': '1000' })

      for (let round = 0; round < 6; round++) {
        const clients = [1, 2, 3].map(async (client) => {
          for (let turn = 0; turn < 4; turn++) await register(client === 1 && turn === 0)
        })
        await c.sleep(c.prng.below(15))
        const victim = c.machine(Math.max(1, leaderOf(c)))
        if (round % 3 === 0) victim.kill()
        else if (round % 3 === 1) c.isolate([victim.id])
        else victim.powerCut()
        await Promise.all(clients)
        c.heal()
        await c.startAll()
        await c.sleep(3000)
        // The highest id is deleted and compacted away before all brokers forget it.
        await register(false)
        if (round % 2 === 0) continue
        await c.sleep(8000)
        for (const machine of c.machines) machine.powerCut()
        await c.startAll()
        await c.sleep(3000)
      }

      await register(true)
      expect(issued.size).toBeGreaterThan(30)
      for (const id of kept) {
        for (const { broker } of c.running) {
          expect((await broker.schemas.byId(id))?.text).toBe(avro([], issued.get(id)).schema)
        }
      }
      const records = await c.client.readAll({ name: '_schemas', topicId: topicOf(c).id })
      const versions = records.filter(({ value }) => value.includes('"schema"'))
      expect(versions.length, 'compaction has run').toBeLessThan(issued.size)
    }),
)

test('a replaced leader does not deny a schema that its successor registered', () =>
  SimCluster.run({}, async (c) => {
    await at(c, 1)('POST /subjects/a/versions', avro([], 'A'))
    const old = leaderOf(c)
    c.isolate([old])
    await c.sleep(4000)
    const { id } = await at(c, (old % 3) + 1)('POST /subjects/b/versions', avro([], 'B'))
    await expect(c.machine(old).broker.schemas.byId(id)).rejects.toMatchObject({ kind: 'retry' })
  }))

test("another registry's topic stays its own until an operator hands it over", () =>
  SimCluster.run({}, async (c) => {
    const topic = await c.client.createTopic('_schemas', {
      configs: { 'cleanup.policy': 'compact' },
    })
    const key = '{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}'
    const value = JSON.stringify({ subject: 's', version: 1, id: 41, ...avro(), deleted: false })
    const batch = () => encodeBatch([{ key, value }], c.clock.wallMs())
    expect((await at(c, 2)('POST /subjects/s/versions', avro())).message).toContain(
      'another registry',
    )
    expect(await c.client.produce(topic, batch())).toBe(0)

    await configure(c, { 'schema.registry.enable': 'true' })
    expect(await c.machine(3).broker.schemas.bySubject('s')).toMatchObject({ id: 41, version: 1 })
    expect(await at(c, 2)('POST /subjects/t/versions', avro([], 'T'))).toMatchObject({ id: 42 })
    const code = ErrorCode.INVALID_TOPIC_EXCEPTION
    await expect(c.client.produce(topic, batch())).rejects.toMatchObject({ code })
    const { controller } = c.machine(1).broker.member
    expect(await controller.deleteTopics([{ name: '_schemas', topicId: null }])).toMatchObject([
      { code },
    ])

    // Kafka's AlterConfigs drops all other settings, and retention would then delete the schemas.
    const reset = { resourceType: 2, resourceName: '_schemas', replace: [] }
    expect(await controller.alterConfigs([reset], false)).toMatchObject([
      { code: ErrorCode.INVALID_CONFIG },
    ])

    await configure(c, { 'schema.registry.enable': 'false' })
    expect(await c.client.produce(topic, batch())).toBe(2)
  }))

test.each([true, false])(
  'the ids of a deleted registry return only without topics: %s',
  (hasTopic) =>
    SimCluster.run({ brokers: 1 }, async (c) => {
      if (hasTopic) await c.client.createTopic('payments')
      const ids = new Set<number>()
      for (const name of ['A', 'B', 'C']) {
        ids.add((await at(c, 1)('POST /subjects/a/versions', avro([], name))).id)
        await configure(c, { 'schema.registry.enable': 'false' })
        await c
          .machine(1)
          .broker.member.controller.deleteTopics([{ name: '_schemas', topicId: null }])
        await c.sleep(200)
      }
      expect([...ids]).toEqual(hasTopic ? [1, 10_000_001, 20_000_001] : [1])
    }),
)

test.each(['archive', 'snapshot', 'none'])('a restore skips the lost ids; saved: %s', (saved) =>
  SimCluster.run(
    { settings: { ...STORE, 'tier.upload.max.lag.ms': saved === 'archive' ? '1000' : '600000' } },
    async (c) => {
      await c.client.createTopic('tiered', { configs: { 'remote.storage.enable': 'true' } })
      if (saved !== 'none') await at(c, 1)('POST /subjects/a/versions', avro([], 'A'))
      await c.sleep(5000)
      const lost = await at(c, 1)('POST /subjects/b/versions', avro([], 'B'))
      for (const machine of c.machines) machine.wipe()
      const machine = c.addMachine()
      await restoreTo(c, machine)
      await machine.start()
      const api = at(c, machine.id)
      if (saved === 'archive') expect(await api('GET /schemas/ids/1')).toMatchObject(avro([], 'A'))
      expect((await api('POST /subjects/c/versions', avro([], 'C'))).id).toBeGreaterThan(
        lost.id + 1000,
      )
    },
  ),
)

test('contexts wait for the feature level, because an older leader would mix up their ids', () =>
  SimCluster.run({ seed: 1, settings: { 'auto.feature.upgrade.enable': 'false' } }, async (c) => {
    const finalize = async (level: number): Promise<void> => {
      await c
        .machine(1)
        .broker.member.controller.updateFeatures([{ name: 'stratalog.version', level }], false)
    }
    await finalize(3)
    const api = at(c, 2)
    expect(await api('POST /subjects/s/versions', avro())).toMatchObject({ id: 1 })
    const references = [{ name: 'n', subject: ':.eu:s', version: 1 }]
    for (const reply of [
      await api('POST /subjects/:.eu:s/versions', avro()),
      await api('GET /schemas/ids/1?subject=:.eu:s'),
      await api('POST /subjects/t/versions', { ...avro(), references }),
    ]) {
      expect(reply.message).toContain('stratalog.version 4')
    }
    const configs = { 'confluent.schema.validation.context.name': '.eu' }
    await expect(c.client.createTopic('orders', { configs })).rejects.toThrow()
    await finalize(4)
    expect(await api('POST /subjects/:.eu:s/versions', avro())).toMatchObject({ id: 1 })
    await c.client.createTopic('orders', { configs })
  }))
