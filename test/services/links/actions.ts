// The things that users do to either of two linked clusters.
import assert from 'node:assert/strict'
import { Api, type TopicRef } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import type { SimCluster, SimClusterOptions } from '../../simulator/cluster.ts'
import { Producer } from '../transactions/producer.ts'
import { brokerOf, topicIn } from './regions.ts'

/** Two single brokers that compact at once. */
export const SMALL = { brokers: 1, settings: { 'log.cleaner.backoff.ms': '200' } }

/** The settings of a topic that is compacted within a second. */
export const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.ms': '100',
  'min.cleanable.dirty.ratio': '0',
}

/** Produces values, which are also their keys, and returns their offset. */
export const produce = (
  cluster: SimCluster,
  topic: string,
  values: string[] | Uint8Array,
  partition = 0,
): Promise<number> => cluster.client.produce(topicIn(cluster, topic), values, partition)

/** Changes one setting of a topic, and returns the error message or null. */
export async function configure(
  cluster: SimCluster,
  resourceName: string,
  name: string,
  value: string,
): Promise<string | null> {
  const change = { resourceType: 2, resourceName, steps: [{ name, value, operation: 0 }] }
  return (
    (await brokerOf(cluster).member.controller.alterConfigs([change], false))[0]?.message ?? null
  )
}

/** A topic's own value of a setting. */
export const settingOf = (cluster: SimCluster, topic: string, name: string): string | undefined =>
  brokerOf(cluster).member.image().topicByName(topic)?.configs.get(name)

/** Deletes a topic. */
export async function remove(cluster: SimCluster, name: string): Promise<void> {
  const results = await brokerOf(cluster).member.controller.deleteTopics([{ name, topicId: null }])
  assert.deepEqual(
    results.map(({ code }) => code),
    [0],
  )
}

/** Deletes the records of partition 0 below an offset. */
export async function trim({ client }: SimCluster, topic: TopicRef, offset: number): Promise<void> {
  const body = {
    timeoutMs: 5000,
    topics: [{ name: topic.name, partitions: [{ partitionIndex: 0, offset }] }],
  }
  const { topics } = await client.call(await client.leaderOf(topic), Api.deleteRecords, 2, body)
  succeeded(topics[0]?.partitions[0])
}

/** Commits an offset of partition 0 without joining the group. */
export const commit = (
  cluster: SimCluster,
  group: string,
  topic: string,
  offset: number,
): Promise<void> =>
  cluster.client.retry(() =>
    brokerOf(cluster).upstream.commitOffsets(
      group,
      [{ topic, partition: 0, offset, metadata: 'm' }],
      {},
    ),
  )

/** The offset of a group or a queue in the first partition that has one. */
export const offsetOf = async (
  cluster: SimCluster,
  group: string,
  topic: string,
): Promise<number | undefined> =>
  (await cluster.client.retry(() => brokerOf(cluster).upstream.groupOffsets(group, topic, {})))[0]
    ?.offset

/** Starts a transactional producer. */
export async function producerOf(cluster: SimCluster, id = 'app', version = 2): Promise<Producer> {
  const producer = new Producer(cluster, id, version)
  succeeded({ errorCode: await producer.init() })
  return producer
}

/** Writes a value to partition 0 of each topic in one transaction. */
export async function transact(
  producer: Producer,
  topics: readonly TopicRef[],
  value: string,
  commits = true,
): Promise<void> {
  for (const topic of topics) await producer.send(topic, value)
  succeeded({ errorCode: await producer.end(commits) })
  await producer.settled()
}

/** Single brokers that keep the way back to the previous release. */
export const HELD_BACK: SimClusterOptions = {
  brokers: 1,
  settings: { ...SMALL.settings, 'auto.feature.upgrade.enable': 'false' },
}
