// Copies of a compacted log that hold a value and miss its tombstone. The key must stay deleted.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { crc32c } from '../../../src/base/crc32c.ts'
import { PURGE_OFFSET_FILE } from '../../../src/log/compaction/purge-offset.ts'
import { Api } from '../../broker/requests.ts'
import { Scenario, scenario } from '../../replication/scenario.ts'
import type { ScenarioOptions } from '../../replication/scenario.ts'
import { succeeded } from '../client.ts'
import { encodeBatch } from '../records.ts'
import type { Scenarios } from './support.ts'
import { alter } from './support.ts'

const KEY = 'deleted'
const EAGER = {
  'cleanup.policy': 'compact',
  'delete.retention.ms': '1000',
  'segment.ms': '300',
  'min.cleanable.dirty.ratio': '0.01',
}
const settings = { 'log.cleaner.backoff.ms': '300', 'log.retention.check.interval.ms': '500' }
const COMPACTED = { settings, configs: EAGER }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }

function deleteKey({ cluster, topic }: Scenario): Promise<number> {
  const tombstone = { key: KEY, value: 'tombstone', isTombstone: true }
  return cluster.client.produce(topic, encodeBatch([tombstone], cluster.clock.wallMs()))
}

/** The records of the key that a consumer reads from the leader. */
async function recordsOfKey({ cluster, topic }: Scenario): Promise<string[]> {
  const records = await cluster.client.readAll(topic)
  return records.filter(({ key }) => key === KEY).map(({ value }) => value)
}

/** Keeps compaction busy for four seconds, which is enough to purge a tombstone. */
async function churn(it: Scenario): Promise<void> {
  for (let i = 0; i < 10; i++) {
    await it.produce('other')
    await it.cluster.sleep(400)
  }
}

async function deleteAndPurge(it: Scenario): Promise<void> {
  await deleteKey(it)
  await churn(it)
  assert.deepEqual(await recordsOfKey(it), [])
}

/** Makes `id` the leader without stopping a broker. */
async function lead(it: Scenario, id: number): Promise<void> {
  await it.caughtUp(id)
  await it.moveTo([id, ...it.metadata.replicas.filter((other) => other !== id)])
  const { controller } = it.cluster.machine(id).broker.member
  await controller.electLeaders('preferred', [{ topic: it.topic.name, index: 0 }])
  await it.cluster.until(() => it.replica(id)?.view.isOpen === true)
}

/** Broker 3 is away during the purge. `meanwhile` runs before it returns. */
const staysDeleted = (
  meanwhile: (it: Scenario) => Promise<unknown>,
  options: ScenarioOptions = COMPACTED,
): (() => Promise<void>) =>
  scenario(options, async (it, cluster) => {
    await it.produce(KEY, 'kept')
    await it.caughtUp(3)
    await cluster.machine(3).stop()
    await deleteAndPurge(it)
    await meanwhile(it)
    await cluster.machine(3).start()
    await lead(it, 3)
    assert.deepEqual(await recordsOfKey(it), [])
    assert.ok((await it.values()).includes('kept'))
  })

const restartOthers =
  (change: (it: Scenario, id: number, path: string) => void) =>
  async (it: Scenario): Promise<void> => {
    for (const id of [1, 2]) {
      const machine = it.cluster.machine(id)
      await machine.stop()
      for (const path of machine.files.list(it.topic.topicId, PURGE_OFFSET_FILE))
        change(it, id, path)
    }
    await Promise.all([1, 2].map((id) => it.cluster.machine(id).start()))
  }

