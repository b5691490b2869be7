// The gate of transactions and their internal topic, on simulated clusters.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import {
  finalizeFeatures,
  offeredLevel,
  SUPPORTED_FEATURES,
  TRANSACTION_FEATURE,
} from '../../../src/cluster/decide/features.ts'
import { imageWith } from '../../../src/cluster/decision.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/cluster/topic-name.ts'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import { world } from './producer.ts'

const { name } = TRANSACTION_FEATURE
const imageOf = (cluster: SimCluster) => cluster.machine(1).broker.member.image()

async function advertised({ client }: SimCluster): Promise<number | undefined> {
  const body = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
  const response = await client.call(1, Api.apiVersions, 4, body)
  if (response.finalizedFeaturesEpoch < 0) return undefined
  return response.finalizedFeatures.find((feature) => feature.name === name)?.maxVersionLevel
}

test(
  'A lone broker offers version 2, stores the level on first use, and grows the topic [V6]',
  world({ brokers: 1 }, async (it, cluster) => {
    expect(await advertised(cluster)).toBe(2)
    await cluster.client.call(1, Api.listTransactions, 0, {})
    await cluster.client.call(1, Api.metadata, 12, { topics: [{ name: TRANSACTIONS_TOPIC }] })
    await cluster.sleep(500)
    expect(imageOf(cluster).state.features.size).toBe(0)
    expect(imageOf(cluster).topicByName(TRANSACTIONS_TOPIC)).toBeUndefined()
    const producer = await it.producer(2)
    await producer.send(it.topic, 'a')
    expect(imageOf(cluster).state.features.get(name)).toBe(2)
    const body = { topics: [{ name: TRANSACTIONS_TOPIC, count: 9, assignments: null }] }
    const { results } = await cluster.client.call(1, Api.createPartitions, 3, body)
    expect(results[0]?.errorCode).toBe(ErrorCode.INVALID_PARTITIONS)
    await cluster.join()
    await cluster.join()
    const partition = () => imageOf(cluster).topicByName(TRANSACTIONS_TOPIC)?.partitions.get(0)
    await cluster.until(() => partition()?.copyset.length === 3)
    expect(await producer.end(true)).toBe(0)
    expect(await it.committed()).toEqual(['a'])
  }),
)

test(
  'A cluster refuses transactions at once until the feature is finalized [V6]',
  world({ settings: { 'auto.feature.upgrade.enable': 'false' } }, async (it, cluster) => {
    const { client } = cluster
    expect(await advertised(cluster)).toBeUndefined()
    expect(await client.call(1, Api.findCoordinator, 3, { keyType: 1, key: 'app' })).toMatchObject({
      errorCode: ErrorCode.UNSUPPORTED_VERSION,
      errorMessage: expect.stringContaining(name),
    })
    const body = { transactionalId: 'app', transactionTimeoutMs: 1000 }
    expect((await client.call(1, Api.initProducerId, 5, body)).errorCode).toBe(35)
    expect((await client.call(1, Api.endTxn, 5, body)).errorCode).toBe(35)
    await expect(cluster.machine(1).broker.transactions.client()).rejects.toThrow(name)
    expect(imageOf(cluster).topicByName(TRANSACTIONS_TOPIC)).toBeUndefined()
    const withBroker3 = (count: number) => {
      const features = SUPPORTED_FEATURES.slice(0, count)
      const details = { id: 3, internal: null, http: null, features }
      const image = imageWith(imageOf(cluster), [{ kind: 'brokerDetails', ...details }])
      const finalized = imageWith(image, finalizeFeatures(image)).state.features
      return [offeredLevel(image, TRANSACTION_FEATURE, true), finalized.get(name)]
    }
    expect(withBroker3(1), 'An older broker keeps the gate closed').toEqual([0, undefined])
    expect(withBroker3(Infinity)).toEqual([2, 2])
    const featureUpdates = [{ feature: name, maxVersionLevel: 2, upgradeType: 1 }]
    await client.call(1, Api.updateFeatures, 1, { featureUpdates })
    await cluster.sleep(500)
    expect(await advertised(cluster)).toBe(2)
    await (await it.producer(2)).send(it.topic, 'a')
  }),
)

test(
  'A topic of that name from an earlier release serves transactions, and is compacted',
  world({ brokers: 1 }, async (it, cluster) => {
    await cluster.client.createTopic(TRANSACTIONS_TOPIC)
    const producer = await it.producer(1)
    await producer.send(it.topic, 'a')
    await producer.end(true)
    expect(await it.committed()).toEqual(['a'])
    const { configs } = imageOf(cluster).topicByName(TRANSACTIONS_TOPIC) ?? {}
    expect(configs?.get('cleanup.policy')).toBe('compact')
  }),
)

test(
  'A lone broker keeps offering transactions while it becomes a cluster',
  world({ brokers: 1 }, async (it, cluster) => {
    const levels = new Set<number>()
    const { member, transactions } = cluster.machine(1).broker
    // Its features are registered only after another broker has joined.
    member.subscribe(() => void levels.add(transactions.level))
    await cluster.join()
    await (await it.producer(2)).send(it.topic, 'a')
    expect([...levels]).toEqual([2])
  }),
)
