// Tests the leader epochs of a topic that is deleted and created again.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { Api } from '../broker/requests.ts'
import { SimCluster } from '../simulator/cluster.ts'

/** The first two names share a floor. */
const NAMES = ['Aa', 'BB', 'other']

test.each([1, 3])('on %i broker(s), every partition starts above its predecessor', (brokers) =>
  SimCluster.run({ brokers }, async (cluster) => {
    const { client } = cluster
    const epochs = (name: string): number[] => {
      const topic = must(cluster.machine(1).broker.member.image().topicByName(name), 'The topic')
      return [...topic.partitions.values()].map(({ leaderEpoch }) => leaderEpoch)
    }
    const restart = async (): Promise<void> => {
      await Promise.all(cluster.machines.map((machine) => machine.stop()))
      await cluster.startAll()
      await cluster.sleep(5000)
    }
    await client.createTopic('Aa', { partitions: 3 })
    await restart()
    await client.createTopic('BB')
    const highest = Math.max(...epochs('Aa'))
    expect(highest).toBeGreaterThan(0)
    const topics = ['Aa', 'BB'].map((name) => ({ name }))
    await client.call(1, Api.deleteTopics, 6, { topics, timeoutMs: 5000 })
    await restart()
    for (const name of NAMES) {
      const topic = await client.createTopic(name)
      const grown = { topics: [{ name, count: 2, assignments: null }], timeoutMs: 5000 }
      await client.call(1, Api.createPartitions, 3, grown)
      const first = name === 'other' ? 0 : highest + 1
      expect(epochs(name), name).toEqual([first, first])
      expect(await client.produce(topic, ['x'], 1)).toBe(0)
      expect(await client.readAll(topic, 1)).toMatchObject([{ value: 'x' }])
    }
  }),
)
