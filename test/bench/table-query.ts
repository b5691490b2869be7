// Measures indexed queries through the table service of one broker, with the engine on its thread:
// `node test/bench/table-query.ts [KEYS] [PARTITIONS]`. Each query is linearizable and asks for
// 100.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Change, Filter } from '../../src/ports/gateway/tables.ts'
import { partitionOf } from '../../src/table/record.ts'
import { openBroker } from '../broker/harness.ts'
import { threadEngine } from '../table/thread-engine.ts'

const [keys = 1_000_000, partitions = 8] = process.argv.slice(2, 4).map(Number)
const folder = mkdtempSync(join(tmpdir(), 'stratalog-query-'))
const engine = threadEngine({ folder, bootId: 'bench', key: null })
const broker = await openBroker({ openTableEngine: () => Promise.resolve(engine) })
const { tables } = broker
const call = { table: 'orders' }
const keyOf = (n: number): Uint8Array => Buffer.from(`order-${String(n).padStart(8, '0')}`)
const is = (op: 'eq' | 'lt', index: string, term: number): Filter => ({ op, index, term })

async function load(): Promise<void> {
  const settings = {
    'cleanup.policy': 'compact',
    'table.enable': 'true',
    'table.indexes': 'customer:$.customer,total:$.total',
  }
  await broker.upstream.createTopic({ name: 'orders', partitions, settings })
  for (let from = 0; from < keys; from += 1000) {
    const changes = Array.from({ length: 1000 }, (_, i): Change => {
      const [customer, total] = [1e4, 1e6].map((count) => Math.floor(Math.random() * count))
      const bytes = Buffer.from(JSON.stringify({ customer, total, note: 'x'.repeat(58) }))
      return { kind: 'put', key: keyOf(from + i), value: { bytes, contentType: null } }
    })
    const groups = Map.groupBy(changes, ({ key }) => partitionOf(key, partitions))
    await Promise.all(Array.from(groups.values(), (group) => tables.write(call, group)))
    if (from % 20_000 === 0) await tables.count(call, null)
  }
}

async function measure(what: string, count: number, work: (n: number) => Promise<unknown>) {
  const [times, cpu] = [[] as number[], process.cpuUsage()]
  for (let n = 0; n < count; n++) {
    const startMs = performance.now()
    await work(n)
    times.push(performance.now() - startMs)
  }
  const { user, system } = process.cpuUsage(cpu)
  const cpuMs = ((user + system) / count / 1000).toFixed(1)
  const [median, most] = [count >> 1, count - 1].map((at) =>
    times.sort((a, b) => a - b)[at]?.toFixed(1),
  )
  console.log(`${what}: median ${median} ms, max ${most} ms, CPU ${cpuMs} ms`)
}

const query = (filter: Filter, orderBy: string | null = null) =>
  tables.query(
    call,
    { filter, orderBy },
    { limit: 100, cursor: null, isDescending: orderBy !== null },
  )

try {
  await measure('load', 1, load)
  await measure('count all', 3, () => tables.count(call, null))
  await measure('one customer', 50, (n) => query(is('eq', 'customer', n)))
  await measure('one customer, ordered', 50, (n) => query(is('eq', 'customer', 100 + n), 'total'))
  for (const share of [0.001, 0.01, 0.1, 0.9]) {
    const filter = is('lt', 'customer', share * 1e4)
    await measure(`${share * 100} % by key`, 15, () => query(filter))
    await measure(`${share * 100} % by another index`, 15, () => query(filter, 'total'))
  }
  const most = is('lt', 'total', 9e5)
  await measure('90 % by its index', 15, () => query(most, 'total'))
  await measure('count 90 %', 3, () => tables.count(call, most))
  const heavy = tables.count(call, { op: 'not', filter: most })
  await measure('gets beside a full walk', 100, (n) => tables.get(call, [{ key: keyOf(n) }]))
  await heavy
} finally {
  await broker.close()
  rmSync(folder, { recursive: true })
}
