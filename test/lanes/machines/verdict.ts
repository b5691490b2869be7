// Judges the history that librdkafka recorded in the machines lane. kafkajs then checks over mutual
// TLS that the partitions end where librdkafka's final read did. It runs in the root module's
// folder.
import { deepStrictEqual, ok } from 'node:assert'
import { readFileSync } from 'node:fs'
import { Kafka, logLevel } from 'kafkajs'
import { checkHistory, describeAnomaly } from '../../history/check.ts'
import type { Operation } from '../../history/history.ts'

type Line = Operation | { kind: 'error'; text: string } | { kind: 'bulk' }

const lines = readFileSync('history.jsonl', 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Line)
const operations = lines.filter((line) => line.kind !== 'error' && line.kind !== 'bulk')
const errors = lines.flatMap((line) => (line.kind === 'error' ? line.text : []))
deepStrictEqual([...checkHistory(operations).map(describeAnomaly), ...errors], [])
const acknowledged = operations.filter(({ kind, outcome }) => kind === 'send' && outcome === 'ok')
ok(acknowledged.length > 100, 'The producer made progress')

const pem = readFileSync('secure/clients/admin/client.pem')
const admin = new Kafka({
  brokers: ['broker-1.lane.internal:9292'],
  ssl: { ca: readFileSync('trusted.crt'), cert: pem, key: pem },
  logLevel: logLevel.NOTHING,
}).admin()
await admin.connect()
const ends = await admin.fetchTopicOffsets('orders')
await admin.disconnect()
deepStrictEqual(
  new Map(ends.map(({ partition, high }) => [`orders-${partition}`, Number(high) - 1])),
  new Map(
    operations
      .filter((one) => one.kind === 'final-read')
      .map(({ partition, records }) => [partition, records?.at(-1)?.offset]),
  ),
)
console.log(`${acknowledged.length} acknowledged records`)
