// Failure detection and controller failover, in virtual time.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { controllerOf, create, followerOf, memberOf, settled } from './support.ts'

type Fault = (cluster: SimCluster, victim: Machine) => void

const FAULTS: readonly (readonly [name: string, minMs: number, maxMs: number, Fault])[] = [
  ['killed', 0, 100, (_, victim) => victim.kill()],
  ['stopped', 0, 100, (_, victim) => void victim.stop()],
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
