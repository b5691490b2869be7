// Tests the probes of a rolling restart on a simulated cluster.
import { expect, test } from 'vitest'
import { quorumStateOf } from '../../src/broker/health/surveyor.ts'
import { SimCluster } from '../simulator/cluster.ts'
import { scenario } from './scenario.ts'

const notSynced = (cluster: SimCluster, id: number): Promise<string | null> =>
  cluster.machine(id).broker.probes.whyNotSynced()
const notStop = (cluster: SimCluster, id: number): Promise<string | null> =>
  cluster.machine(id).broker.probes.whyNotStop()
const synced = (cluster: SimCluster, id: number): Promise<void> =>
  cluster.until(async () => (await notSynced(cluster, id)) === null)

test.each(['majority', 'strong'])('A %s topic survives a roll that wipes every disk', (mode) =>
  scenario({ configs: { 'replication.mode': mode } }, async (it, cluster) => {
    for (let n = 0; n < 10; n++) await it.produce('x'.repeat(100_000))
    for (const machine of cluster.machines) {
      machine.kill()
      machine.wipe()
      await machine.start()
      await synced(cluster, machine.id)
    }
    expect(await it.values()).toHaveLength(10)
  })(),
)

test('quorumStateOf() finds a replaced disk, a vacant seat and a lagging voter', () =>
  SimCluster.run({}, async (cluster) => {
    await synced(cluster, 1)
    const { member } = cluster.machine(1).broker
    const status = await member.describeQuorum()
    const diskOf = (id: number) => cluster.machine(id).broker.member.diskId
    for (const change of [{ disk: 0 }, { isVoter: false }, { caughtUpAgoMs: 5000 }]) {
      const replicas = status.replicas.map((one) => (one.id === 2 ? { ...one, ...change } : one))
      expect(quorumStateOf({ ...status, replicas }, diskOf).caughtUp).toEqual([1, 3])
    }
    await cluster.machine(3).stop()
    await cluster.sleep(500)
    expect(await notStop(cluster, 1)).toBe('waiting for broker 3 to catch up')
  }))

test(
  'A follower that cannot reach its leader is ready but not in sync',
  scenario({ brokers: 5, replicas: [4, 5, 1] }, async (it, cluster) => {
    const [leader, follower] = [cluster.machine(4), cluster.machine(5)]
    await it.produce('a')
    await follower.stop()
    await it.produce('b')
    cluster.network.cut(leader.host, follower.host, true)
    await follower.start()
    await cluster.sleep(5000)
    expect(follower.broker.health.notReady).toBeNull()
    expect(await notSynced(cluster, 5)).not.toBeNull()
    expect(await notStop(cluster, 1)).toBe('waiting for broker 5 to catch up')
    cluster.heal()
    await synced(cluster, 5)
  }),
)

test(
  'A follower that lags for a moment stays in sync',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    await synced(cluster, 3)
    cluster.machine(3).pause()
    await it.produce('b')
    await cluster.sleep(400)
    expect(it.replica(1)?.monitor?.hasCaughtUp(3)).toBe(false)
    const reason = notStop(cluster, 1)
    await cluster.sleep(100)
    cluster.machine(3).resume()
    expect(await reason).toBeNull()
  }),
)

test(
  'A failed broker holds back stops and restarted brokers, and the others stay in sync',
  scenario({}, async (_, cluster) => {
    await synced(cluster, 2)
    expect(await notStop(cluster, 2)).toBeNull()
    cluster.machine(1).kill()
    await cluster.machine(3).stop()
    await cluster.sleep(3000)
    expect(await notStop(cluster, 2)).toBe('the controller does not respond')
    await cluster.machine(3).start()
    await cluster.sleep(5000)
    expect(await notSynced(cluster, 2)).toBeNull()
    expect(await notStop(cluster, 2)).toBe('waiting for broker 1 to catch up')
    expect(await notSynced(cluster, 3)).toBe('waiting for broker 1 to catch up')
    await cluster.machine(1).start()
    await synced(cluster, 3)
  }),
)

test(
  'A stopped broker without a vote or a replicated partition holds nothing back',
  scenario({ brokers: 4, replicas: [4] }, async (_, cluster) => {
    await cluster.machine(4).stop()
    expect(await notStop(cluster, 1)).toBeNull()
  }),
)

test(
  'A lone broker is in sync',
  scenario({ brokers: 1, replicas: [1] }, async (_, cluster) => {
    expect(await notSynced(cluster, 1)).toBeNull()
  }),
)
