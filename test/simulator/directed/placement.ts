// Scenarios in which a host or rack fails and returns. Brokers 1 and 4 share one.
import { deepStrictEqual, strictEqual } from 'node:assert'
import { decodeEntry } from '../../../src/cluster/records.ts'
import { atOnce } from '../../../src/base/slices.ts'
import { decodeSnapshot, encodeBucketSnapshot } from '../../../src/cluster/snapshot.ts'
import { Api } from '../../broker/authorization/secured.ts'
import type { Scenario, ScenarioOptions } from '../../replication/scenario.ts'
import { scenario } from '../../replication/scenario.ts'
import { controllerOf, memberOf } from '../../cluster/member/support.ts'
import type { Scenarios } from './support.ts'

const DELAY_MS = 5000

const sharing = (label: 'host.label' | 'broker.rack'): ScenarioOptions => ({
  brokers: 4,
  settings: (id) => ({
    [label]: 'abca'.charAt(id - 1),
    'broker.replacement.delay.ms': String(DELAY_MS),
  }),
})

const restsOn = (it: Scenario, ids: string): Promise<void> =>
  it.cluster.until(() => {
    const { copyset, previousReplicas } = it.metadata
    return previousReplicas === null && copyset.toSorted().join('') === ids
  })

async function loseThird(it: Scenario): Promise<void> {
  await it.produce('a')
  it.cluster.machine(3).powerCut()
  await restsOn(it, '124')
  await it.produce('b')
}

const returning = (label: 'host.label' | 'broker.rack') =>
  scenario(sharing(label), async (it, cluster) => {
    await loseThird(it)
    await cluster.machine(3).start()
    await restsOn(it, '123')
    cluster.machine(1).kill()
    deepStrictEqual(await it.values(), ['a', 'b'])
  })

/** The scenarios by title. */
export const PLACEMENT_SCENARIOS: Scenarios = {
  'Replicas separate when a host returns': returning('host.label'),
  'Replicas separate when a rack returns': returning('broker.rack'),

  'Replicas separate although every broker has restarted from a snapshot': scenario(
    sharing('host.label'),
    async (it, cluster) => {
      await loseThird(it)
      for (const machine of cluster.machines)
        machine.settings['metadata.log.max.record.bytes.between.snapshots'] = '1'
      for (let round = 0; round < 2; round++) {
        for (const machine of cluster.machines) machine.kill()
        await cluster.startAll()
      }
      await restsOn(it, '123')
    },
  ),

  'A host that keeps failing gets no replicas': scenario(
    sharing('host.label'),
    async (it, cluster) => {
      await loseThird(it)
      for (let round = 0; round < 5; round++) {
        await cluster.machine(3).start()
        await cluster.sleep(DELAY_MS - 2000)
        deepStrictEqual(it.metadata.replicas, [1, 2, 4])
        cluster.machine(3).kill()
      }
    },
  ),

  "An operator's assignment stays on a shared host": scenario(
    sharing('host.label'),
    async (it, cluster) => {
      await loseThird(it)
      await it.moveTo([1, 2, 4])
      await cluster.machine(3).start()
      await cluster.sleep(4 * DELAY_MS)
      deepStrictEqual(it.metadata.replicas, [1, 2, 4])
    },
  ),

  'Older tools and gateways get no movable replicas, which they could not decode': scenario(
    sharing('host.label'),
    async (it, cluster) => {
      await loseThird(it)
      deepStrictEqual(it.metadata.movable, [4])
      const image = decodeSnapshot(
        atOnce(encodeBucketSnapshot(memberOf(controllerOf(cluster)).image())),
      )
      strictEqual(image.partition(it.topic.topicId, 0)?.movable, undefined)
      const { metadata } = await cluster.client.call(1, Api.describeReplicas, 0, {
        includeMetadata: true,
      })
      deepStrictEqual(
        decodeEntry(metadata).filter((record) => 'movable' in record),
        [],
      )
    },
  ),
}
