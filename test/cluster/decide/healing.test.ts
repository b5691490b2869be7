// Tests that a simulated cluster carries out the reconciler's decisions without an operator.
import { expect, test } from 'vitest'
import { holdersOf } from '../../../src/cluster/image.ts'
import { scenario } from '../../replication/scenario.ts'

test(
  'A spare replaces an absent broker, and the partition survives another failure',
  scenario(
    { brokers: 4, settings: { 'broker.replacement.delay.ms': '5000' } },
    async (it, cluster) => {
      await it.produce('a')
      cluster.machine(3).kill()
      await cluster.sleep(3000)
      expect(holdersOf(it.metadata)).toEqual([1, 2, 3])
      await cluster.sleep(8000)
      expect(holdersOf(it.metadata)).toEqual([1, 2, 4])
      cluster.machine(1).kill()
      await it.produce('b')
      expect(await it.values()).toEqual(['a', 'b'])
    },
  ),
)

test(
  'Leadership returns to a restarted broker after the check interval',
  scenario(
    { settings: { 'leader.imbalance.check.interval.seconds': '5' } },
    async (it, cluster) => {
      await it.produce('a')
      cluster.machine(1).kill()
      await it.produce('b')
      await cluster.machine(1).start()
      await cluster.sleep(3000)
      expect(it.metadata.leader).not.toBe(1)
      await cluster.sleep(6000)
      expect(it.metadata.leader).toBe(1)
      expect(await it.values()).toEqual(['a', 'b'])
    },
  ),
)

test(
  'With unclean elections the last replica continues, and the others rejoin',
  scenario(
    { brokers: 5, replicas: [4, 5, 1], configs: { 'unclean.leader.election.enable': 'true' } },
    async (it, cluster) => {
      await it.produce('a')
      await it.caughtUp(1)
      for (const id of [4, 5]) cluster.machine(id).kill()
      await it.produce('b')
      expect(it.metadata.copyset).toEqual([1])
      for (const id of [4, 5]) await cluster.machine(id).start()
      await cluster.sleep(3000)
      expect(it.metadata).toMatchObject({ copyset: [4, 5, 1], unsettled: null, acceptsLoss: false })
      expect(await it.values()).toEqual(['a', 'b'])
    },
  ),
)
