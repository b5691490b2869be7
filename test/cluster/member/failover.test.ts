// Failure detection and controller failover, in virtual time.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { controllerOf, create, followerOf, memberOf, settled } from './support.ts'

type Fault = (cluster: SimCluster, victim: Machine) => void

const FAULTS: readonly (readonly [name: string, minMs: number, maxMs: number, Fault])[] = [
  ['killed', 0, 100, (_, victim) => victim.kill()],
  ['stopped', 0, 1000, (_, victim) => void victim.stop()],
  ['paused', 1000, 2500, (_, victim) => victim.pause()],
  ['cut off', 1000, 2500, (cluster, { id }) => cluster.isolate([id])],
  ['unable to receive', 1000, 2500, (cluster, { id }) => cluster.isolate([id], 'inbound')],
  ['unable to send', 1000, 2500, (cluster, { id }) => cluster.isolate([id], 'outbound')],
]

for (const [role, pick] of [
  ['controller', controllerOf],
  ['follower', followerOf],
] as const) {
  test.each(FAULTS)(
    `a ${role} that is %s loses its partitions in %i to %i ms`,
    (_, minMs, maxMs, inject) =>
      SimCluster.run({ brokers: 4 }, async (cluster) => {
        expect(await create(followerOf(cluster), 'orders', 4, 3)).toBe(0)
        for (let round = 0; round < 3; round++) {
          await cluster.sleep(1000 + 77 * round)
          const victim = pick(cluster)
          const { term } = await memberOf(victim).describeQuorum()
          const others = cluster.running.filter((machine) => machine !== victim)
          const startMs = cluster.nowMs
          cluster.logs.length = 0
          inject(cluster, victim)
          await cluster.until(() =>
            others.every((other) => !memberOf(other).image().isLive(victim.id)),
          )
          expect(cluster.nowMs - startMs).toBeGreaterThanOrEqual(minMs)
          expect(cluster.nowMs - startMs).toBeLessThan(maxMs)
          for (const other of others) {
            memberOf(other)
              .image()
              .forEachPartition(({ leader }) =>
                expect(others.map(({ id }) => id)).toContain(leader),
              )
          }
          await cluster.sleep(3000)
          if (victim.state !== 'down') expect(memberOf(victim).hasLease).toBe(false)
          cluster.heal()
          victim.resume()
          await cluster.startAll()
          await settled(cluster, [1, 2, 3])
          const elections = (await memberOf(victim).describeQuorum()).term - term
          expect(elections).toBe(role === 'controller' ? 1 : 0)
          const fenced = cluster.logged('fenced a broker').map(({ fields }) => fields['broker'])
          expect(fenced.filter((id) => id !== victim.id)).toEqual([])
        }
      }),
  )
}

/** Runs `disturb` on three brokers and expects neither an election nor a fencing. */
const expectCalm = (disturb: (cluster: SimCluster) => Promise<void>): Promise<void> =>
  SimCluster.run({}, async (cluster) => {
    await settled(cluster, [1, 2, 3])
    cluster.logs.length = 0
    await disturb(cluster)
    await cluster.sleep(3000)
    expect([...cluster.logged('elected'), ...cluster.logged('fenced')]).toEqual([])
  })

test('a pause of one second causes no failover', () =>
  expectCalm(async (cluster) => {
    for (let round = 0; round < 30; round++) {
      const machine = cluster.machine(1 + (round % 3))
      machine.pause()
      await cluster.sleep(1000)
      machine.resume()
      await cluster.sleep(300 + 17 * round)
    }
  }))

test("a broker does not take its own pause for its peers' silence", () =>
  expectCalm(async (cluster) => {
    for (const machine of cluster.machines) machine.pause()
    await cluster.sleep(60_000)
    for (const machine of cluster.machines) machine.resume()
  }))

test('heartbeats and their replies do not wait for the disk', () =>
  expectCalm(async (cluster) => {
    for (const { disk } of cluster.machines) disk.stall()
    const created = create(followerOf(cluster), 'orders')
    await cluster.sleep(5000)
    for (const { disk } of cluster.machines) disk.wake()
    expect(await created).toBe(0)
  }))

test('a reset connection between living brokers causes no failover', () =>
  expectCalm(async (cluster) => {
    cluster.network.reset(controllerOf(cluster).host, followerOf(cluster).host)
    expect(await create(followerOf(cluster), 'orders')).toBe(0)
  }))

test.each([
  ['controller', controllerOf],
  ['follower', followerOf],
])('a %s with a full disk is fenced until it has space', (_, pick) =>
  SimCluster.run({}, async (cluster) => {
    const victim = pick(cluster)
    const other = cluster.machine(1 + (victim.id % 3))
    const free = victim.disk.faults.fill('')
    const startMs = cluster.nowMs
    expect(await create(other, 'orders')).toBe(0)
    expect(cluster.nowMs - startMs).toBeLessThan(2500)
    await cluster.until(() => !memberOf(other).image().isLive(victim.id))
    expect(cluster.logged('free some disk space')).not.toEqual([])
    free()
    await settled(cluster, [1, 2, 3])
    expect(memberOf(victim).image().topicNames()).toEqual(['orders'])
  }),
)

test('a controller whose disk hangs is replaced', () =>
  SimCluster.run({}, async (cluster) => {
    const victim = controllerOf(cluster)
    victim.disk.stall()
    expect(await create(followerOf(cluster), 'orders')).toBe(0)
    expect(controllerOf(cluster)).not.toBe(victim)
    victim.disk.wake()
    await settled(cluster, [1, 2, 3])
  }))

test('a fenced broker is not ready', () =>
  SimCluster.run({}, async (cluster) => {
    const { broker } = followerOf(cluster)
    const states: (string | null)[] = []
    broker.member.subscribe(() => states.push(broker.health.notReady))
    await memberOf(controllerOf(cluster)).controller.setFenced(broker.member.identity, true)
    await cluster.sleep(500)
    expect(states).toContain('fenced')
    expect(broker.health.notReady).toBeNull()
  }))

test('a broker that has just caught up is not isolated before its first heartbeat', () =>
  SimCluster.run({ brokers: 3 }, async (cluster) => {
    for (let round = 0; round < 5; round++) {
      await cluster.sleep(1000 + 37 * round)
      const victim = followerOf(cluster)
      victim.kill()
      await victim.start()
      expect(memberOf(victim).isIsolatedFor(3000)).toBe(false)
    }
  }))
