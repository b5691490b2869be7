// Somebody puts an old copy of one segment back. It has a key whose tombstone is long purged.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { alter } from '../simulator/directed/support.ts'
import { encodeBatch } from '../simulator/records.ts'
import { scenario, type Scenario } from './scenario.ts'
import { damageOf, elect, logOf, pathOf, restart } from './segment-damage.ts'
import { Model } from './transactions/model.ts'

const settings = { 'log.cleaner.backoff.ms': '300', 'tier.check.interval.ms': '200' }
const configs = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '1000',
  'segment.ms': '300',
  'min.cleanable.dirty.ratio': '0.01',
}
/** The first segment is too large to be joined with the next, so its old copy leaves no gap. */
const APART = { ...settings, 'log.segment.bytes': '400' }
const LONE = { brokers: 1, replicas: [1], settings: APART }

/** Deletes a key. Returns a function that puts the older file back on broker 1. */
async function deleteKey(it: Scenario): Promise<() => void> {
  const { cluster, topic } = it
  const churn = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await it.produce('other').then(() => cluster.sleep(400))
  }
  const { files } = cluster.machine(1)
  await it.produce('deleted', 'kept'.padEnd(500))
  await churn(10)
  const path = pathOf(it, 1, 0)
  const old = files.read(path)
  await alter(cluster, topic.name, { 'cleanup.policy': 'compact' })
  const tombstone = { key: 'deleted', value: 'tombstone', isTombstone: true }
  await cluster.client.produce(topic, encodeBatch([tombstone], cluster.clock.wallMs()))
  await churn(30)
  expect(await it.values()).not.toContain('deleted')
  return () => files.write(path, old)
}

/** Restarts a lone broker, and returns the error code of its first fetch. */
async function restartAlone(it: Scenario, meanwhile: () => void): Promise<number> {
  const machine = it.cluster.machine(1)
  await machine.stop()
  meanwhile()
  await machine.start()
  return (await new Model(it).fetch(1, 0)).errorCode
}

test.each(['compact', 'delete'])(
  'A replica replaces an old copy that was sealed with cleanup.policy=%s',
  (policy) =>
    scenario({ settings, configs: { ...configs, 'cleanup.policy': policy } }, async (it) => {
      await restart(it, [1], await deleteKey(it))
      await it.cluster.sleep(30_000)
      await elect(it)
      await it.cluster.until(() => it.replica(1)?.view.isOpen === true)
      expect(await it.values()).not.toContain('deleted')
      expect(damageOf(it, 1)).toEqual([])
    })(),
)

test(
  'A replica replaces an old copy of an earlier release, whose footer has no purge limit',
  scenario({ settings: APART, configs: { ...configs, 'cleanup.policy': 'delete' } }, async (it) => {
    await it.caughtUp(1)
    const { active } = logOf(it, 1)
    const finish = active.finish.bind(active)
    active.finish = (state) => finish(state)
    await restart(it, [1], await deleteKey(it))
    await it.cluster.sleep(30_000)
    await elect(it)
    await it.cluster.until(() => it.replica(1)?.view.isOpen === true)
    expect(await it.values()).not.toContain('deleted')
  }),
)

test(
  'A broker warns of a purged segment of an earlier release, until compaction has rewritten it',
  scenario({ ...LONE, configs: { ...configs, 'cleanup.policy': 'delete' } }, async (it) => {
    const unchecked = (): unknown[] => it.cluster.logged('a compacted segment cannot be checked')
    await it.produce('old')
    const log = logOf(it, 1)
    const finish = log.active.finish.bind(log.active)
    log.active.finish = (state) => finish(state)
    log.roll()
    await log.purgeOffset.raise(1)
    await restartAlone(it, () => 0)
    expect(unchecked()).toHaveLength(1)
    await deleteKey(it)
    await restartAlone(it, () => 0)
    expect(unchecked()).toHaveLength(1)
  }),
)

test(
  'A segment that a recovery seals can be checked',
  scenario({ ...LONE, configs: { ...configs, 'cleanup.policy': 'delete' } }, async (it) => {
    await it.produce('old')
    logOf(it, 1).active.seal = () => new Promise(() => undefined)
    logOf(it, 1).roll()
    await it.produce('new')
    it.cluster.machine(1).kill()
    await it.cluster.machine(1).start()
    expect(await it.values()).toEqual(['old', 'new'])
    expect(logOf(it, 1).segments[0]?.sealed?.footer.purgeLimit).toBe(0)
  }),
)

test(
  'A lone broker refuses to serve an old copy until the operator accepts it',
  scenario({ ...LONE, configs }, async (it, cluster) => {
    expect(await restartAlone(it, await deleteKey(it))).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    await cluster.sleep(10_000)
    expect(damageOf(it, 1).map(({ state }) => state)).toContain('unrepairable')
    expect(await restartAlone(it, () => 0)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
    const machine = cluster.machine(1)
    await restartAlone(it, () => (machine.settings['recovery.accept.loss'] = 'true'))
    await cluster.sleep(2000)
    await restartAlone(it, () => (machine.settings['recovery.accept.loss'] = 'false'))
    expect(await it.values()).toContain('deleted')
    expect(damageOf(it, 1)).toEqual([])
  }),
)

test(
  'A lone broker replaces an old copy from the bucket',
  scenario(
    {
      ...LONE,
      configs: { ...configs, 'remote.storage.enable': 'true', 'max.compaction.lag.ms': '1000' },
    },
    async (it, cluster) => {
      await restartAlone(it, await deleteKey(it))
      await cluster.sleep(10_000)
      expect(await it.values()).not.toContain('deleted')
      expect(damageOf(it, 1)).toEqual([])
    },
  ),
)
