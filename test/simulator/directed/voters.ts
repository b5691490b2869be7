// Scenarios of clusters that may have five voters.
import { deepStrictEqual, strictEqual } from 'node:assert'
import { HEALING_LEVEL } from '../../../src/cluster/decide/features.ts'
import { STRATALOG_FEATURE } from '../../../src/base/version.ts'
import { SimCluster } from '../cluster.ts'
import { controllerOf, create, followerOf, memberOf } from '../../cluster/member/support.ts'
import type { Scenarios } from './support.ts'

const votersOf = (cluster: SimCluster): readonly number[] => memberOf(controllerOf(cluster)).voters

async function expectVoters(cluster: SimCluster, count: number): Promise<void> {
  await cluster.sleep(5000)
  strictEqual(votersOf(cluster).length, count)
}

const losingHost = (hosts: string, voters: number) => (): Promise<void> =>
  SimCluster.run(
    { brokers: hosts.length, settings: (id) => ({ 'host.label': hosts.charAt(id - 1) }) },
    async (cluster) => {
      await expectVoters(cluster, voters)
      for (const machine of cluster.machines) if (hosts[machine.id - 1] === 'a') machine.powerCut()
      strictEqual(await create(cluster.machine(hosts.length), 'proof'), 0)
    },
  )

/** The scenarios by title. */
export const VOTER_SCENARIOS: Scenarios = {
  'Five new brokers survive the loss of any two': async () => {
    for (const lost of [
      [1, 2],
      [1, 5],
      [2, 3],
      [4, 5],
    ]) {
      await SimCluster.run({ brokers: 5 }, async (cluster) => {
        for (const id of lost) cluster.machine(id).powerCut()
        await cluster.until(() => cluster.running.some((one) => memberOf(one).isController))
        strictEqual(await create(followerOf(cluster), 'proof'), 0)
      })
    }
  },

  'The voters follow a cluster that grows, drains and loses brokers': () =>
    SimCluster.run({ settings: { 'broker.replacement.delay.ms': '20000' } }, async (cluster) => {
      await cluster.join()
      await expectVoters(cluster, 3)
      await cluster.join()
      await expectVoters(cluster, 5)
      const { controller } = memberOf(cluster.machine(5))
      await controller.drainBroker(1, true)
      await expectVoters(cluster, 3)
      strictEqual(votersOf(cluster).includes(1), false)
      await controller.drainBroker(1, false)
      await expectVoters(cluster, 5)
      for (const id of [1, 2]) cluster.machine(id).kill()
      await expectVoters(cluster, 5)
      await cluster.sleep(20_000)
      deepStrictEqual(votersOf(cluster), [3, 4, 5])
      await cluster.startAll()
      await expectVoters(cluster, 5)
    }),

  'Five voters survive two lost disks at once': () =>
    SimCluster.run({ brokers: 5 }, async (cluster) => {
      await create(cluster.machine(1), 'kept')
      for (const id of [1, 2]) cluster.machine(id).wipe()
      await cluster.startAll()
      await expectVoters(cluster, 5)
      for (const id of [3, 4]) cluster.machine(id).kill()
      strictEqual(await create(cluster.machine(1), 'proof'), 0)
      deepStrictEqual(memberOf(cluster.machine(1)).image().topicNames(), ['kept', 'proof'])
    }),

  'Five brokers keep three voters until the feature level is finalized': () =>
    SimCluster.run(
      { brokers: 5, settings: { 'auto.feature.upgrade.enable': 'false' } },
      async (cluster) => {
        await expectVoters(cluster, 3)
        const update = { name: STRATALOG_FEATURE, level: HEALING_LEVEL }
        await memberOf(cluster.machine(1)).controller.updateFeatures([update], false)
        await expectVoters(cluster, 5)
      },
    ),

  'metadata.voters.max keeps three voters': () =>
    SimCluster.run({ brokers: 5, settings: { 'metadata.voters.max': '3' } }, (cluster) =>
      expectVoters(cluster, 3),
    ),

  'Three machines with three cores each survive the loss of one': losingHost('aaabbbccc', 5),
  'Five brokers, three of them on one machine, survive its loss': losingHost('aaabc', 3),
}
