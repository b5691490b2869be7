// The drills' producer must keep every record when a leader moves, or they would blame the broker.
import { Kafka, logLevel } from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { Processes } from '../lanes/restore/processes.ts'
import { readLogs } from '../simulator/restore/contents.ts'
import { persist } from '../simulator/restore/fixture.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const PATIENCE = { timeout: 30_000 }

test('a transaction keeps a partition that moves to the leader of its other one', async () => {
  const directory = newFolder('moved')
  const site = new Processes(directory, new Prng(1), {})
  onTestFinished(() => site.close().then(() => removeFolder(directory)))
  await site.found(3)
  const admin = new Kafka({ brokers: site.addresses, logLevel: logLevel.NOTHING }).admin()
  onTestFinished(() => admin.disconnect())
  const topic = 'shipments'
  const partitions = [0, 1]
  const replicaAssignment = partitions.map((at) => ({ partition: at, replicas: [at + 1] }))
  await admin.createTopics({ topics: [{ topic, replicaAssignment }], waitForLeaders: false })
  const keys = async () => {
    const logs = await readLogs(site.http, [topic], new Map(), partitions)
    return logs.get(topic)?.map(({ key }) => key)
  }
  await expect.poll(keys, PATIENCE).toEqual([])
  const producer = await persist(site, () => site.producer('shipping'))
  onTestFinished(() => producer.close())
  const ship = (key: string) => {
    const records = { [topic]: partitions.map((partition) => ({ partition, key, value: key })) }
    const position = { topic, partition: 0, offset: 0 }
    return producer.run({ records, group: 'shipping', position }, 'commit')
  }

  await ship('before')
  const partitionAssignment = [{ partition: 1, replicas: [1] }]
  await admin.alterPartitionReassignments({ topics: [{ topic, partitionAssignment }] })
  await expect.poll(() => admin.listPartitionReassignments({}), PATIENCE).toEqual({ topics: [] })
  await ship('after')

  await expect.poll(keys, PATIENCE).toEqual(['before', 'after', 'before', 'after'])
}, 120_000)
