// Measures how long a neighbour waits while one broker does something expensive. It sends
// one small request after the other. Each figure is its longest wait, as the median of the rounds.
//
//   node test/bench/stalls.ts [WORD...]     WORD selects the operations that have it in their name
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Client, batchOf } from '../broker/fixture.ts'
import { Api, produce } from '../broker/requests.ts'
import { createAssigned, withClient, writeToAll } from './cluster/admin.ts'
import { sweep } from './process.ts'
import { startOurs } from './targets/ours.ts'

const ROUNDS = 9
const WIDE = 10_000
const words = process.argv.slice(2)
const broker = await startOurs({ parent: tmpdir() })
const address = { host: '127.0.0.1', port: broker.port }
const client = await Client.connect(address)
const neighbour = new Worker(new URL('neighbour.ts', import.meta.url), { workerData: address })
const events = Array.from({ length: 9000 }, (_, user) =>
  JSON.stringify({ user, ref: randomBytes(16).toString('hex'), agent: 'Mozilla/5.0 (X11; Linux)' }),
)

const create = (name: string, partitions: number, configs = {}): Promise<void> =>
  withClient(broker.port, (admin) =>
    createAssigned(admin, name, Array<number[]>(partitions).fill([1]), configs),
  )

async function send(name: string, batch: Uint8Array): Promise<void> {
  const { errorCode } = await produce(client, { name, topicId: '' }, batch, { version: 9 })
  if (errorCode !== 0) throw new Error(`A batch failed with code ${errorCode}`)
}

