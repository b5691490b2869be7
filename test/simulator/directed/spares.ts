// Partitions that need every member, and therefore a spare broker once one is gone for good.
import assert from 'node:assert/strict'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { scenario } from '../../replication/scenario.ts'
import type { ScenarioOptions } from '../../replication/scenario.ts'
import type { Scenarios } from './support.ts'

const SOON = { 'broker.replacement.delay.ms': '8000' }
const ALL_THREE = { brokers: 4, settings: SOON, configs: { 'min.insync.replicas': '3' } }

const replacesLeader = (options: ScenarioOptions): (() => Promise<void>) =>
  scenario(options, async (it, cluster) => {
    await it.produce('a')
    const { write } = it.metadata.quorum
    cluster.machine(1).kill()
    await cluster.sleep(7000)
    assert.equal(it.metadata.quorum.write, write)
    await it.produce('b')
    assert.equal(it.metadata.quorum.write, write)
    assert.deepEqual(await it.values(), ['a', 'b'])
    assert.deepEqual(cluster.logged('may be lost'), [])
  })

/** The scenarios of this file. */
export const SPARES: Scenarios = {
  'A spare replaces the dead leader of two replicas': replacesLeader({
    replicas: [1, 2],
    settings: SOON,
  }),
  'A spare replaces a dead leader with min.insync.replicas=3': replacesLeader(ALL_THREE),
  'A spare replaces a dead leader with write.quorum=3': replacesLeader({
    ...ALL_THREE,
    configs: { 'write.quorum': '3' },
  }),

  'A spare replaces a dead follower that a write waits for': scenario(
    ALL_THREE,
    async (it, cluster) => {
      await it.produce('a')
      cluster.machine(3).powerCut()
      assert.notEqual(await it.codeOfProduce(1, ['b']).catch(() => -1), ErrorCode.NONE)
      await it.produce('c')
      assert.deepEqual(await it.values(), ['a', 'b', 'c'])
    },
  ),

  'The survivor of two replicas continues alone once the topic has one replica': scenario(
    { replicas: [1, 2] },
    async (it, cluster) => {
      await it.produce('a')
      cluster.machine(1).kill()
      await cluster.until(() => it.metadata.leader === 2)
      await it.moveTo([2])
      assert.deepEqual(await it.values(), ['a'])
    },
  ),
}
