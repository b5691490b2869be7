// The offsets topic under defaults that would let it lose commits.
import assert from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { OFFSETS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { Settings } from '../../../src/config/settings.ts'
import { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'
import { alter } from './support.ts'

const WEAK = {
  'default.replication.mode': 'available',
  'default.ack.after': 'memory',
  'unclean.leader.election.enable': 'true',
}

const withOffsets =
  (settings: Record<string, string>, steps: (cluster: SimCluster) => Promise<void>) =>
  (): Promise<void> =>
    SimCluster.run({ settings }, async (cluster) => {
      await cluster.sleep(3000)
      await cluster.client.retry(() => cluster.client.coordinatorOf('group'))
      await steps(cluster)
    })

/** Checks the topic as a broker with weak defaults sees it. Returns its leader epoch. */
function expectDurable(cluster: SimCluster, write = 2): number {
  const topic = must(cluster.machine(1).broker.member.image().topicByName(OFFSETS_TOPIC), 'Exists')
  const { quorum, leaderEpoch } = must(topic.partitions.get(0), 'The topic has a partition')
  const values = new Settings(new Map(Object.entries(WEAK))).topic(topic.configs)
  assert.deepEqual(quorum, { write, seal: 4 - write })
  assert.equal(values.ackAfter, 'fsync')
  assert.equal(values.allowsUncleanElection, false)
  return leaderEpoch
}

/** The scenarios of this file. */
export const INTERNAL: Scenarios = {
  'The offsets topic inherits no weak startup default': withOffsets(WEAK, async (cluster) => {
    await cluster.sleep(2000)
    assert.equal(expectDurable(cluster), 0)
  }),

  'The offsets topic inherits no weak dynamic default, even without its overrides': withOffsets(
    {},
    async (cluster) => {
      await alter(cluster, '', WEAK)
      await alter(cluster, OFFSETS_TOPIC, { 'ack.after': null, 'replication.mode': null })
      await cluster.sleep(2000)
      assert.equal(expectDurable(cluster), 0)
    },
  ),

  'The offsets topic inherits a strong default': withOffsets(
    { 'default.replication.mode': 'strong' },
    async (cluster) => {
      await cluster.sleep(100)
      expectDurable(cluster, 3)
    },
  ),
}
