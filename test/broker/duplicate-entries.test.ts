// Tests duplicate entries in requests and authorized operations over the wire. The expected
// responses are those of Apache Kafka 4.3.1.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { until } from '../support/wait.ts'
import { batchOf, BrokerFixture } from './fixture.ts'
import type { Client } from './fixture.ts'
import { Api, createTopic, produce } from './requests.ts'

let lab: BrokerFixture
let client: Client
beforeAll(async () => {
  lab = await BrokerFixture.memory()
  client = await lab.client()
  const find = () =>
    client.call(Api.findCoordinator, 4, { keyType: 0, coordinatorKeys: ['any group'] })
  await until(find, ({ coordinators }) => coordinators[0]?.errorCode === 0)
})
afterAll(() => lab.close())

const NAMES_TWICE = 42
const timeoutMs = 1000

/** Commits offset 0 of some partitions for a group without members. */
const commit = async (groupId: string, topic: string, partitions: readonly number[]) => {
  const { topics } = await client.call(Api.offsetCommit, 8, {
    groupId,
    generationIdOrMemberEpoch: -1,
    memberId: '',
    topics: [
      {
        name: topic,
        partitions: partitions.map((partitionIndex) => ({ partitionIndex, committedOffset: 0 })),
      },
    ],
  })
  expect(topics[0]?.partitions.map(({ errorCode }) => errorCode)).toEqual(partitions.map(() => 0))
}

describe('DeleteTopics', () => {
  const outcome = async (topics: readonly { name: string | null; topicId?: string }[]) => {
    const { responses } = await client.call(Api.deleteTopics, 6, { topics, timeoutMs })
    return responses.map(({ name, errorCode }) => [name, errorCode])
  }
  const exists = async (name: string) => {
    const asked = { topics: [{ name }], allowAutoTopicCreation: false }
    return (await client.call(Api.metadata, 12, asked)).topics[0]?.errorCode === 0
  }

  test.each([1, 3, 5])('v%i answers a doubled name once and keeps the topic', async (version) => {
    const { name } = await createTopic(client)
    const topicNames = [name, 'absent', name, 'absent', name]
    const { responses } = await client.call(Api.deleteTopics, version, { topicNames, timeoutMs })
    const codes = responses.map((one) => [one.name, one.errorCode])
    expect(codes).toEqual([[name, NAMES_TWICE], ['absent', NAMES_TWICE]]) // prettier-ignore
    expect(await exists(name)).toBe(true)
  })

  test('v6 answers once for a topic that is named twice in any way, and keeps it', async () => {
    const { name, topicId } = await createTopic(client)
    const byName = { name }
    const byId = { name: null, topicId }
    expect(await outcome([byName, byName])).toEqual([[name, NAMES_TWICE]])
    expect(await outcome([byId, byId, byId])).toEqual([[null, NAMES_TWICE]])
    expect(await outcome([byName, byId])).toEqual([[name, NAMES_TWICE]])
    expect(await outcome([byId, byName])).toEqual([[name, NAMES_TWICE]])
    const withName = await outcome([byId, byId, byName])
    expect(withName).toEqual([[null, NAMES_TWICE], [name, NAMES_TWICE]]) // prettier-ignore
    expect(await exists(name)).toBe(true)
    // The duplicated name is rejected, which leaves only the reference by id.
    const alone = await outcome([byName, byName, byId])
    expect(alone).toEqual([[name, NAMES_TWICE], [name, 0]]) // prettier-ignore
    expect(await exists(name)).toBe(false)
  })
})

describe('a partition or group that is named twice is answered once', () => {
  test('in ListOffsets, DeleteRecords and DescribeLogDirs', async () => {
    const topic = await createTopic(client, { partitions: 2 })
    const { name } = topic
    await produce(client, topic, batchOf(['a', 'b', 'c']))
    const looks = (indexes: readonly number[]) => ({
      name,
      partitions: indexes.map((partitionIndex) => ({ partitionIndex, timestamp: -1 })),
    })
    const listed = await client.call(Api.listOffsets, 7, { topics: [looks([0]), looks([0, 1])] })
    expect(listed.topics).toHaveLength(1)
    const found = listed.topics[0]?.partitions.map((one) => [one.partitionIndex, one.errorCode])
    expect(found).toEqual([[0, NAMES_TWICE], [1, 0]]) // prettier-ignore
    const trims = (offsets: readonly number[]) => ({
      name,
      partitions: offsets.map((offset) => ({ partitionIndex: 0, offset })),
    })
    const topics = [trims([3, 1]), trims([2])]
    const trimmed = await client.call(Api.deleteRecords, 2, { timeoutMs, topics })
    const partitions = [{ partitionIndex: 0, lowWatermark: 2, errorCode: 0 }]
    expect(trimmed.topics).toEqual([{ name, partitions }])
    const asked = [[0, 0], [1]].map((indexes) => ({ topic: name, partitions: indexes }))
    const { results } = await client.call(Api.describeLogDirs, 4, { topics: asked })
    const held = results[0]?.topics[0]?.partitions.map(({ partitionIndex }) => partitionIndex)
    expect(held).toEqual([0, 1])
  })

  test('in DeleteGroups', async () => {
    const { name } = await createTopic(client)
    await commit('doubled', name, [0])
    const groupsNames = ['doubled', 'doubled', 'absent', 'absent']
    const { results } = await client.call(Api.deleteGroups, 2, { groupsNames })
    const codes = results.map(({ groupId, errorCode }) => [groupId, errorCode])
    expect(codes).toEqual([['doubled', 0], ['absent', 69]]) // prettier-ignore
  })

  test('in Metadata, by id with and without a name', async () => {
    const { name, topicId } = await createTopic(client)
    const topics = [{ name: null, topicId }, { name, topicId }] // prettier-ignore
    expect((await client.call(Api.metadata, 12, { topics })).topics).toHaveLength(1)
  })
})

