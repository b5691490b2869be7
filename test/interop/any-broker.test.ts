// Tests behaviour that the test suites of public clients expect from a Kafka cluster.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { ResourceType } from '../../src/cluster/decide/configs.ts'
import { Api } from '../broker/requests.ts'
import { scenario } from '../replication/scenario.ts'
import { encodeBatch } from '../simulator/records.ts'

test(
  'All brokers advertise the same versions and features [V12]',
  scenario({}, async (_, { client }) => {
    const body = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
    const [first, ...others] = await Promise.all(
      [1, 2, 3].map((id) => client.call(id, Api.apiVersions, 3, body)),
    )
    expect(first?.finalizedFeatures).not.toEqual([])
    expect(others).toEqual([first, first])
  }),
)

test.each([
  [0, { errorCode: ErrorCode.NONE, highWatermark: 0, logStartOffset: 0 }],
  [5, { errorCode: ErrorCode.OFFSET_OUT_OF_RANGE }],
])('A fetch at offset %i right after CreateTopics sees an empty log', (from, expected) =>
  scenario({}, async ({ topic }, { client }) => {
    expect(await client.fetchFrom(1, topic, from, { maxWaitMs: 0 })).toMatchObject(expected)
  })(),
)

test(
  'A follower describes its producers, and a broker without a replica refuses',
  scenario({ replicas: [1, 2] }, async ({ topic }, { client }) => {
    const producer = { producerId: 9, producerEpoch: 0, baseSequence: 0 }
    await client.produce(topic, encodeBatch([{ key: 'a', value: 'a' }], 1000, producer))
    const body = { topics: [{ name: topic.name, partitionIndexes: [0] }] }
    const describe = async (id: number) =>
      (await client.call(id, Api.describeProducers, 0, body)).topics[0]?.partitions[0]
    expect(await describe(2)).toMatchObject({ activeProducers: [{ producerId: 9 }] })
    expect(await describe(3)).toMatchObject({ errorCode: ErrorCode.NOT_LEADER_OR_FOLLOWER })
  }),
)

test(
  'AlterReplicaLogDirs fails on a broker without a replica',
  scenario({ replicas: [1, 2] }, async ({ topic }, { client }) => {
    const body = { dirs: [{ path: '/data', topics: [{ name: topic.name, partitions: [0] }] }] }
    const codeAt = async (id: number) =>
      (await client.call(id, Api.alterReplicaLogDirs, 2, body)).results[0]?.partitions[0]?.errorCode
    expect(await codeAt(2)).toBe(ErrorCode.NONE)
    expect(await codeAt(3)).toBe(ErrorCode.REPLICA_NOT_AVAILABLE)
  }),
)

test(
  'A broker stores settings that Kafka accepts, and warns at startup that they have no effect',
  scenario({}, async (_, cluster) => {
    const configs = [
      { name: 'cleanup.policy', value: 'delete' },
      { name: 'background.threads', value: '9' },
    ]
    const resources = [{ resourceType: ResourceType.BROKER, resourceName: '2', configs }]
    const { responses } = await cluster.client.call(2, Api.alterConfigs, 1, { resources })
    expect(responses).toMatchObject([{ errorCode: ErrorCode.NONE }])
    await cluster.machine(2).stop()
    await cluster.machine(2).start()
    expect(cluster.logged('Brokers use log.cleanup.policy')).toHaveLength(1)
    expect(cluster.logged('background.threads has no effect')).toHaveLength(1)
  }),
)

test(
  'A member with a rebalance timeout of zero has time to send SyncGroup',
  scenario({}, async (_, cluster) => {
    const { client } = cluster
    const groupId = 'billing'
    const coordinator = await client.retry(() => client.coordinatorOf(groupId))
    const { generationId, memberId } = await client.call(coordinator, Api.joinGroup, 3, {
      groupId,
      sessionTimeoutMs: 6000,
      rebalanceTimeoutMs: 0,
      protocolType: 'test',
      protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
    })
    await cluster.sleep(200)
    const body = { groupId, generationId, memberId }
    expect((await client.call(coordinator, Api.syncGroup, 3, body)).errorCode).toBe(ErrorCode.NONE)
  }),
)