async function http(path: string, init?: RequestInit): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${broker.httpPort}${path}`, init)
  if (!response.ok) throw new Error(await response.text())
  await response.body?.pipeTo(new WritableStream())
}

const post = (path: string, body: string, type = 'application/json'): Promise<void> =>
  http(path, { method: 'POST', headers: { 'content-type': type }, body })

const indexes = Array.from({ length: WIDE }, (_, index) => index)
let wide: Promise<void> | undefined
let names = 0

/** Prepares an operation on the topic `wide`, in which each partition has a record. */
const onWide = (operation: () => Promise<unknown>) => async () => {
  await (wide ??= createWide())
  return operation
}

async function createWide(): Promise<void> {
  await create('wide', WIDE)
  await client.call(Api.findCoordinator, 3, { key: 'g' })
  await writeTo('wide', WIDE)
}

const writeTo = (name: string, partitions: number): Promise<void> =>
  withClient(broker.port, (admin) => writeToAll(admin, name, partitions))

/** Throws if any part of a response has an error, because a refusal would be fast. */
function checked(response: object): void {
  const text = JSON.stringify(response, (name, value: unknown) => (name === 'records' ? 0 : value))
  const [error] = /"errorCode":[^0].{0,200}/.exec(text) ?? []
  if (error !== undefined) throw new Error(error)
}

/** Each entry prepares an operation, and returns it. */
const OPERATIONS: Readonly<Record<string, () => Promise<() => Promise<unknown>>>> = {
  nothing: async () => () => sleep(50),
  'a batch of 0.9 MB that its topic compresses with gzip': async () => {
    await create('gzip', 1, { 'compression.type': 'gzip' })
    const batch = batchOf(events)
    return () => send('gzip', batch)
  },
  'an HTTP read of 1 MiB from zstd batches': async () => {
    await create('zstd', 1)
    await send('zstd', batchOf(events, { codec: 'zstd' }))
    return () => http('/v1/topics/zstd/partitions/0/records')
  },
  'an HTTP produce of 9 MB of lines': async () => {
    await create('lines', 12)
    const body = `${events.join('\n')}\n`.repeat(11)
    return () => post('/v1/topics/lines/records', body, 'application/x-ndjson')
  },
  'an HTTP produce of 10 MB of JSON': async () => {
    await create('json', 12)
    const some = events.map((event) => `{"value":${event}}`).join()
    const body = `[${Array(11).fill(some).join()}]`
    return () => post('/v1/topics/json/records', body)
  },
  'an HTTP transaction of 90,000 records': async () => {
    await create('atomic', 12)
    const atomic = Array.from({ length: 90_000 }, (_, at) => ({ key: `${at}`, value: 'paid' }))
    const body = JSON.stringify({ records: { atomic } })
    return () => post('/v1/transactions', body)
  },
  'Produce of 90 MB': async () => {
    await create('heavy', 100, { 'remote.storage.enable': 'false' })
    const records = batchOf(events)
    const partitionData = indexes.slice(0, 100).map((index) => ({ index, records }))
    const request = { acks: -1, timeoutMs: 60_000, topicData: [{ name: 'heavy', partitionData }] }
    return () => client.call(Api.produce, 9, request).then(checked)
  },
  "a table's batch of 1,000 keys": async () => {
    await http('/v1/tables/keys', { method: 'PUT', body: '{}' })
    const changes = events.slice(0, 1000).map((value, key) => ({ op: 'put', key: `${key}`, value }))
    await sleep(2000)
    return () => post('/v1/tables/keys/batch', JSON.stringify({ changes }))
  },
  'two idle seconds with 10,000 partitions': onWide(() => sleep(2000)),
  'a scrape with 10,000 partitions': onWide(() => http('/metrics')),
  'Metadata of 10,000 partitions': onWide(() =>
    client.call(Api.metadata, 12, { topics: null }).then(checked),
  ),
  'Produce to 10,000 partitions': onWide(() => writeTo('wide', WIDE)),
  'Fetch from 10,000 partitions': onWide(() => {
    const partitions = indexes.map((partition) => ({ partition, partitionMaxBytes: 100 }))
    return client.call(Api.fetch, 12, { topics: [{ topic: 'wide', partitions }] }).then(checked)
  }),
  'ListOffsets of 10,000 partitions': onWide(() => {
    const partitions = indexes.map((partitionIndex) => ({ partitionIndex, timestamp: -1 }))
    const request = { replicaId: -1, topics: [{ name: 'wide', partitions }] }
    return client.call(Api.listOffsets, 7, request).then(checked)
  }),
  'OffsetCommit of 10,000 partitions': onWide(async () => {
    const partitions = indexes.map((partitionIndex) => ({ partitionIndex, committedOffset: 1 }))
    const request = { groupId: 'g', topics: [{ name: 'wide', partitions }] }
    checked(await client.call(Api.offsetCommit, 8, request))
  }),
  'an assignment of 10,000 partitions': onWide(() => {
    const member = { groupId: `g-${names++}`, memberId: 'member', rebalanceTimeoutMs: 60_000 }
    const request = { ...member, subscribedTopicNames: ['wide'], topicPartitions: [] }
    return client.call(Api.consumerGroupHeartbeat, 1, request).then(checked)
  }),
  'a new setting for 10,000 partitions': onWide(() => {
    const configs = [{ name: 'retention.ms', value: String(1e9 + names++) }]
    const resources = [{ resourceType: 2, resourceName: 'wide', configs }]
    return client.call(Api.incrementalAlterConfigs, 1, { resources }).then(checked)
  }),
  'creating, opening and deleting 1,000 partitions': async () => async () => {
    const name = `new-${names++}`
    await create(name, 1000)
    await writeTo(name, 1000)
    await http(`/v1/topics/${name}`, { method: 'DELETE' })
  },
}

async function longestWaitMs(operation: () => Promise<unknown>): Promise<number> {
  const ask = async (): Promise<number> => {
    neighbour.postMessage(null)
    return ((await once(neighbour, 'message')) as [number])[0]
  }
  await ask()
  await operation()
  return ask()
}

try {
  for (const [name, prepare] of Object.entries(OPERATIONS)) {
    if (words.length > 0 && !words.some((word) => name.includes(word))) continue
    const operation = await prepare()
    const waits: number[] = []
    for (let round = 0; round < ROUNDS; round++) waits.push(await longestWaitMs(operation))
    console.log(`${waits.sort((a, b) => a - b)[ROUNDS >> 1]?.toFixed(1)} ms during ${name}`)
  }
} finally {
  await Promise.all([neighbour.terminate(), client.close()])
  sweep()
}
