// Measures a large table on one broker: an indexed query, memory, and the time of a restart.
import { setTimeout as sleep } from 'node:timers/promises'
import { OUR_SETTINGS, type Bench, type Row } from '../bench.ts'
import { peakResidentMib } from '../process.ts'
import { atMost, formatNumber, median, type Check } from '../report.ts'
import { startOurs, type OurTarget } from '../targets/ours.ts'
import { loadStore, makeTable, programOf, TABLE } from './stores.ts'

/** The distinct values of the field `group` in main.go. */
const GROUPS = 10_000
const QUERIES = 200
const READY_MS_MAX = 600_000
/** TABLE_CACHE_BYTES replaces the default size of the write cache and of compaction's map. */
const { TABLE_CACHE_BYTES: bytes } = process.env
const SETTINGS =
  bytes === undefined
    ? OUR_SETTINGS
    : { 'cache.bytes': bytes, 'log.cleaner.dedupe.buffer.size': bytes }

type Measure = (bench: Bench, broker: OurTarget, keys: number) => Promise<Check[]>

const urlOf = ({ httpPort }: OurTarget): string => `http://127.0.0.1:${httpPort}/v1/tables/${TABLE}`

/** Waits until a linearizable read succeeds, which needs an index that has caught up. */
async function served(broker: OurTarget): Promise<void> {
  for (const startMs = performance.now(); ;) {
    const response = await fetch(`${urlOf(broker)}/keys/k00000000`)
    const text = await response.text()
    if (response.ok) return
    if (performance.now() > startMs + READY_MS_MAX) throw new Error(text)
    await sleep(10)
  }
}

const query: Measure = async (_bench, broker, keys) => {
  const times: number[] = []
  for (let n = 0; n < QUERIES; n++) {
    const group = (n * 37) % GROUPS
    const body = JSON.stringify({ where: { group }, limit: 100 })
    const headers = { 'content-type': 'application/json' }
    const startMs = performance.now()
    const response = await fetch(`${urlOf(broker)}/query`, { method: 'POST', headers, body })
    const text = await response.text()
    times.push(performance.now() - startMs)
    const { entries } = JSON.parse(text) as { entries?: { value: { group: number } }[] }
    const isRight = entries?.every(({ value }) => value.group === group) === true
    if (!isRight || entries.length !== keys / GROUPS) throw new Error(`A query returned ${text}`)
  }
  const p99 = times.toSorted((a, b) => a - b)[QUERIES * 0.99 - 1] ?? NaN
  return [atMost('median', median(times), 20, 'ms'), atMost('p99', p99, 20, 'ms')]
}

const memoryAndRestart: Measure = async ({ plan: { parent } }, first) => {
  const checks = [atMost('peak memory', peakResidentMib(first.pid) ?? NaN, 500, 'MiB')]
  let broker = first
  for (const kill of [true, false]) {
    await broker.stop({ kill })
    const startMs = performance.now()
    broker = await startOurs({ parent, directory: first.directory, settings: SETTINGS })
    await served(broker)
    const what = `first read after ${kill ? 'SIGKILL' : 'SIGTERM'}`
    checks.push(atMost(what, performance.now() - startMs, 2000, 'ms'))
  }
  await broker.stop()
  return checks
}

const row = (
  { name, title }: Pick<Row, 'name' | 'title'>,
  table: { readonly keys: number; readonly settings?: Record<string, string> },
  measure: Measure,
): Row => ({
  name,
  title,
  run: async (bench) => {
    const program = await programOf(bench, 'load')
    if (program === null) return { figures: {}, checks: [], skipped: 'it needs Go' }
    const keys = table.keys / (bench.plan.isQuick ? 20 : 1)
    const broker = await startOurs({ parent: bench.plan.parent, settings: SETTINGS })
    await makeTable(broker.port, table.settings)
    const store = { name: 'ours', ports: [broker.httpPort], pids: [broker.pid] } as const
    const load = { keys, ordered: true }
    const fill = await loadStore(program, store, { ...load, mode: 'fill', clients: 8, batch: 1000 })
    bench.say(`  wrote ${formatNumber(keys)} keys at ${formatNumber(fill.perSecond)}/s`)
    await served(broker)
    // Random keys fill the caches that an ordered fill has not needed.
    for (const mode of ['put', 'get'] as const) {
      await loadStore(program, store, { ...load, mode, seconds: 5 })
    }
    const checks = await measure(bench, broker, keys)
    await broker.remove()
    return { figures: {}, checks }
  },
})

/** The rows. */
export const tableSizeRows: readonly Row[] = [
  row(
    { name: 'table-query', title: '100 of a million keys by a secondary index' },
    { keys: 1_000_000, settings: { 'table.indexes': 'group:$.group' } },
    query,
  ),
  row(
    { name: 'table-size', title: 'memory and restart with 10 million keys' },
    { keys: 10_000_000 },
    memoryAndRestart,
  ),
]