/** The scenarios of this file. */
export const TOMBSTONES: Scenarios = {
  'A replica that was away during a purge drops the value': staysDeleted(() => Promise.resolve()),
  'The purge offset survives a restart': staysDeleted(restartOthers(() => undefined)),
  'A log without a purge offset assumes a purge': staysDeleted(
    restartOthers((it, id, path) => it.cluster.machine(id).files.remove(path)),
  ),
  'A log with a damaged purge offset assumes a purge': staysDeleted(
    restartOthers((it, id, path) => it.cluster.machine(id).files.flip(path, 11)),
  ),
  'An outdated purge offset yields to its copy': staysDeleted(
    restartOthers((it, id, path) => {
      const zero = Buffer.from('SLP1'.padEnd(16, '\0'))
      zero.writeUInt32BE(crc32c(zero.subarray(0, 12)), 12)
      if (path.endsWith(PURGE_OFFSET_FILE)) it.cluster.machine(id).files.write(path, zero)
    }),
  ),
  'A purge counts after the topic has stopped compacting': staysDeleted(({ cluster, topic }) =>
    alter(cluster, topic.name, { 'cleanup.policy': 'delete' }),
  ),

  'A copy of a purged log passes the purge on': staysDeleted(
    async (it) => {
      await alter(it.cluster, it.topic.name, { 'cleanup.policy': 'delete' })
      await it.moveTo([1, 2, 3, 4])
      await lead(it, 4)
    },
    { ...COMPACTED, brokers: 4 },
  ),

  'A stale replica that must lead copies the log again, and its promise still counts': scenario(
    { ...COMPACTED, brokers: 5, replicas: [4, 5, 3] },
    async (it, cluster) => {
      await it.produce(KEY, 'kept')
      await it.caughtUp(3)
      await cluster.machine(3).stop()
      await deleteAndPurge(it)
      cluster.machine(4).kill()
      await cluster.machine(5).stop()
      await cluster.machine(3).start()
      await cluster.until(() => it.metadata.leader === 3)
      await cluster.machine(5).start()
      await it.produce('later')
      await lead(it, 3)
      assert.deepEqual(await recordsOfKey(it), [])
      assert.ok((await it.values()).includes('kept'))
    },
  ),

  'A backup from before the tombstone does not bring the value back': scenario(
    COMPACTED,
    async (it, cluster) => {
      const machine = cluster.machine(3)
      await it.produce(KEY)
      await it.caughtUp(3)
      await machine.stop()
      const backup = machine.disk.copy()
      await machine.start()
      await deleteAndPurge(it)
      await machine.stop()
      machine.disk = backup
      await machine.start()
      await lead(it, 3)
      assert.deepEqual(await recordsOfKey(it), [])
    },
  ),

  'A slow copy finishes although the leader keeps purging': scenario(
    {
      replicas: [1, 2],
      configs: EAGER,
      settings: { ...settings, 'leader.replication.throttled.rate': '2000' },
    },
    async (it, cluster) => {
      await it.produce(KEY)
      for (let i = 0; i < 6; i++) {
        await it.produce(String(i).repeat(4000))
        await cluster.sleep(400)
      }
      await alter(cluster, it.topic.name, { 'segment.bytes': String(2 ** 20) })
      let isMoved = false
      void it.moveTo([1, 2, 3]).then(() => (isMoved = true))
      await cluster.until(async () => {
        await deleteKey(it)
        await churn(it)
        return isMoved
      }, 40_000)
      await lead(it, 3)
      assert.ok(!(await recordsOfKey(it)).includes(KEY))
    },
  ),

  'Tombstones stay for as long as an archive holds older values': scenario(
    { settings, configs: TIERED },
    async (it, cluster) => {
      await it.produce(KEY)
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
      await alter(cluster, it.topic.name, { ...EAGER, 'remote.storage.enable': 'false' })
      await deleteKey(it)
      await churn(it)
      await lead(it, 2)
      assert.deepEqual(await recordsOfKey(it), ['tombstone'])
      const evicting = { ...TIERED, 'cleanup.policy': 'delete', 'local.retention.ms': '1000' }
      await alter(cluster, it.topic.name, evicting)
      await churn(it)
      await cluster.until(() => (it.replica(2)?.log.localStart ?? 0) > 1)
      // The compacted log has replaced the archive.
      assert.deepEqual(await recordsOfKey(it), ['tombstone'])
    },
  ),

  'Tombstones go once the archive is below the log start': scenario(
    { settings, configs: TIERED },
    async (it, cluster) => {
      await it.produce(KEY)
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 1)
      const policy = { 'cleanup.policy': 'compact,delete', 'remote.storage.enable': 'false' }
      await alter(cluster, it.topic.name, { ...EAGER, ...policy })
      const topics = [{ name: it.topic.name, partitions: [{ partitionIndex: 0, offset: 1 }] }]
      await cluster.client.call(1, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
      await deleteAndPurge(it)
    },
  ),

  'A deleted group offset stays deleted on a coordinator that was away': scenario(
    { settings: { ...settings, 'offsets.topic.num.partitions': '1' } },
    async ({ topic }, cluster) => {
      const { client } = cluster
      const ask = <T>(call: (broker: number) => Promise<T>): Promise<T> =>
        client.retry(async () => call(await client.coordinatorOf('gone')))
      const commit = (groupId: string): Promise<unknown> =>
        ask(async (broker) => {
          const topics = [{ name: topic.name, partitions: [{ committedOffset: 7 }] }]
          const body = { groupId, generationIdOrMemberEpoch: -1, topics }
          return succeeded(
            (await client.call(broker, Api.offsetCommit, 8, body)).topics[0]?.partitions[0],
          )
        })
      await commit('gone')
      await alter(cluster, OFFSETS_TOPIC, EAGER)
      const image = cluster.machine(1).broker.member.image()
      const topicId = must(image.topicByName(OFFSETS_TOPIC), 'The topic exists').id
      const it = new Scenario(cluster, { name: OFFSETS_TOPIC, topicId })
      await it.caughtUp(3)
      await cluster.machine(3).stop()
      await ask(async (broker) => {
        const { results } = await client.call(broker, Api.deleteGroups, 2, {
          groupsNames: ['gone'],
        })
        succeeded(results[0])
      })
      await cluster.until(async () => {
        await commit('other')
        await cluster.sleep(400)
        return [1, 2].every((id) => (it.replica(id)?.core.log.purgedTo ?? 0) > 0)
      })
      await cluster.machine(3).start()
      await lead(it, 3)
      const body = { groupId: 'gone', topics: [{ name: topic.name, partitionIndexes: [0] }] }
      const { topics } = await client.retry(async () =>
        succeeded(await client.call(3, Api.offsetFetch, 7, body)),
      )
      assert.equal(topics[0]?.partitions[0]?.committedOffset, -1)
    },
  ),
}
