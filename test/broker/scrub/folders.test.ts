// A running broker survives the deletion of a whole folder, and gets its files back.
import { describe, expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { CLEAN, MANUAL, fill, scrub, scrubAll } from './support.ts'

const FOLDERS: Readonly<Record<string, (topicId: string) => string>> = {
  'the journal': () => 'journal',
  'the metadata log': () => 'raft',
  'all topics': () => 'topics',
  'a topic': (topicId) => `topics/${topicId}`,
  'a partition': (topicId) => `topics/${topicId}/0`,
}

describe.each([
  ['an idle', 20],
  ['a busy', 40],
])('On %s broker', (_, count) => {
  test.each(Object.entries(FOLDERS))('the folder of %s comes back', (_, folder) =>
    SimCluster.run({ brokers: 3, settings: MANUAL }, async (cluster) => {
      const topic = await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]] })
      await fill(cluster, topic, 20)
      const machine = cluster.machine(2)
      machine.files.removeDirectory(folder(topic.topicId))
      await fill(cluster, topic, count, 20)
      expect(machine.failure).toBeNull()
      await scrub(cluster, 2).finally(() => expect(machine.failure).toBeNull())
      await cluster.sleep(5000)
      expect(machine.failure).toBeNull()
      expect(await scrubAll(cluster)).toEqual(CLEAN)
      expect(machine.telemetry.metric('stratalog_damage_unrepairable_total')).toBe(0)
      machine.powerCut()
      await machine.start()
      await cluster.sleep(5000)
      expect(await scrubAll(cluster)).toEqual(CLEAN)
      expect(cluster.logged('incomplete')).toEqual([])
    }),
  )
})

test.each(['sidecar', 'partition'])('A broker stops cleanly after its %s was deleted', (what) =>
  SimCluster.run({ brokers: 3, settings: MANUAL }, async (cluster) => {
    const topic = await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]] })
    const machine = cluster.machine(2)
    await fill(cluster, topic, 2)
    await machine.stop()
    await machine.start()
    await fill(cluster, topic, 3, 2)
    if (what === 'sidecar') machine.files.remove(machine.files.last(topic.topicId, '.tail'))
    else machine.files.removeDirectory(`topics/${topic.topicId}/0`)
    await fill(cluster, topic, 4, 3)
    await machine.stop()
    expect(machine.failure).toBeNull()
    await machine.start()
    await cluster.sleep(5000)
    expect(await scrubAll(cluster)).toEqual(CLEAN)
  }),
)

test('A lone broker keeps its records if the journal is deleted during an allocation', () =>
  SimCluster.run({ brokers: 1, settings: MANUAL }, async (cluster) => {
    const topic = await cluster.client.createTopic('orders')
    const machine = cluster.machine(1)
    await fill(cluster, topic, 3)
    machine.files.removeDirectory('journal')
    const scrubbing = scrub(cluster, 1).catch(() => undefined)
    while (machine.files.list('journal/', '.wal').length === 0) await cluster.sleep(0.01)
    machine.files.removeDirectory('journal')
    await scrubbing
    expect(machine.failure).toBeNull()
    await scrub(cluster, 1)
    machine.powerCut()
    await machine.start()
    expect(await cluster.client.produce(topic, ['next'])).toBe(3)
  }))