test('CreateTopics takes the last of several values for one setting', async () => {
  const name = 'two-values'
  const configs = ['5000', '6000'].map((value) => ({ name: 'retention.ms', value }))
  const topics = [{ name, numPartitions: 1, replicationFactor: 1, configs }]
  const created = (await client.call(Api.createTopics, 7, { timeoutMs, topics })).topics[0]
  expect(created?.errorCode).toBe(0)
  const retention = created?.configs?.find((one) => one.name === 'retention.ms')
  expect(retention?.value).toBe('6000')
})

test('DescribeConfigs answers a resource for each list of keys', async () => {
  const { name: resourceName } = await createTopic(client)
  const keys = ['retention.ms', 'retention.bytes']
  const { results } = await client.call(Api.describeConfigs, 4, {
    resources: keys.map((key) => ({ resourceType: 2, resourceName, configurationKeys: [key] })),
  })
  expect(results.map(({ configs }) => configs.map(({ name }) => name))).toEqual([
    ['retention.ms'],
    ['retention.bytes'],
  ])
})

test('OffsetDelete refuses a partition that does not exist', async () => {
  const { name } = await createTopic(client, { partitions: 2 })
  await commit('reader', name, [0, 1])
  const remove = async (topic: string, indexes: readonly number[]) => {
    const partitions = indexes.map((partitionIndex) => ({ partitionIndex }))
    const topics = [{ name: topic, partitions }]
    const answer = await client.call(Api.offsetDelete, 0, { groupId: 'reader', topics })
    return answer.topics[0]?.partitions.map((one) => [one.partitionIndex, one.errorCode])
  }
  const removed = await remove(name, [7, 0, -1, 2])
  expect(removed).toEqual([[7, 3], [0, 0], [-1, 3], [2, 3]]) // prettier-ignore
  expect(await remove('absent', [0])).toEqual([[0, 3]])
})

describe('authorized operations without an authorizer', () => {
  const UNASKED = -2147483648
  const TOPIC = 3576
  const CLUSTER = 8096
  const GROUP = 3400

  test.each([true, false])('in Metadata and DescribeCluster, asked: %s', async (asked) => {
    const { name } = await createTopic(client)
    for (const version of [8, 10, 11, 13]) {
      const answer = await client.call(Api.metadata, version, {
        topics: [{ name }, { name: 'absent' }],
        allowAutoTopicCreation: false,
        includeTopicAuthorizedOperations: asked,
        includeClusterAuthorizedOperations: asked,
      })
      const topics = answer.topics.map((one) => one.topicAuthorizedOperations)
      expect(topics).toEqual(asked ? [TOPIC, TOPIC] : [UNASKED, UNASKED])
      const hasCluster = asked && version <= 10
      expect(answer.clusterAuthorizedOperations).toBe(hasCluster ? CLUSTER : UNASKED)
    }
    for (const version of [0, 1, 2]) {
      const body = { includeClusterAuthorizedOperations: asked }
      const { clusterAuthorizedOperations } = await client.call(Api.describeCluster, version, body)
      expect(clusterAuthorizedOperations).toBe(asked ? CLUSTER : UNASKED)
    }
  })

  test.each([3, 4, 5, 6])('in DescribeGroups version %i', async (version) => {
    const { name } = await createTopic(client)
    await commit('mine', name, [0])
    for (const asked of [true, false]) {
      const { groups } = await client.call(Api.describeGroups, version, {
        groups: ['mine', 'absent'],
        includeAuthorizedOperations: asked,
      })
      // Since version 6 a group that does not exist is an error, and has no operations.
      const absent = asked && version < 6 ? GROUP : UNASKED
      const operations = groups.map(({ authorizedOperations }) => authorizedOperations)
      expect(operations).toEqual([asked ? GROUP : UNASKED, absent])
    }
  })

  test('in DescribeTopicPartitions, also for a topic that does not exist', async () => {
    const { name } = await createTopic(client)
    const { topics } = await client.call(Api.describeTopicPartitions, 0, {
      topics: [{ name }, { name: 'absent' }],
      responsePartitionLimit: 10,
    })
    expect(topics.map((one) => one.topicAuthorizedOperations)).toEqual([TOPIC, TOPIC])
  })
})
