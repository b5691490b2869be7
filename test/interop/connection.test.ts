// Tests client behaviour outside the message schemas: trailing bytes in a request, and closing
// right after the last request.
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { RunningBroker } from '../../src/main.ts'
import { startBroker } from '../../src/main.ts'
import { metadataResponse } from '../../src/wire/messages/03-metadata.ts'
import { produceRequest } from '../../src/wire/messages/00-produce.ts'
import { buildBatch } from '../../src/record/builder.ts'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { suiteFolder } from '../support/scratch.ts'
import { requestDecoded, frame, frameOf, sendAndClose } from './raw.ts'

let broker: RunningBroker
const dataDir = suiteFolder()
const free = { host: '127.0.0.1', port: 0 }
const small = { 'journal.file.bytes': String(4 << 20), 'cache.bytes': String(32 << 20) }
const tools = { compression: createCompression(), crypto: createCrypto() }
const three = [1, 2, 3].map((n) => ({ timestampMs: n, key: null, value: Uint8Array.of(n) }))

beforeAll(async () => {
  // A real disk is slow enough for a client to disconnect before a partition opens.
  broker = await startBroker({ dataDir, kafka: free, http: free, settings: small })
})
afterAll(async () => {
  await broker.close()
})

const admin = async <T>(use: (admin: ReturnType<Kafka['admin']>) => Promise<T>): Promise<T> => {
  const { host, port } = broker.kafka
  const kafka = new Kafka({ brokers: [`${host}:${port}`], logLevel: logLevel.NOTHING })
  const client = kafka.admin()
  await client.connect()
  try {
    return await use(client)
  } finally {
    await client.disconnect()
  }
}

describe('KafkaConnection', () => {
  test('ignores the trailing bytes in a Metadata request of librdkafka 2.16', async () => {
    // librdkafka encodes the null list in four bytes instead of one. Kafka ignores the excess.
    const body = Uint8Array.of(0, 0, 0, 0, 1, 0, 0)
    const request = frame({ key: 3, version: 13, flexible: true }, body)
    const response = { schema: metadataResponse, version: 13, flexible: true }
    const { brokers } = await requestDecoded(broker.kafka.port, [request], response)
    expect(brokers.map(({ port }) => port)).toEqual([broker.kafka.port])
  })

  test('appends acks=0 batches sent just before a close, even to unopened partitions', async () => {
    const topic = 'sent-and-gone'
    await admin((client) =>
      client.createTopics({ topics: [{ topic, numPartitions: 8 }], waitForLeaders: true }),
    )
    for (let index = 0; index < 8; index++) {
      const request = frameOf(
        produceRequest,
        { version: 7, flexible: false },
        {
          transactionalId: null,
          acks: 0,
          timeoutMs: 1000,
          topicData: [
            { name: topic, partitionData: [{ index, records: buildBatch(three, {}, tools) }] },
          ],
        },
      )
      await sendAndClose(broker.kafka.port, [request, request])
    }
    await expect
      .poll(async () => {
        const offsets = await admin((client) => client.fetchTopicOffsets(topic))
        return offsets.map(({ offset }) => offset)
      })
      .toEqual(Array.from({ length: 8 }, () => '6'))
  })
})
