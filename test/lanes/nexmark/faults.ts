// Writes Nexmark's events while workers and brokers are killed, paused, added and removed. The
// workers run on Node, Deno and Bun in turn. In the end each query must have exactly DuckDB's rows.
import { deepEqual, equal, ok } from 'node:assert/strict'
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { DuckDBInstance } from '@duckdb/node-api'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { connect } from '../../../src/client/client.ts'
import { Processors } from '../../../src/process/admin.ts'
import { untilNone } from '../../support/wait.ts'
import { Brokers, internalOf } from '../cluster/brokers.ts'
import { addressOf } from '../cluster/network.ts'
import { SQL, START_MS, TOPICS, generate, type Event } from './nexmark.ts'

const WAIT_MS_MAX = 300_000
const CHUNK_EVENTS = 500
const PARTITIONS = { person: 2, auction: 3, bid: 4 }
const RUNTIMES = [['node'], ['deno', 'run', '-A'], ['bun']]

const options = parseArgs({
  options: {
    events: { type: 'string', default: '200000' },
    rounds: { type: 'string', default: '16' },
    seed: { type: 'string', default: '1' },
  },
}).values
const prng = new Prng(Number(options.seed))
const events = [...generate(Number(options.seed), Number(options.events), 200)]
const brokers = new Brokers(4)
const founders = [1, 2, 3]
const peers = founders.flatMap((id) => ['--peer', `${id}@${internalOf(id)}`])
const urlOf = (id: number): string => `http://${addressOf(id)}:8080`
const workers: ChildProcess[] = []
const takeoversMs: number[] = []
let started = 0
let written = 0
/** The broker that the next fault hits. The lane itself talks to another. */
let victim = 1
const spared = (): number => (victim % 3) + 1
const log = () => connect({ url: urlOf(spared()) })
const status = () => new Processors({ url: urlOf(spared()) }).describe('nexmark').catch(() => null)

function addWorker(): void {
  const [command = '', ...flags] = RUNTIMES[started++ % RUNTIMES.length] ?? []
  const urls = founders.map((id) => urlOf(((id + started) % 3) + 1))
  const args = [
    join(import.meta.dirname, 'worker.ts'),
    join(brokers.directory, `state${prng.below(2)}`),
    ...urls,
  ]
  const file = openSync(join(brokers.directory, `worker${started}.log`), 'a')
  const child = spawn(command, [...flags, ...args], { stdio: ['ignore', file, file] })
  closeSync(file)
  workers.push(
    child.on('exit', (code) => ok(!workers.includes(child), `A worker exited with ${code}`)),
  )
}

/** Waits until `count` workers hold all tasks, and with `runs` until those have their state. */
const sharedBy = (count: number, runs = true): Promise<void> =>
  untilNone(
    `${count} workers`,
    async () => {
      const { tasks = [], state } = (await status()) ?? {}
      const holders = new Set(tasks.map(({ worker }) => worker))
      return holders.size === count && !holders.has(null) && (!runs || state === 'running')
        ? []
        : [JSON.stringify(tasks)]
    },
    { limitMs: WAIT_MS_MAX },
  )

/** One transaction keeps the partitions in step, as a producer that is never delayed would. */
async function write(chunk: readonly Event[]): Promise<void> {
  const lists = TOPICS.map((topic) => {
    const own = chunk.filter((event) => event[0] === topic)
    return [topic, own.map(([, value], at) => ({ value, partition: at % PARTITIONS[topic] }))]
  })
  const idempotencyKey = `chunk-${written++}`
  const send = () => log().transact({ records: Object.fromEntries(lists) }, { idempotencyKey })
  await untilNone(
    'a write',
    () =>
      send().then(
        () => [],
        (error: unknown) => [error],
      ),
    { limitMs: WAIT_MS_MAX },
  )
}

async function silence(
  worker: ChildProcess,
  signal: NodeJS.Signals,
  others: number,
): Promise<void> {
  const startMs = performance.now()
  worker.kill(signal)
  await sharedBy(others, false)
  takeoversMs.push(Math.round(performance.now() - startMs))
  await sharedBy(others)
}

