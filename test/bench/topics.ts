// Times the admin routes of topics on one broker in memory, with 10,000 topics and one of 5,000
// partitions. Run it with `node test/bench/topics.ts`.
import { Kafka, logLevel } from 'kafkajs'
import { startBroker } from '../../src/main.ts'

const ROUNDS = 9
const PATHS = [
  'topics',
  'topics?sort=size&descending=true',
  'topics/wide',
  'topics/wide/partitions?offset=4950',
  'cluster',
]

const broker = await startBroker({ memory: true })
const brokers = [`127.0.0.1:${broker.kafka.port}`]
const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin()
const create = (topics: { topic: string; numPartitions?: number }[]): Promise<boolean> =>
  admin.createTopics({ topics, waitForLeaders: false, timeout: 30_000 })
await admin.connect()
await create([{ topic: 'wide', numPartitions: 5000 }])
for (let from = 0; from < 10_000; from += 1000)
  await create(Array.from({ length: 1000 }, (_, at) => ({ topic: `t-${from + at}` })))
await admin.disconnect()

for (const path of PATHS) {
  const times: number[] = []
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now()
    const response = await fetch(`http://127.0.0.1:${broker.http.port}/v1/admin/${path}`)
    const text = await response.text()
    if (!response.ok) throw new Error(text)
    times.push(Math.round(performance.now() - startMs))
  }
  const median = times.toSorted((a, b) => a - b)[ROUNDS >> 1]
  console.log(`${path}: first ${times[0]} ms, median ${median} ms`)
}
await broker.close()
