// Manages topics on a cluster of any Kafka-compatible brokers. The load generators talk to one
// broker, so the benchmark assigns each topic's leader itself.
import { ok } from 'node:assert/strict'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import * as apis from '../../../src/manage/client/apis.ts'
import { Client } from '../../../src/manage/client/client.ts'
import { batchOf } from '../../broker/fixture.ts'
import { eventually } from '../../support/wait.ts'

/** Time limit of each operation. */
const LIMIT_MS = 120_000
const RETRY_MS = 20

/** Runs `work` with a client of the cluster at `port`. */
export async function withClient<T>(
  port: number,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await Client.connect({ host: '127.0.0.1', port }, new AbortController().signal)
  return work(client).finally(() => client.close())
}

/** Repeats `attempt` until it returns true. Throws after LIMIT_MS. */
export const awaitSuccess = (what: string, attempt: () => Promise<boolean>): Promise<void> =>
  eventually(async () => ok(await attempt(), `Timed out waiting for ${what}`), {
    limitMs: LIMIT_MS,
    everyMs: RETRY_MS,
  })

/** Waits until the broker at `port` lists `count` brokers. */
export const awaitBrokers = (port: number, count: number): Promise<void> =>
  awaitSuccess(`${count} brokers`, () =>
    withClient(port, async ({ brokers }) => brokers.length === count),
  )

/** Creates a topic and writes to each partition. `layout` lists their brokers, leader first. */
export async function createAssigned(
  client: Client,
  name: string,
  layout: readonly (readonly number[])[],
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  const assignments = layout.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
  const topic = { name, numPartitions: -1, replicationFactor: -1, assignments, configs }
  const { topics } = await client.callAny(apis.createTopics, { timeoutMs: 50_000, topics: [topic] })
  const { errorCode, errorMessage } = must(topics[0], 'topic')
  // The client repeats a request that an overloaded cluster answers too late.
  if (errorCode !== 0 && errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS)
    throw new Error(`Cannot create ${name}: ${errorMessage ?? errorCode}`)
  // A table refuses records without a key.
  if (!('table.enable' in settings)) await writeToAll(client, name, layout.length)
}

const COORDINATORS = {
  group: { keyType: 0, topic: '__consumer_offsets' },
  transaction: { keyType: 1, topic: '__transaction_state' },
}

/** A kind of coordinator. */
export type Coordinator = keyof typeof COORDINATORS

/** Changes settings of the coordinators' topic, which the first search for one creates. */
export function alterCoordinatorLog(
  client: Client,
  coordinator: Coordinator,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  const configs = Object.entries(settings).map(([name, value]) => ({
    name,
    configOperation: 0,
    value,
  }))
  const { keyType, topic } = COORDINATORS[coordinator]
  const resources = [{ resourceType: 2, resourceName: topic, configs }]
  return awaitSuccess(topic, async () => {
    await client.callAny(apis.findCoordinator, { keyType, key: 'any', coordinatorKeys: ['any'] })
    const { responses } = await client.callAny(apis.incrementalAlterConfigs, { resources })
    const { errorCode, errorMessage } = must(responses[0], 'resource')
    if (errorCode !== 0) throw new Error(errorMessage ?? `error code ${errorCode}`)
    return true
  })
}

/** Deletes a topic. */
export async function deleteTopic(client: Client, name: string): Promise<void> {
  await client.callAny(apis.deleteTopics, { topicNames: [name], timeoutMs: 50_000 })
}

/** Resolves once each partition has acknowledged one record with acks=all. */
export function writeToAll(client: Client, name: string, partitions: number): Promise<void> {
  const left = new Set(Array.from({ length: partitions }, (_, index) => index))
  const records = batchOf(['x'])
  const write = async (leader: number, indexes: readonly number[]): Promise<void> => {
    const topicData = [{ name, partitionData: indexes.map((index) => ({ index, records })) }]
    const broker = await client.node(leader)
    const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData }
    const { responses } = await broker.call(apis.produce, request)
    for (const { index, errorCode } of responses[0]?.partitionResponses ?? []) {
      if (errorCode === 0) left.delete(index)
    }
  }
  return awaitSuccess(`writes to ${name}`, async () => {
    client.invalidate(name)
    const { leaders } = await client.layout(name)
    const byLeader = Map.groupBy(left, (index) => leaders[index] ?? -1)
    await Promise.allSettled([...byLeader].map(([leader, indexes]) => write(leader, indexes)))
    return left.size === 0
  })
}