const FAULTS: Record<string, () => unknown> = {
  'add a worker': addWorker,
  async 'kill a broker'() {
    await brokers.stop([victim], 'SIGKILL')
    await pause(3000)
    brokers.start([victim], peers)
    await brokers.ready(founders)
  },
  async 'pause a worker'() {
    const worker = must(workers.at(-1), 'a worker')
    await silence(worker, 'SIGSTOP', workers.length - 1)
    worker.kill('SIGCONT')
  },
  async 'add a broker'() {
    // A broker that was removed cannot come back with its disk.
    if (started > 3) return
    brokers.start([4], ['--join', internalOf(1)])
    await brokers.ready()
    await cli('topic', 'alter', 'nexmark.processor.shuffle', '--replicas', '4')
  },
  async 'kill a worker'() {
    await silence(must(workers.shift(), 'a worker'), 'SIGKILL', workers.length)
    addWorker()
  },
  async 'pause a broker'() {
    brokers.signal([victim], 'SIGSTOP')
    await pause(6000)
    brokers.signal([victim], 'SIGCONT')
  },
  async 'remove a worker'() {
    const worker = must(workers.shift(), 'a worker')
    worker.kill('SIGTERM')
    await once(worker, 'exit')
  },
  async 'remove a broker'() {
    if (!brokers.isRunning(4)) return
    await cli('topic', 'alter', 'nexmark.processor.shuffle', '--replicas', '3')
    await cli('cluster', 'drain', '4', '--wait')
    await brokers.stop([4], 'SIGTERM')
    await cli('cluster', 'remove', '4')
  },
}

const cli = (...words: string[]): Promise<void> =>
  untilNone(
    words.join(' '),
    () =>
      brokers.cli(words).then(
        () => [],
        (error: unknown) => [error],
      ),
    { limitMs: WAIT_MS_MAX },
  )

async function answers(): Promise<Map<string, string[]>> {
  const duck = await (await DuckDBInstance.create()).connect()
  for (const topic of TOPICS) {
    const file = join(brokers.directory, `${topic}.json`)
    writeFileSync(file, JSON.stringify(events.flatMap((one) => (one[0] === topic ? one[1] : []))))
    await duck.run(`CREATE TABLE ${topic} AS FROM read_json('${file}')`)
  }
  const all = new Map<string, string[]>()
  for (const [query, sql] of Object.entries(SQL))
    all.set(query, (await duck.runAndReadAll(sql)).getRows().map(String).sort())
  return all
}

async function rowsOf(topic: string): Promise<string[]> {
  const rows: string[] = []
  for (let partition = 0; partition < PARTITIONS.bid; partition++) {
    for (let offset = 0, end = 1; offset < end;) {
      const page = await log().read(topic, partition, { offset })
      rows.push(...page.records.map((record) => record.json<string[]>().join()))
      ;({ nextOffset: offset, end } = page)
    }
  }
  return rows.sort()
}

await brokers.run(async () => {
  brokers.settings.push(
    'offsets.topic.num.partitions=3',
    'transaction.state.log.num.partitions=3',
    'log.retention.ms=-1',
  )
  brokers.start(founders, peers)
  await brokers.ready(founders)
  for (const topic of TOPICS)
    await cli('topic', 'create', topic, '--partitions', `${PARTITIONS[topic]}`, '--replicas', '3')
  addWorker()
  addWorker()
  await sharedBy(2)
  const left = [...events]
  for (let round = 0, rounds = Number(options.rounds); round < rounds; round++) {
    const [name, fault] = must(Object.entries(FAULTS)[round % 8], 'a fault')
    const part = left.splice(0, Math.ceil(left.length / (rounds - round)))
    const writeAll = async (): Promise<void> => {
      while (part.length > 0) await Promise.all([write(part.splice(0, CHUNK_EVENTS)), pause(300)])
    }
    victim = 1 + prng.below(3)
    brokers.note(name)
    await Promise.all([writeAll(), pause(500 + prng.below(1000)).then(fault)])
    await sharedBy(workers.length)
  }
  // Each window follows only its own input. The other partitions stay idle,
  // and must not keep the last windows open.
  const time = START_MS + 30 * 86_400_000
  await write([
    ['bid', { auction: -1, bidder: -1, price: 0, time }],
    ['auction', { id: -1, seller: -1, category: 0, time }],
    ['person', { id: -2, name: '', city: '', state: '', time }],
  ])
  const rows: Record<string, number> = {}
  await untilNone(
    'all events',
    async () => {
      const { counts, tasks = [] } = (await status()) ?? {}
      return counts?.read === events.length + 3 && tasks.every(({ queued }) => queued === 0)
        ? []
        : [JSON.stringify(tasks)]
    },
    { limitMs: WAIT_MS_MAX },
  )
  equal((await status())?.counts.late, 0, 'A fault has made records late')
  for (const [query, expected] of await answers()) {
    ok(expected.length > 0)
    await untilNone(query, async () => expected.slice((await rowsOf(query)).length), {
      limitMs: WAIT_MS_MAX,
    })
    deepEqual(await rowsOf(query), expected)
    rows[query] = expected.length
  }
  const exits = workers.splice(0).map((worker) => worker.kill('SIGKILL') && once(worker, 'exit'))
  for (const exit of exits) await exit
  return { lane: 'nexmark', ...options, rows, takeoversMs }
})
