// Damage that meets another feature: idempotence, DeleteRecords, the purge rule, a full disk, an
// upgrade, or earlier damage that nothing could repair.
import { describe, expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { MiB } from '../../src/base/units.ts'
import { parseTwin } from '../../src/flow/twin-file.ts'
import { SectionKind, sectionOf } from '../../src/log/segment/segment-format.ts'
import { Api } from '../broker/requests.ts'
import { withEncryptedFixtures } from '../log/encrypted/support.ts'
import { alter } from '../simulator/directed/support.ts'
import { encodeBatch } from '../simulator/records.ts'
import { scenario, type Scenario } from './scenario.ts'
import { BATCH_BYTES, fill, logOf, pathOf, restart, settings } from './segment-damage.ts'

const LONE = { brokers: 1, replicas: [1], settings }
const LARGE = { 'journal.file.bytes': String(16 * MiB) }

async function valueAt({ cluster, topic }: Scenario, offset: number): Promise<string | undefined> {
  const { records } = await cluster.client.fetchFrom(1, topic, offset)
  return records[0]?.value
}

async function deleteRecords({ cluster, topic }: Scenario, offset: number): Promise<void> {
  const topics = [{ name: topic.name, partitions: [{ partitionIndex: 0, offset }] }]
  await cluster.client.call(1, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
}

describe('A lone broker', () => {
  test.each([0, 12])(
    'stores a retry once during and after the repair of its producers, with %i later batches',
    (batches) =>
      scenario({ ...LONE, settings: LARGE }, async (it, cluster) => {
        const machine = cluster.machine(1)
        const producer = { producerId: 9, producerEpoch: 0, baseSequence: 0 }
        const send = (): Promise<number> =>
          cluster.client.produce(it.topic, encodeBatch([{ key: 'k', value: 'v' }], 1000, producer))
        await send()
        const { path } = logOf(it, 1).active
        logOf(it, 1).roll()
        await cluster.sleep(1000)
        const { footer } = must(logOf(it, 1).segments[0]?.sealed, 'It is sealed')
        // Recovery writes a sidecar for this much data.
        for (let i = 0; i < batches; i++) await it.produce('x'.repeat(400_000))
        if (batches === 0) await machine.stop()
        else machine.kill()
        const { position } = must(sectionOf(footer, SectionKind.producers), 'It exists')
        machine.files.flip(path, position)
        await machine.start()
        expect(await send()).toBe(0)
        await cluster.sleep(1000)
        machine.kill()
        await machine.start()
        expect(await send()).toBe(0)
      })(),
  )

  test.each([true, false])(
    'takes the archived producers of a repaired trailer from a store that is up: %s',
    (isUp) => {
      const configs = {
        'remote.storage.enable': 'true',
        'tier.upload.max.lag.ms': '1000',
        'local.retention.bytes': '1',
      }
      const options = { ...LONE, settings: { ...LARGE, 'log.retention.check.interval.ms': '500' } }
      return scenario({ ...options, configs }, async (it, cluster) => {
        const machine = cluster.machine(1)
        const createdMs = cluster.clock.wallMs()
        const send = (producerId: number, baseSequence: number): Promise<number> => {
          const producer = { producerId, producerEpoch: 0, baseSequence }
          const batch = encodeBatch([{ key: 'k', value: 'v' }], createdMs, producer)
          return cluster.client.produce(it.topic, batch)
        }
        await send(8, 0)
        await send(9, 0)
        await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 2)
        await send(9, 1)
        await cluster.until(() => logOf(it, 1).localStart === 2)
        const { path, sealed } = must(logOf(it, 1).segments[0], 'A segment stays')
        const { footer } = must(sealed, 'It is sealed')
        await machine.stop()
        machine.files.flip(
          path,
          must(sectionOf(footer, SectionKind.producers), 'It exists').position,
        )
        if (!isUp) cluster.bucket.faults.window('outage', cluster.nowMs)
        await machine.start()
        await cluster.until(() => cluster.logged('a segment was repaired').length > 0)
        expect(cluster.logged('may store a retry twice')).toHaveLength(isUp ? 0 : 1)
        if (!isUp) return
        expect([await send(8, 0), await send(9, 0), await send(9, 1)]).toEqual([0, 1, 2])
        machine.kill()
        await machine.start()
        expect([await send(8, 0), await send(9, 0), await send(9, 2)]).toEqual([0, 1, 3])
      })()
    },
  )

  test(
    "does not take a batch for a retry of another cluster's producer that a repair has restored",
    scenario(LONE, async (it, cluster) => {
      const producer = { producerId: 9, producerEpoch: 0, baseSequence: 0 }
      const batch = encodeBatch([{ key: 'k', value: 'v' }], cluster.clock.wallMs(), producer)
      await cluster.client.produce(it.topic, batch)
      const log = logOf(it, 1)
      log.roll()
      await cluster.sleep(1000)
      // A promoted mirror leads before its repair has ended.
      const segment = must(log.segments[0], 'It is sealed')
      const leader = must(it.replica(1)?.leader, 'It leads')
      const copied = { producerIds: 10, ends: [1], atMs: cluster.clock.wallMs() }
      leader.configure({ ...leader.rules, copied })
      leader.forgetForeignProducers()
      segment.hidesProducers = true
      log.reportDamage(segment, 'recovery', 'A bit has flipped')
      await cluster.until(() => cluster.logged('a segment was repaired').length > 0)
      expect(await cluster.client.produce(it.topic, batch)).toBe(1)
    }),
  )

  test(
    'keeps the segments behind an unrepairable one when its log is also cut short',
    scenario(LONE, async (it, cluster) => {
      const machine = cluster.machine(1)
      const values = await fill(it, 45)
      await machine.stop()
      machine.files.remove(pathOf(it, 1, 1))
      machine.files.truncate(machine.files.last('.seg'), 2 * BATCH_BYTES)
      await machine.start()
      expect(await it.produce('next')).toBeGreaterThan(1_000_000_000)
      for (const at of [0, 20, 41]) expect(await valueAt(it, at)).toBe(values[at])
    }),
  )

  test(
    'keeps its records when the operator accepts the loss of the log start',
    scenario(LONE, async (it, cluster) => {
      const machine = cluster.machine(1)
      const values = await fill(it, 45)
      await deleteRecords(it, 15)
      await machine.stop()
      for (const path of machine.files.list('log-start')) machine.files.flip(path, 9)
      machine.settings['recovery.accept.loss'] = 'true'
      await machine.start()
      await it.produce('next')
      for (const at of [15, 44]) expect(await valueAt(it, at)).toBe(values[at])
    }),
  )

  test(
    'replays its journal although meta.json is a clean one from before the upgrade',
    scenario(LONE, async (it, cluster) => {
      const machine = cluster.machine(1)
      await it.produce('before')
      await machine.stop()
      const old = { ...parseTwin(machine.files.read('meta.json'))?.value, hasProofs: undefined }
      await machine.start()
      await it.produce('after')
      machine.kill()
      machine.files.write('meta.json', Buffer.from(JSON.stringify(old)))
      await machine.start()
      expect(await it.values()).toEqual(['before', 'after'])
    }),
  )

  test(
    'reports no loss after it is killed during a start on a full disk',
    scenario(LONE, async (it, cluster) => {
      const machine = cluster.machine(1)
      await it.produce('kept')
      await machine.stop()
      machine.disk.leaveFree(MiB)
      const starting = machine.start()
      const isMarked = (): boolean =>
        parseTwin(machine.files.read('meta.json'))?.value['clean'] === false
      while (!isMarked()) await cluster.sleep(0.1)
      machine.kill()
      await starting
      machine.disk.leaveFree(100 * MiB)
      await machine.start()
      expect(await it.produce('next')).toBe(1)
    }),
  )

  test(
    'skips beyond an earlier gap although the power fails while it drops a lost log',
    scenario(LONE, async (it, cluster) => {
      const machine = cluster.machine(1)
      const loseFiles = async (): Promise<void> => {
        await machine.stop()
        for (const path of machine.files.list(/^topics/)) machine.files.remove(path)
        await machine.start()
      }
      await it.produce('first')
      await loseFiles()
      const second = await it.produce('second')
      await loseFiles()
      const { store, partitions } = machine.broker
      const identity = { topicId: it.topic.topicId, index: 0 }
      const generation = (): number | undefined => store?.ledger.get(identity).generation
      const before = generation()
      void partitions?.lead(must(partitions.byId(identity.topicId), 'It exists'), 0)
      while (generation() === before || !store?.ledger.isSaved(identity)) await cluster.sleep(0.1)
      machine.powerCut()
      await machine.start()
      expect(await it.produce('third')).toBeGreaterThan(second)
    }),
  )
})

test(
  'A replica that copies a purged log twice still has its purge offset after a restart',
  scenario(
    {
      settings: { 'log.cleaner.backoff.ms': '300' },
      configs: { 'cleanup.policy': 'compact', 'segment.ms': '300' },
    },
    async (it, cluster) => {
      for (const value of ['a', 'a', 'b']) {
        await it.produce(value)
        await cluster.sleep(1000)
      }
      await alter(cluster, it.topic.name, { 'cleanup.policy': 'delete' })
      for (let copies = 0; copies < 2; copies++) {
        it.replica(2)?.startOver()
        await cluster.sleep(2000)
        await it.caughtUp(2)
      }
      const { value } = logOf(it, 2).purgeOffset
      expect(value).toBeGreaterThan(0)
      await restart(it, [2], () => undefined)
      expect(logOf(it, 2).purgeOffset.value).toBe(value)
    },
  ),
)

test.each([
  ['a lone broker', [1], []],
  ['a cluster', [1, 2, 3], [3]],
])('Deleted records stay deleted in %s that loses a log-start file', (_, replicas, absent) =>
  scenario({ brokers: replicas.length, replicas, settings }, async (it, cluster) => {
    const values = await fill(it, 45)
    for (const id of absent) await cluster.machine(id).stop()
    await deleteRecords(it, 25)
    await Promise.all(cluster.running.map((machine) => machine.stop()))
    const { files } = cluster.machine(1)
    files.remove(files.last(/log-start$/))
    await Promise.all([1, ...absent].map((id) => cluster.machine(id).start()))
    expect(await it.values()).toEqual(values.slice(25))
  })(),
)

test('An encrypted follower truncates a whole segment whose header is damaged', () =>
  withEncryptedFixtures(
    scenario({}, async (it, cluster) => {
      const machine = cluster.machine(1)
      await it.produce('shared')
      await cluster.sleep(500)
      cluster.isolate([1])
      for (const value of ['lost', 'lost too']) {
        logOf(it, 1).roll()
        const batch = encodeBatch([{ key: 'k', value }], cluster.clock.wallMs())
        must(it.replica(1)?.leader, 'It leads').appendOwn(batch)
      }
      await cluster.until(async () => (await cluster.client.leaderOf(it.topic)) !== 1)
      await it.produce('next')
      const path = pathOf(it, 1, 1)
      await machine.stop()
      cluster.heal()
      machine.files.flip(path, 30)
      await machine.start()
      await it.caughtUp(1)
      expect(cluster.logged('log store failed')).toEqual([])
    }),
  ))
