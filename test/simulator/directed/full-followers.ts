// Brokers whose free space is below the reserve, so that they accept no records.
import assert from 'node:assert/strict'
import type { Scenario } from '../../replication/scenario.ts'
import { scenario } from '../../replication/scenario.ts'
import type { Scenarios } from './support.ts'
import { alter } from './support.ts'

const OPTIONS = {
  settings: { 'log.segment.bytes': '4000', 'log.retention.check.interval.ms': '500' },
}

const RESERVED = {
  settings: { ...OPTIONS.settings, 'disk.reserve.bytes': String(16 << 20) },
  brokers: 4,
  replicas: [1, 2, 4],
}

async function write(it: Scenario, count: number): Promise<void> {
  for (let i = 0; i < count; i++) await it.produce('x'.repeat(3000))
}

/** Restarts a broker with a reserve above the size of its disk. */
async function fill({ cluster }: Scenario, id: number): Promise<void> {
  const machine = cluster.machine(id)
  await machine.stop()
  machine.settings['disk.reserve.bytes'] = String(2 ** 50)
  await machine.start()
  await cluster.sleep(3000)
}

const segmentsOf = ({ cluster, topic }: Scenario, id: number): number =>
  cluster.machine(id).files.list(topic.topicId, /\.seg$/).length

async function expectFreed(it: Scenario, id: number, limit = 'retention.bytes'): Promise<void> {
  assert.ok(segmentsOf(it, id) >= 9)
  await alter(it.cluster, it.topic.name, { [limit]: '4000' })
  await it.cluster.until(() => segmentsOf(it, id) <= 3, 20_000)
}

/** The scenarios of this file. */
export const FULL_FOLLOWERS: Scenarios = {
  'A lower retention frees space on a full follower': scenario(OPTIONS, async (it) => {
    await write(it, 10)
    await fill(it, 3)
    await expectFreed(it, 3)
  }),

  'A lower retention frees space on a follower that has no byte left': scenario(
    RESERVED,
    async (it, cluster) => {
      const machine = cluster.machine(4)
      await write(it, 10)
      await cluster.sleep(3000)
      machine.disk.leaveFree(0)
      await expectFreed(it, 4)
      machine.disk.leaveFree(2 ** 30)
      await cluster.sleep(3000)
      assert.equal(machine.files.list(/space$/).length, 1)
      machine.kill()
      await machine.start()
      await it.caughtUp(4)
      assert.equal(it.replica(4)?.log.logStart, it.replica(1)?.log.logStart)
      assert.deepEqual(cluster.logged('damaged'), [])
    },
  ),

  'A lower retention frees space on a former leader that has no byte left': scenario(
    { ...RESERVED, replicas: [4, 1, 2] },
    async (it, cluster) => {
      await write(it, 10)
      cluster.machine(4).disk.leaveFree(1 << 20)
      await cluster.sleep(20_000)
      cluster.machine(4).disk.leaveFree(0)
      await expectFreed(it, 4)
    },
  ),

  'Retention frees space on a sole replica that has no byte left': scenario(
    { ...RESERVED, replicas: [4], configs: { 'retention.ms': '10000' } },
    async (it, cluster) => {
      await write(it, 10)
      await cluster.sleep(3000)
      assert.ok(segmentsOf(it, 4) >= 9)
      cluster.machine(4).disk.leaveFree(0)
      await cluster.until(() => segmentsOf(it, 4) <= 3, 20_000)
    },
  ),

  'A lower local retention frees space on a follower that has no byte left': scenario(
    {
      ...RESERVED,
      configs: {
        'remote.storage.enable': 'true',
        'tier.upload.max.lag.ms': '1000',
        'local.retention.bytes': '1000000',
      },
    },
    async (it, cluster) => {
      await write(it, 10)
      await cluster.sleep(10_000)
      cluster.machine(4).disk.leaveFree(0)
      await expectFreed(it, 4, 'local.retention.bytes')
    },
  ),

  'An idle follower without ballast deletes its segments once it has room': scenario(
    RESERVED,
    async (it, cluster) => {
      const { disk, files } = cluster.machine(4)
      await write(it, 10)
      await cluster.sleep(3000)
      files.remove(files.last(/space$/))
      disk.leaveFree(0)
      await alter(cluster, it.topic.name, { 'retention.bytes': '4000' })
      await cluster.sleep(20_000)
      assert.ok(segmentsOf(it, 4) >= 9)
      disk.leaveFree(4 << 20)
      await cluster.until(() => segmentsOf(it, 4) <= 3, 20_000)
    },
  ),

  'A full follower drops a log that retention has overtaken, and catches up later': scenario(
    OPTIONS,
    async (it, cluster) => {
      await write(it, 10)
      await fill(it, 3)
      await write(it, 10)
      await expectFreed(it, 3)
      await cluster.machine(3).stop()
      cluster.machine(3).settings['disk.reserve.bytes'] = '0'
      await cluster.machine(3).start()
      await it.caughtUp(3)
    },
  ),

  'A follower that has no byte left drops a sole segment that retention has overtaken': scenario(
    { ...RESERVED, settings: { ...RESERVED.settings, 'log.segment.bytes': String(3 << 20) } },
    async (it, cluster) => {
      const writeLarge = async (count: number): Promise<void> => {
        for (let i = 0; i < count; i++) await it.produce('x'.repeat(500_000))
      }
      await writeLarge(5)
      await cluster.sleep(3000)
      const { disk, files } = cluster.machine(4)
      const path = files.last(/\.seg$/)
      // The connections must time out, or they would deliver the records later.
      cluster.isolate([4])
      await cluster.sleep(60_000)
      await writeLarge(9)
      await alter(cluster, it.topic.name, { 'retention.bytes': '4000' })
      await cluster.until(() => (it.replica(1)?.log.logStart ?? 0) > 5)
      assert.ok(disk.has(path))
      disk.leaveFree(0)
      await cluster.sleep(3000)
      cluster.heal()
      await cluster.until(() => !disk.has(path), 20_000)
    },
  ),

  'Retention frees a full follower without which the epoch cannot open': scenario(
    { ...OPTIONS, replicas: [1, 2] },
    async (it, cluster) => {
      await write(it, 10)
      await fill(it, 2)
      await cluster.until(() => it.replica(1)?.view.isOpen === true)
      await cluster.client.produceTo(1, it.topic, ['uncommitted'], { acks: 1 })
      // The next epoch starts after the record that the follower lacks.
      await alter(cluster, it.topic.name, { 'ack.after': 'write' })
      await expectFreed(it, 2)
    },
  ),
}
