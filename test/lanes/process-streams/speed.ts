// Lets a processor and Kafka Streams work off the same backlog of four partitions, one after the
// other, on one broker. A run lasts from the start of its process until every result is right.
// `keys` and `scattered` hold 10 million keys, and `windows` closes a million. Streams skips these.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { build } from 'rolldown'
import { Prng } from '../../../src/base/prng.ts'
import { connect } from '../../../src/client/client.ts'
import { isRetriable } from '../../../src/client/error.ts'
import { Transport } from '../../../src/client/transport.ts'
import { partitionOf } from '../../../src/process/core/shuffle.ts'
import { Feed } from '../../../src/process/runtime/feed.ts'
import { Gateway } from '../../../src/process/runtime/gateway.ts'
import { BatchBuilder } from '../../../src/process/runtime/batches.ts'
import { TRANSACTION_TYPE } from '../../../src/process/runtime/outbox.ts'
import { START_MS, generate } from '../nexmark/nexmark.ts'

const PARTITIONS = [0, 1, 2, 3]
const BATCH_BYTES = 256 << 10
const work = process.env['WORK'] ?? ''
if (work === '') throw new Error('Set WORK to an empty directory, as run.sh does')
const { only, ...options } = parseArgs({
  options: {
    only: { type: 'string', default: 'words|q5' },
    scale: { type: 'string', default: '1' },
  },
}).values
const million = 1e6 * Number(options.scale)

type Totals = Map<string, number>
type Input = readonly [partition: number, value: string, key?: string | null, timestamp?: number]
const add = (totals: Totals, key: string): number =>
  totals.set(key, (totals.get(key) ?? 0) + 1).get(key) ?? 0
/** Distinct keys in no order. */
const scattered = (at: number): string => `user-${(Math.imul(at, 0x9e3779b1) >>> 0).toString(16)}`

/** Ten million keys, of which some come again at the end. */
function* distinct(expected: Totals, keyOf: (at: number) => string): Generator<Input> {
  for (let at = 0; at < 10 * million; at++) yield [at % 4, keyOf(at)]
  for (let at = 0; at < 10 * million; at += 997) {
    expected.set(keyOf(at), 2)
    yield [at % 4, keyOf(at)]
  }
}

/** Each yields its input, and notes the last value that each key of the output must have. */
const WORKLOADS: Record<string, (expected: Totals) => Generator<Input>> = {
  *words(expected) {
    const prng = new Prng(1)
    for (let at = 0; at < 10 * million; at++) {
      const word = `w${Math.floor(50_000 ** prng.float())}`
      add(expected, word)
      yield [at % 4, word]
    }
  },
  *q5(expected) {
    const counts: Totals = new Map()
    for (const [, bid] of generate(1, 5 * million, 10_000)) {
      if (!('auction' in bid)) continue
      for (let start = bid.time - (bid.time % 2000); start > bid.time - 10_000; start -= 2000) {
        const count = add(counts, `${start} ${bid.auction}`)
        if (count > (expected.get(`${start}`) ?? 0)) expected.set(`${start}`, count)
      }
      yield [partitionOf(`${bid.auction}`, 4), JSON.stringify(bid), `${bid.auction}`]
    }
    for (const at of PARTITIONS) yield [at, `{"auction":0,"time":${START_MS + 86_400_000}}`, '0']
  },
  keys: (expected) => distinct(expected, (at) => `user-${at}`),
  scattered: (expected) => distinct(expected, scattered),
  *windows(expected) {
    for (let at = 0; at < million; at++) {
      add(expected, scattered(at))
      yield [at % 4, scattered(at)]
    }
    for (const at of PARTITIONS) yield [at, 'end', null, START_MS + 1000]
  },
}

function start(
  command: string,
  args: readonly string[],
  stderr: 'inherit' | 'ignore' = 'inherit',
): ChildProcess {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', stderr] })
  process.on('exit', () => child.kill('SIGKILL'))
  return child.on('exit', (code) => {
    if (!child.killed) throw new Error(`${command} exited with ${code}`)
  })
}

function cpuSecondsOf({ pid }: ChildProcess): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
  return (Number(fields[11]) + Number(fields[12])) / 100
}

const broker = start(
  join(import.meta.dirname, '../../../bin/stratalog'),
  [
    ...['start', '--data-dir', `${work}/data`, '--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0'],
    ...['--set', 'group.initial.rebalance.delay.ms=0', '--set', 'log.retention.ms=-1'],
  ],
  'ignore',
)
const ready = String(await once(broker.stdout ?? broker, 'data'))
const [, bootstrap = '', http] = /kafka=(\S+).*http=(\S+)/.exec(ready) ?? []
const url = `http://${http}`
const log = connect({ url })

