// Measures the engine of the tables alone: `node test/bench/table-index.ts [KEYS] [PARTITIONS]
// [encrypted]`. A child loads keys in random order, reads some and kills itself in the middle of
// more writes. The parent then times the restart.
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createCompression } from '../../src/platform/compression.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import type { TableIndex } from '../../src/ports/tables/table-index.ts'
import { buildBatch } from '../../src/record/builder.ts'
import { threadEngine } from '../table/thread-engine.ts'

const BATCH = 500
const [keys = 1_000_000, partitions = 8] = process.argv.slice(2, 4).map(Number)
const rounds = Math.ceil(keys / partitions / BATCH)
const inherited = process.env['BENCH_FOLDER']
const folder = inherited ?? mkdtempSync(join(tmpdir(), 'stratalog-index-'))
const tools = { crypto: createCrypto(), compression: createCompression() }
const value = tools.crypto.randomBytes(100)
const keyOf = (n: number): Uint8Array => Buffer.from(`key-${Math.imul(n, 0x9e3779b1) >>> 0}`)

async function openAll() {
  const key = process.argv[4] === 'encrypted' ? new Uint8Array(32) : null
  const engine = threadEngine({ folder, bootId: 'bench', key })
  const names = Array.from({ length: partitions }, (_, partition) => `p${partition}`)
  return { engine, indexes: await Promise.all(names.map((name) => engine.open(name))) }
}

function put(index: TableIndex, round: number): Promise<void> {
  const from = round * BATCH
  const records = Array.from({ length: BATCH }, (_, i) => {
    return { key: keyOf((from + i) % (rounds * BATCH)), value, timestampMs: 0 }
  })
  const batches = buildBatch(records, { baseOffset: from }, tools)
  return index.apply({ batches, from, to: { offset: from + BATCH, epoch: 0 } })
}

async function get(index: TableIndex, count: number): Promise<void> {
  const some = Array.from({ length: count }, () => keyOf(Math.random() * rounds * BATCH))
  if ((await index.get(some)).some(({ row }) => row === null)) throw new Error('A key is missing')
}

async function load(): Promise<void> {
  const { indexes } = await openAll()
  const measure = async (what: string, size: number, count: number, work: typeof put) => {
    const [startMs, cpu] = [performance.now(), process.cpuUsage()]
    let slowestMs = 0
    for (let round = 0; round < count; round++) {
      const roundMs = performance.now()
      await Promise.all(indexes.map((index) => work(index, round)))
      slowestMs = Math.max(slowestMs, performance.now() - roundMs)
    }
    const [{ user, system }, total] = [process.cpuUsage(cpu), size * count * partitions]
    console.log(
      `${what}: ${Math.round((total / (performance.now() - startMs)) * 1000)}/s, ` +
        `${(user / total).toFixed(1)} + ${(system / total).toFixed(1)} µs of CPU each, ` +
        `slowest round ${Math.round(slowestMs)} ms`,
    )
  }
  const some = Math.ceil(400 / partitions)
  await measure('new keys', BATCH, rounds, put)
  await measure('replaced keys', BATCH, some, (index, round) => put(index, rounds + round))
  await measure('gets', 8, some * 50, (index) => get(index, 8))
  console.log(`peak memory: ${process.resourceUsage().maxRSS >> 10} MiB`)
  await Promise.race(indexes.map((index) => put(index, rounds + some)))
  process.kill(process.pid, 'SIGKILL')
}

async function restart(after: string): Promise<void> {
  const startMs = performance.now()
  const { engine, indexes } = await openAll()
  await Promise.all(indexes.map((index) => index.get([keyOf(0)])))
  const tookMs = Math.round(performance.now() - startMs)
  const states = await Promise.all(indexes.map((index) => index.status()))
  const found = states.reduce((sum, status) => sum + status.keys, 0)
  console.log(`first gets after ${after}: ${tookMs} ms, ${found} keys`)
  await engine.close()
}

if (inherited !== undefined) await load()
else {
  try {
    const env = { ...process.env, BENCH_FOLDER: folder }
    spawnSync(process.execPath, process.argv.slice(1), { env, stdio: 'inherit' })
    const sizes = readdirSync(folder).map((name) => statSync(join(folder, name)).size)
    console.log(`files: ${Math.round(sizes.reduce((sum, size) => sum + size) / 2 ** 20)} MiB`)
    await restart('SIGKILL')
    await restart('a clean stop')
  } finally {
    rmSync(folder, { recursive: true })
  }
}
