// Runs unmodified kafkajs against three broker processes, and kills the ones that it depends on.
import { join } from 'node:path'
import kafkajs from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { type BrokerProcess, startProcess } from '../support/broker-process.ts'
import { testFolder } from '../support/scratch.ts'
import { peerFlags } from './peers.ts'

const WAIT = { timeout: 60_000 }
const topic = 'orders'
const groupId = 'billing'

test('kafkajs loses no record or commit when the leader and the coordinator are killed', async () => {
  const directory = testFolder()
  const brokers = new Map<number, BrokerProcess>()
  onTestFinished(async () => {
    await Promise.all(Array.from(brokers.values(), (broker) => broker.end('SIGKILL')))
  })
  const common = [
    ...(await peerFlags(3)),
    ...['--set', 'offsets.topic.num.partitions=1', '--set', 'group.initial.rebalance.delay.ms=0'],
  ]
  const start = async (id: number): Promise<void> => {
    const flags = ['--node-id', `${id}`, ...common]
    brokers.set(id, await startProcess(join(directory, `${id}`), { flags }))
  }
  await Promise.all([1, 2, 3].map(start))

  const retry = { initialRetryTime: 50, maxRetryTime: 500, retries: 50 }
  const kafka = new kafkajs.Kafka({
    brokers: () => Array.from(brokers.values(), ({ bootstrap }) => bootstrap),
    logLevel: kafkajs.logLevel.NOTHING,
    retry: { ...retry, retries: 3 },
  })
  const withAdmin = <T>(use: (admin: kafkajs.Admin) => Promise<T>): Promise<T> => {
    const admin = kafka.admin({ retry })
    return use(admin).finally(() => admin.disconnect())
  }
  await withAdmin((admin) => admin.createTopics({ topics: [{ topic, replicationFactor: 3 }] }))
  const committed = async (): Promise<number> => {
    const [found] = await withAdmin((admin) => admin.fetchOffsets({ groupId, topics: [topic] }))
    return Number(found?.partitions[0]?.offset)
  }

  const producer = kafka.producer({ idempotent: true, retry })
  const consumer = kafka.consumer({
    groupId,
    maxWaitTimeInMs: 100,
    sessionTimeout: 6000,
    heartbeatInterval: 200,
    retry: { ...retry, retries: 3 },
  })
  onTestFinished(async () => {
    await Promise.all([producer.disconnect(), consumer.disconnect()])
  })
  const sent: string[] = []
  // Indexed by offset, because a consumer may see a record again after a failed commit.
  const received: string[] = []
  await producer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: ({ message }) => {
      received[Number(message.offset)] = String(message.value)
      return Promise.resolve()
    },
  })
  const exchange = async (): Promise<void> => {
    for (let count = 0; count < 20; count++) {
      const value = `order ${sent.length}`
      await producer.send({ topic, messages: [{ value }] })
      sent.push(value)
    }
    await expect.poll(() => received, WAIT).toEqual(sent)
    await expect.poll(committed, WAIT).toBe(sent.length)
  }
  const killLeaderOf = async (name: string): Promise<number> => {
    const { topics } = await withAdmin((admin) => admin.fetchTopicMetadata({ topics: [name] }))
    const { leader } = must(topics[0]?.partitions[0], 'The partition exists')
    await must(brokers.get(leader), 'The leader runs').end('SIGKILL')
    brokers.delete(leader)
    return leader
  }

  await exchange()
  const [killed] = await Promise.all([killLeaderOf(topic), exchange()])
  await exchange()
  await start(killed)
  await killLeaderOf('__consumer_offsets')
  await expect.poll(committed, WAIT).toBe(sent.length)
  await exchange()
})
