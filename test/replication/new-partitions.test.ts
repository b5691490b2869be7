// Failovers of a partition that broker 5 has not received yet.
import { expect, test } from 'vitest'
import { SimCluster } from '../simulator/cluster.ts'
import { Scenario } from './scenario.ts'

const HALTED = 'too few whole replicas respond'

/** Brokers 1 to 3 are the voters, so they can lose two other brokers and keep a controller. */
const run = (steps: (cluster: SimCluster) => Promise<void>, settings = {}) =>
  SimCluster.run({ settings }, async (cluster) => {
    await cluster.sleep(3000)
    await cluster.join()
    await cluster.join()
    await cluster.sleep(3000)
    await steps(cluster)
  })

/** Creates a partition that broker 4 leads, and writes one record. */
async function create(cluster: SimCluster): Promise<Scenario> {
  const topic = await cluster.client.createTopic('orders', { replicas: [[4, 2, 5]] })
  const it = new Scenario(cluster, topic)
  await it.produce('a')
  return it
}

const fenced = (cluster: SimCluster, id: number): Promise<void> =>
  cluster.until(() => !cluster.machine(1).broker.member.image().isLive(id))

test.each(['kill', 'powerCut', 'stop'] as const)(
  'A member that was down since the creation (%s) counts in a seal',
  (fault) =>
    run(async (cluster) => {
      await cluster.machine(5)[fault]()
      await fenced(cluster, 5)
      const it = await create(cluster)
      cluster.machine(4).wipe()
      await cluster.machine(5).start()
      await it.produce('b')
      expect(await it.values()).toEqual(['a', 'b'])
      expect(cluster.logged('may be lost')).toEqual([])
    }),
)

test('A member that was cut off at the creation counts in a seal', () =>
  run(async (cluster) => {
    cluster.isolate([5])
    const it = await create(cluster)
    cluster.machine(4).wipe()
    cluster.heal()
    await it.produce('b')
    expect(await it.values()).toEqual(['a', 'b'])
  }))

test.each([false, true])(
  'A member whose snapshot hides an acknowledged record does not count (compacted metadata: %s)',
  (isCompacted) =>
    run(
      async (cluster) => {
        const member = cluster.machine(5)
        member.pause()
        await fenced(cluster, 5)
        const snapshot = member.disk.copy()
        // The counter on the disk stands still, so the voters cannot recognize the snapshot by it.
        member.disk.faults.plan(({ kind, path }) =>
          kind === 'write' && path.startsWith('meta.json') ? 'ENOSPC' : null,
        )
        cluster.network.cut('b4', 'b2')
        const creating = create(cluster)
        await cluster.sleep(500)
        member.resume()
        await creating
        member.kill()
        await fenced(cluster, 5)
        for (let i = 0; i < 40; i++) await cluster.client.createTopic(`t${i}`, { replicas: [[3]] })
        member.disk = snapshot
        cluster.machine(4).kill()
        // A new controller cannot tell that the disk is outdated.
        await cluster.machine(1).stop()
        await cluster.machine(1).start()
        await member.start()
        await cluster.until(() => cluster.logged(HALTED).length > 0)
        expect(cluster.logged('may be incomplete')).toEqual([])
      },
      isCompacted ? { 'metadata.log.max.record.bytes.between.snapshots': '1024' } : {},
    ),
)

test('A fenced member acknowledges nothing for a partition that it has never held', () =>
  run(async (cluster) => {
    const { member } = cluster.machine(5).broker
    await member.leave()
    const it = await create(cluster)
    await cluster.sleep(2000)
    expect(it.replica(5)?.core.log.lastEpoch).toBe(-1)
    await cluster.machine(1).broker.member.controller.setFenced(member.identity, false)
    await cluster.until(() => it.replica(5)?.core.log.end === 1, 1000)
  }))
