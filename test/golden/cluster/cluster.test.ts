// Checks that the directories and the bucket of a released cluster open with every record, offset
// and setting, and that no replica counts as damaged. make.ts generates the files.
import { afterEach, describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { surveyCluster } from '../../../src/manage/client/admin/cluster.ts'
import { partitionHealth } from '../../../src/cluster/health/partition-health.ts'
import { batchOf, type Caller } from '../../broker/fixture.ts'
import { produce } from '../../broker/requests.ts'
import { defaultsOf, groupsOf, membersOf } from '../release/state.ts'
import { partitionState, refOf, topicStates } from '../release/state.ts'
import { GoldenCluster, IDS } from './golden.ts'

let golden: GoldenCluster
afterEach(() => golden.close())

/** Omits the hash of the tombstone's batch, in which each replica stamps its own delete horizon. */
const comparable = (topics: object): unknown =>
  JSON.parse(JSON.stringify(topics).replace(/("compacted".*?"31-31@0) \w+/, '$1'))

async function expectGoldenState(client: Caller): Promise<void> {
  const { defaults, topics, groups, members } = golden.state
  expect(await defaultsOf(client)).toEqual(defaults)
  // The upgrade gives the internal topic its own values of two settings.
  const offsets = must(topics['__consumer_offsets'], 'The cluster has committed offsets')
  const pinned = { 'replication.mode': 'majority', 'unclean.leader.election.enable': 'false' }
  const upgraded = { ...offsets, configs: { ...offsets.configs, ...pinned } }
  const expected = { ...topics, __consumer_offsets: upgraded }
  expect(comparable(await topicStates(client))).toEqual(comparable(expected))
  expect(await groupsOf(client, Object.keys(groups))).toEqual(groups)
  expect(await membersOf(client, Object.keys(members))).toEqual(members)
  expect(golden.errors).toEqual([])
}

async function wholeReplicas(): Promise<number> {
  const { address } = must(golden.brokers[0], 'A broker runs')
  const client = await Client.connect(address, new AbortController().signal)
  const survey = await surveyCluster(client).finally(() => client.close())
  return partitionHealth(survey).flatMap(({ partition, down, notWhole, damaged }) =>
    partition.copyset.filter((id) => ![...down, ...notWhole, ...damaged].includes(id)),
  ).length
}

describe.each(['stopped', 'killed'] as const)('a released cluster that was %s', (name) => {
  test('has every record, offset and setting after a reboot, on whole replicas', async () => {
    golden = new GoldenCluster(name)
    await expectGoldenState(await golden.open(IDS, 'another boot'))
    // The user topics have seven partitions, and the offsets topic has three.
    await expect.poll(wholeReplicas, { timeout: 60_000 }).toBe(10 * IDS.length)
  })

  // Two brokers can seal a partition only if both replicas are whole as they were stored.
  test.each(IDS)('serves everything without broker %i', async (absent) => {
    golden = new GoldenCluster(name)
    await expectGoldenState(await golden.open(IDS.filter((id) => id !== absent)))
  })

  test('continues sequences and offsets, and keeps them across a restart', async () => {
    golden = new GoldenCluster(name)
    const { producer, topics } = golden.state
    let client = await golden.open(IDS)
    const plain = refOf(golden.state, 'plain')
    const own = { producerId: producer.id, producerEpoch: 0, timestampMs: golden.clock.wallMs() }
    for (const step of [0, 1]) {
      const batch = batchOf(['twice'], { ...own, key: 'k', baseSequence: producer.sequence + step })
      expect((await produce(client, plain, batch)).baseOffset).toBe(producer.offset + step)
    }
    client = await golden.open(IDS)
    const { batches } = await partitionState(client, plain, 0)
    expect(batches.slice(0, -1)).toEqual(topics['plain']?.partitions[0]?.batches)
    expect(golden.errors).toEqual([])
  })
})
