// Tests that HTTP and Kafka clients share consumer group offsets, and that HTTP commits to a group
// with active members are rejected.
import { Kafka, logLevel } from 'kafkajs'
import type { EachMessagePayload } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { startBroker } from '../../src/main.ts'
import type { RunningBroker } from '../../src/main.ts'
import { Client } from '../broker/fixture.ts'
import { Api } from '../broker/requests.ts'
import { JSON_BODY, jsonOf, openGateway } from './support.ts'

const AT = '/v1/groups/g/offsets'
const commit = (offsets: unknown): RequestInit => {
  const body = typeof offsets === 'string' ? offsets : JSON.stringify(offsets)
  return { method: 'PUT', headers: JSON_BODY, body }
}

describe('with Kafka clients', () => {
  let broker: RunningBroker
  let kafka: Kafka
  let url = ''
  beforeAll(async () => {
    broker = await startBroker({ memory: true })
    const brokers = [`127.0.0.1:${broker.kafka.port}`]
    kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
    url = `http://127.0.0.1:${broker.http.port}`
    await fetch(`${url}/v1/topics/orders`, { method: 'PUT', body: '{"partitions": 2}' })
    const lines = { 'content-type': 'application/x-ndjson' }
    const body = 'a\nb\nc'
    await fetch(`${url}/v1/topics/orders/records?partition=1`, {
      method: 'POST',
      headers: lines,
      body,
    })
  })
  afterAll(() => broker.close())

  test('Kafka tools can read and reset offsets committed over HTTP', async () => {
    const place = { topic: 'orders', partition: 1 }
    // The cluster's first commit creates the offsets topic.
    const put = await fetch(url + AT, commit([{ ...place, offset: 2, metadata: 'here' }]))
    expect(put.status).toBe(204)
    const admin = kafka.admin()
    await admin.connect()
    const [seen] = await admin.fetchOffsets({ groupId: 'g', topics: ['orders'] })
    expect(seen?.partitions).toContainEqual({ partition: 1, offset: '2', metadata: 'here' })
    await admin.disconnect()
    // As kafka-consumer-groups --reset-offsets does.
    const client = await Client.connect({ host: '127.0.0.1', port: broker.kafka.port })
    const partitions = [{ partitionIndex: 1, committedOffset: 1, committedMetadata: '' }]
    const topics = [{ name: 'orders', partitions }]
    await client.call(Api.offsetCommit, 9, { groupId: 'g', topics })
    await client.close()
    const expected = [{ ...place, offset: 1, metadata: '', end: 3 }]
    expect(await jsonOf(await fetch(url + AT))).toEqual(expected)
    expect(await jsonOf(await fetch(`${url}${AT}?topic=orders`))).toEqual(expected)
    // A GET response is a valid PUT body.
    expect((await fetch(url + AT, commit(expected))).status).toBe(204)
  })

  test('a Kafka consumer begins where it was committed here, and then commits itself', async () => {
    const offsets = [{ topic: 'orders', partition: 1, offset: 2 }]
    const live = '/v1/groups/live/offsets'
    expect((await fetch(url + live, commit(offsets))).status).toBe(204)
    const consumer = kafka.consumer({ groupId: 'live' })
    await consumer.connect()
    await consumer.subscribe({ topic: 'orders', fromBeginning: true })
    const first = new Promise<string>((resolve, reject) => {
      const eachMessage = async ({ message }: EachMessagePayload): Promise<void> => {
        await Promise.resolve(message.offset).then(resolve)
      }
      consumer.run({ eachMessage }).catch(reject)
    })
    expect(await first).toBe('2')
    const refused = await jsonOf(await fetch(url + live, commit(offsets)), 409)
    expect(refused.type).toBe('urn:stratalog:problem:group-in-use')
    await consumer.disconnect()
    const actual = await jsonOf<{ offset: number }[]>(await fetch(url + live))
    expect(actual.map(({ offset }) => offset)).toContain(3)
    expect((await fetch(url + live, commit(offsets))).status).toBe(204)
  })

  test('coordinator errors reach the client', async () => {
    const one = { topic: 'orders', partition: 0, offset: 0 }
    const long = await fetch(url + AT, commit([{ ...one, metadata: 'x'.repeat(5000) }]))
    expect((await jsonOf(long, 413)).detail).toContain('offset.metadata.max.bytes')
  })

  test('a group may have a name as long as the protocol allows', async () => {
    const one = { topic: 'orders', partition: 0, offset: 0 }
    const named = await fetch(`${url}/v1/groups/${'g'.repeat(12_000)}/offsets`, commit([one]))
    expect(named.status).toBe(204)
  })
})

const GOOD = { topic: 't', partition: 0, offset: 0 }
test.each([
  ['{}', 0],
  ['[{}]', 1],
  ['[{"topic": "t", "partition": 0}]', 1],
  ['[{"topic": "t", "partition": -1, "offset": 0}]', 29],
  ['[{"topic": "t", "partition": 2147483648, "offset": 0}]', 29],
  ['[{"topic": "t", "partition": 0, "offset": 1.5}]', 42],
  ['[{"topic": "t", "partition": 0, "offset": 1e300}]', 42],
  ['[{"topic": "t", "partition": 0, "offset": 0, "lag": 0}]', 45],
  [`[${JSON.stringify(GOOD)}`, 39],
])('%s is refused at its position', async (body, position) => {
  const { app, upstream } = await openGateway()
  expect((await jsonOf(await app.request(AT, commit(body)), 400)).position).toBe(position)
  expect(await upstream.groupOffsets('g', null)).toEqual([])
})

test('missing, invalid and internal topics are rejected', async () => {
  const { app, get } = await openGateway()
  for (const [topic, status] of [
    ['none', 404],
    ['no/name', 400],
    ['__consumer_offsets', 403],
  ] as const) {
    await jsonOf(await app.request(AT, commit([GOOD, { ...GOOD, topic }])), status)
    await jsonOf(await get(`${AT}?topic=${encodeURIComponent(topic)}`), status)
  }
  await jsonOf(await app.request(AT, commit([{ ...GOOD, partition: 1 }])), 404)
  expect(await jsonOf(await get(AT))).toEqual([])
})
