// A broker must run and restart with fewer file descriptors than clients and partitions.
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { testFolder } from '../support/scratch.ts'
import type { BrokerProcess } from '../support/broker-process.ts'
import { startProcess } from '../support/broker-process.ts'

let folder: string
let running: BrokerProcess | null = null
const idle: Socket[] = []

beforeEach(async () => {
  folder = testFolder()
})

afterEach(async () => {
  for (const socket of idle.splice(0)) socket.destroy()
  await running?.end('SIGKILL')
  running = null
})

const start = async (files: number): Promise<Kafka> => {
  running = await startProcess(join(folder, 'data'), { files })
  return new Kafka({
    brokers: [running.bootstrap],
    logLevel: logLevel.NOTHING,
    retry: { retries: 20, initialRetryTime: 100, maxRetryTime: 1000 },
  })
}

/** Appends one record to each partition, `rounds` times. */
async function fill(
  kafka: Kafka,
  topic: string,
  partitions: number,
  rounds: number,
): Promise<void> {
  const producer = kafka.producer()
  await producer.connect()
  for (let round = 0; round < rounds; round++) {
    const messages = Array.from({ length: partitions }, (_, partition) => ({
      partition,
      value: `${String(round)} ${'x'.repeat(500)}`,
    }))
    await producer.send({ topic, messages })
  }
  await producer.disconnect()
}

async function recordsOf(kafka: Kafka, topic: string): Promise<number> {
  const admin = kafka.admin()
  await admin.connect()
  const offsets = await admin.fetchTopicOffsets(topic)
  await admin.disconnect()
  return offsets.reduce((sum, { high }) => sum + Number(high), 0)
}

async function create(kafka: Kafka, topic: string, numPartitions: number): Promise<void> {
  const admin = kafka.admin()
  await admin.connect()
  // Nearly every batch begins a new segment.
  const configEntries = [{ name: 'segment.ms', value: '1' }]
  await admin.createTopics({ topics: [{ topic, numPartitions, configEntries }] })
  await admin.disconnect()
}

test('400 partitions that roll, a kill and a restart need no more than 256 descriptors', async () => {
  const kafka = await start(256)
  await create(kafka, 'wide', 400)
  await fill(kafka, 'wide', 400, 5)
  expect(running?.said()).toContain('ulimit -n')
  await running?.end('SIGKILL')
  const again = await start(256)
  expect(await recordsOf(again, 'wide')).toBe(2000)
  await fill(again, 'wide', 400, 1)
  expect(await running?.end('SIGTERM')).toBe(0)
  const last = await start(256)
  expect(await recordsOf(last, 'wide')).toBe(2400)
  expect(running?.said()).not.toMatch(/EMFILE|"level":"error"/)
})

test.each(['bootstrap', 'http'] as const)(
  'idle clients on its %s port leave descriptors for the log and for new clients',
  async (port) => {
    const kafka = await start(300)
    await create(kafka, 'orders', 4)
    const [host, number] = (running?.[port] ?? '').split(':')
    for (let i = 0; i < 290; i++) {
      const socket = connect(Number(number), host).on('error', () => undefined)
      idle.push(socket)
    }
    await new Promise((resolve) => setTimeout(resolve, 500))
    await fill(kafka, 'orders', 4, 30)
    expect(await recordsOf(kafka, 'orders')).toBe(120)
    expect(running?.said()).not.toMatch(/EMFILE|"level":"error"/)
    expect(await running?.end('SIGTERM')).toBe(0)
  },
)