async function load(topic: string, inputs: Iterable<Input>): Promise<number> {
  await log.createTopic(topic, { partitions: 4 })
  const batches = PARTITIONS.map(() => new BatchBuilder())
  const flush = async (partition: number): Promise<void> => {
    const head = Buffer.from(`${JSON.stringify({ batches: [{ topic, partition }] })}\n`)
    const body = Buffer.concat([head, (batches[partition] as BatchBuilder).finish()])
    const headers = { 'content-type': TRANSACTION_TYPE, 'idempotency-key': crypto.randomUUID() }
    await new Transport({ url }).json('/v1/transactions', { method: 'POST', headers, body })
    batches[partition] = new BatchBuilder()
  }
  let count = 0
  for (const [partition, value, key = null, timestamp = START_MS] of inputs) {
    const record = { key, value, timestamp, headers: [] }
    while (!batches[partition]?.add(record, BATCH_BYTES)) await flush(partition)
    count++
  }
  await Promise.all(PARTITIONS.map(flush))
  return count
}

/** Resolves with the time of the first result, once all have come. */
function awaitResults(topic: string, expected: Totals): Promise<number> {
  const gateway = new Gateway({ url })
  const missing = new Set(expected.keys())
  let isOver = false
  let firstMs = Infinity
  const follow = async (partition: number): Promise<number> => {
    const feed = new Feed(gateway, {
      topic,
      partition,
      position: 0,
      pageBytes: 1 << 20,
      skipsGaps: false,
    })
    while (missing.size > 0) {
      await feed.fetch(5000).catch((error: unknown) => {
        if (!isRetriable(error) || isOver) throw error
      })
      if (feed.peek() !== null) firstMs = Math.min(firstMs, performance.now())
      for (let record = feed.peek(); record !== null; record = feed.peek()) {
        const key = record.key() ?? ''
        const excess = Number(record.text()) - (expected.get(key) ?? 0)
        if (excess > 0) throw new Error(`${topic} has ${record.text()} for ${key}`)
        if (excess === 0) missing.delete(key)
        feed.position = record.offset + 1
      }
    }
    return firstMs
  }
  return Promise.race(PARTITIONS.map(follow)).finally(() => {
    isOver = true
    gateway.close()
  })
}

async function measure(run: string, records: number, expected: Totals, launch: () => ChildProcess) {
  await log.createTopic(run, { partitions: 4 })
  const [startMs, brokerBefore] = [performance.now(), cpuSecondsOf(broker)]
  const child = launch()
  const firstMs = await awaitResults(run, expected)
  const peak = /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1]
  const figures = {
    records,
    perCpuSecond: Math.round(records / cpuSecondsOf(child)),
    cpuSeconds: cpuSecondsOf(child),
    brokerCpuSeconds: Number((cpuSecondsOf(broker) - brokerBefore).toFixed(1)),
    wallMs: Math.round(performance.now() - startMs),
    firstResultMs: Math.round(firstMs - startMs),
    peakMiB: Math.round(Number(peak) / 1024),
    load: loadavg()[0],
  }
  console.log(JSON.stringify({ run, ...figures }))
  child.kill('SIGTERM')
  await once(child, 'exit')
}

// Users run the compiled package, which needs no time or memory to strip types.
const file = `${work}/worker.mjs`
await build({ input: join(import.meta.dirname, 'worker.ts'), platform: 'node', output: { file } })
const jvm = ['-Dorg.slf4j.simpleLogger.defaultLogLevel=error', `-Djava.io.tmpdir=${work}`, 'Speed']
for (const [name, inputs] of Object.entries(WORKLOADS)) {
  const launchers = {
    [`${name}-stratalog`]: () => start(process.execPath, [file, name, url, `${work}/state`]),
    [`${name}-streams`]: () => start('java', [...jvm, name, bootstrap, `${work}/state`]),
  }
  const runs = Object.entries(launchers).filter(
    ([run]) => run.match(only) && /words|q5|stratalog/.test(run),
  )
  if (runs.length === 0) continue
  const expected: Totals = new Map()
  const records = await load(name, inputs(expected))
  for (const [run, launch] of runs) await measure(run, records, expected, launch)
}
// Node saves its compile cache only at a clean exit. Without it, the next run strips types again.
broker.kill('SIGTERM')
