// A hung process that wakes up after another one has taken its broker id.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Scenario } from '../../replication/scenario.ts'
import { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import type { Scenarios } from './support.ts'

const hasStopped = (old: Machine): boolean =>
  old.state === 'down' && /Another process has registered/.test(old.failure?.message ?? '')

/** Runs `steps` with a written partition on `replicas`. Brokers 1 to 3 are the voters. */
const withPartition =
  (
    brokers: number,
    replicas: number[],
    steps: (it: Scenario, cluster: SimCluster) => Promise<void>,
  ) =>
  (): Promise<void> =>
    SimCluster.run({ brokers }, async (cluster) => {
      await cluster.sleep(3000)
      const topic = await cluster.client.createTopic('orders', { replicas: [replicas] })
      const it = new Scenario(cluster, topic)
      await it.produce('a')
      await steps(it, cluster)
    })

function cut({ network }: SimCluster, side: readonly Machine[], rest: readonly Machine[]): void {
  for (const one of side) for (const other of rest) network.cut(one.host, other.host)
}

/** Asks `leader` for a write during ten seconds. None may succeed. */
async function expectNoWrite(it: Scenario, leader: number): Promise<void> {
  for (const untilMs = it.cluster.nowMs + 10_000; it.cluster.nowMs < untilMs;) {
    assert.notEqual(await it.codeOfProduce(leader, ['lost']).catch(() => -1), ErrorCode.NONE)
    await it.cluster.sleep(100)
  }
}

/** The scenarios of this file. */
export const REPLACED: Scenarios = {
  'A replaced follower completes no write quorum, and stops': withPartition(
    3,
    [2, 3, 1],
    async (it, cluster) => {
      const old = cluster.machine(1)
      old.pause()
      await cluster.replace(1, 2).start()
      await it.moveTo([2, 3, 1])
      await it.caughtUp(1)
      const leader = cluster.machine(await cluster.client.leaderOf(it.topic))
      const rest = cluster.machines.filter((machine) => machine !== leader)
      cut(cluster, [old, leader], rest)
      await cluster.sleep(5000)
      old.resume()
      await expectNoWrite(it, leader.id)
      assert.ok(hasStopped(old))
    },
  ),

  'A leader whose metadata lags refuses the predecessor of a follower that it has served':
    withPartition(6, [6, 5, 4], async (it, cluster) => {
      const [old, other, leader] = [cluster.machine(4), cluster.machine(5), cluster.machine(6)]
      const knownEpoch = (): number => must(leader.broker.member.image().broker(4), 'Known').epoch
      const before = knownEpoch()
      old.pause()
      // The leader keeps its session, but it can no longer write the metadata log.
      leader.disk.faults.fill('raft')
      await cluster.replace(4, 1).start()
      await cluster.until(() => it.replica(4)?.core.log.isIncomplete === false)
      assert.equal(knownEpoch(), before)
      const rest = cluster.machines.filter((machine) => machine !== leader)
      cut(cluster, [old, leader], [...rest, other])
      await cluster.sleep(5000)
      old.resume()
      await cluster.sleep(3000)
      assert.equal(it.replica(6)?.host.channels.to(4), undefined)
      assert.ok(hasStopped(old))
    }),

  'A replaced leader acknowledges nothing, and stops': withPartition(
    3,
    [1, 2, 3],
    async (it, cluster) => {
      const old = cluster.machine(1)
      const leader = must(it.replica(1)?.leader, 'Broker 1 leads')
      old.pause()
      await cluster.replace(1, 2).start()
      await it.produce('b')
      old.resume()
      await cluster.until(() => hasStopped(old), 10_000)
      assert.equal(leader.offsets.highWatermark, 1)
      assert.deepEqual(await it.values(), ['a', 'b'])
    },
  ),

  'A replaced voter elects no controller, even if its successor has a copy of its disk':
    withPartition(3, [2, 3], async (_, cluster) => {
      const [old, second, third] = [cluster.machine(1), cluster.machine(2), cluster.machine(3)]
      old.pause()
      const successor = cluster.replace(1, 2)
      successor.disk = old.disk.copy()
      await successor.start()
      await cluster.sleep(1000)
      cut(cluster, [old, second], [successor, third])
      await cluster.sleep(5000)
      old.resume()
      for (let i = 0; i < 100; i++) {
        await cluster.sleep(100)
        assert.equal(second.broker.member.controllerId, -1)
      }
      assert.ok(hasStopped(old))
    }),

  'A process that hung while it started does not take its id back': withPartition(
    3,
    [2, 3, 1],
    async (it, cluster) => {
      const old = cluster.machine(1)
      await old.stop()
      let hasPaused = false
      // A broker writes this file after it has read the metadata and before it registers.
      old.disk.faults.plan(({ path }) => {
        if (path.startsWith('replicas.json.') && !hasPaused) old.pause()
        hasPaused ||= old.state === 'paused'
        return null
      })
      const starting = old.start().catch(() => undefined)
      await cluster.until(() => old.state === 'paused')
      const successor = cluster.replace(1, 2)
      await successor.start()
      await it.produce('b')
      old.resume()
      await starting
      await cluster.sleep(5000)
      assert.ok(hasStopped(old))
      assert.equal(successor.state, 'running')
    },
  ),
}
