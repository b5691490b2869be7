// Tests transactions that span archive and disk: reads, new replicas, lost objects and restores.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { offset } from '../../../src/base/units.ts'
import { entryKey } from '../../../src/tier/manifest/entry.ts'
import { archiveEnd } from '../../../src/tier/manifest/manifest.ts'
import { stableEnd } from '../../../src/tier/read/aborted.ts'
import { ManifestRecovery } from '../../../src/tier/repair/recover.ts'
import { LostRecords } from '../../../src/tier/repair/skip.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { succeeded } from '../../simulator/client.ts'
import { alter } from '../../simulator/directed/support.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { restoreTo } from '../../simulator/restored.ts'
import { scenario, type ScenarioOptions } from '../scenario.ts'
import { elect, logOf, restart } from '../segment-damage.ts'
import { Model, SETTINGS, TIERED } from './model.ts'

const tiered = (options: ScenarioOptions, steps: (model: Model) => Promise<void>) =>
  scenario({ settings: SETTINGS, configs: TIERED, ...options }, (it) => steps(new Model(it)))
const ALONE = { brokers: 1, replicas: [1] }

const archived = (model: Model, end: number): Promise<void> =>
  model.it.cluster.until(() => model.manifest !== null && archiveEnd(model.manifest) >= end)

/** Archives and evicts the records of two transactions, but not their abort and commit markers. */
async function straddle(model: Model): Promise<void> {
  await model.write(-1)
  await model.write(1)
  await model.write(2)
  await model.fill(3)
  await model.write(3)
  await model.end(1, 'aborted')
  await model.end(2, 'committed')
  await model.write(1)
  await model.end(1, 'committed')
  await model.fill(1)
  await archived(model, 15)
  await model.it.cluster.until(() => logOf(model.it, 1).localStart >= 10)
}

test(
  'Archived records get their outcome from markers on disk, and the bucket ends before them',
  tiered({}, async (model) => {
    await straddle(model)
    expect(stableEnd(must(model.manifest, 'It exists'))).toBe(1)
    await model.checkAll()
    await model.checkBucket()
    await restart(model.it, [1, 2, 3], () => undefined)
    await model.checkAll(1)
  }),
)

test(
  '[T16] An abort that is archived in a later segment is found, also after a merge',
  tiered(ALONE, async (model) => {
    await straddle(model)
    await model.end(3, 'aborted')
    await model.write(4)
    await model.fill(6)
    await model.end(4, 'aborted')
    await model.fill(3)
    await model.it.cluster.until(() => (model.manifest?.entries[0]?.end ?? 0) > 30)
    await model.it.cluster.until(() => logOf(model.it, 1).localStart > 60)
    expect(stableEnd(must(model.manifest, 'It exists'))).toBeGreaterThan(60)
    await model.check(1, 1)
    await model.checkBucket()
  }),
)

test(
  'A replica that starts from the bucket knows the transactions that span its start',
  tiered({ brokers: 4 }, async (model) => {
    const { it } = model
    await straddle(model)
    // A new leader that has not read the archive's end yet sends all that it has on disk.
    await it.cluster.until(() => [2, 3].every((id) => logOf(it, id).localStart === 15))
    await it.moveTo([4, 2, 3])
    await elect(it)
    await it.cluster.until(() => it.replica(4)?.leader !== undefined)
    expect(logOf(it, 4).localStart).toBe(15)
    await model.check(4)
    await restart(it, [4], () => undefined)
    await elect(it)
    await model.end(3, 'committed')
    await model.fill(2)
    await archived(model, 30)
    await model.checkAll()
    await model.checkBucket()
  }),
)

test(
  'A restore aborts the transactions whose markers were not archived',
  tiered({}, async (model) => {
    const { cluster } = model.it
    await straddle(model)
    await cluster.sleep(3000)
    for (const machine of cluster.machines) machine.wipe()
    const machine = cluster.addMachine()
    await restoreTo(cluster, machine)
    await machine.start()
    model.written.length = 15
    for (const record of model.written) if (record.producerId >= 0) record.outcome = 'aborted'
    await model.check(4)
    expect(cluster.logged('aborted at an offset gap')).toHaveLength(2)
    await model.write(5)
    await model.end(5, 'committed')
    await model.fill(3)
    await cluster.until(() => logOf(model.it, 4).localStart > 2e9)
    await model.check(4, 1)
    await model.checkBucket()
  }),
)

for (const command of ['skip', 'recover']) {
  test(
    `After "tier ${command}", a lost abort marker exposes nothing`,
    tiered(ALONE, async (model) => {
      const { cluster } = model.it
      await model.write(1)
      await model.fill(1)
      const marker = await model.end(1, 'aborted')
      await model.fill(3)
      await cluster.until(() => logOf(model.it, 1).localStart > 10)
      await cluster.machine(1).stop()
      const manifest = must(model.manifest, 'It exists')
      const entry = must(
        manifest.entries.find(({ end }) => end > marker),
        'It is archived',
      )
      const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
      const ports = { ...TOOLS, crypto, store: cluster.bucket.connect() }
      await ports.store.delete([entryKey(manifest, entry)])
      if (command === 'skip') {
        const lost = new LostRecords(ports, manifest)
        const all = { from: offset(0), to: entry.end }
        for await (const found of lost.find(all, () => undefined)) await lost.skip(found)
      } else {
        const recovery = new ManifestRecovery(ports, 0)
        const plan = await recovery.plan({ ...manifest, epoch: entry.epoch }, () => undefined)
        await recovery.write(must(plan, 'Offsets are lost'), cluster.clock.wallMs())
      }
      model.written.splice(entry.base, entry.recordCount - 1)
      await cluster.machine(1).start()
      await cluster.sleep(2000)
      await model.check(1)
      await model.checkBucket()
    }),
  )
}

test.each([1, 2])(
  'Broker %i keeps its producers if it restarts before its newest segment is sealed',
  (id) =>
    scenario(
      {
        settings: SETTINGS,
        configs: { ...TIERED, 'local.retention.bytes': '1000000' },
        replicas: [1, 2],
      },
      async (it, cluster) => {
        const model = new Model(it)
        const machine = cluster.machine(id)
        const send = async (): Promise<number> => {
          const sequenced = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
          const batch = encodeBatch(
            [{ key: 'k', value: 'once' }],
            cluster.clock.wallMs(),
            sequenced,
          )
          await model.leader()
          return succeeded(await cluster.client.produceTo(it.metadata.leader, it.topic, batch))
            .baseOffset
        }
        expect(await send()).toBe(0)
        await model.fill(3)
        await archived(model, 10)
        // The journal no longer has the batch.
        await restart(it, [1, 2], () => undefined)
        await model.leader()
        if (it.metadata.leader !== 1) await elect(it)
        await cluster.until(() => it.replica(1)?.leader?.isOpen === true)
        // The stop has left the producers in the sidecar of the active segment.
        await model.fill(1)
        const { active } = logOf(it, id)
        const free = machine.disk.faults.fill(active.path)
        while (logOf(it, 1).active.base === active.base) await model.write(-1)
        await alter(cluster, it.topic.name, { 'local.retention.bytes': '1' })
        await cluster.sleep(5000)
        expect(logOf(it, id).localStart).toBeGreaterThan(0)
        machine.kill()
        free()
        await machine.start()
        await it.caughtUp(id)
        await it.moveTo([id])
        expect(await send()).toBe(0)
      },
    )(),
)
