// Compares three Stratalog brokers with three Kafka brokers in alternating rounds. Consecutive rows
// share both clusters, because Kafka takes long to start and to warm up.
import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Bench, Row } from '../bench.ts'
import { checksOf, warmUp, type ProduceTargets } from '../measures/produce.ts'
import { makeDirectory, removeDirectory } from '../process.ts'
import { atMost, medianFigures, type Figures, type RowReport } from '../report.ts'
import type { Target } from '../targets/target.ts'
import { measureCluster, removeCluster, startKafkaCluster, startOurCluster } from './clusters.ts'
import { configureCoordinatorLog, type ClusterLoad } from './clusters.ts'

/** Pause between runs, in which Kafka deletes the previous topic's files. */
const SETTLE_MS = 1_500
/** Maximum duration of a warm-up run. */
const WARM_UP_SECONDS = 4
const SYNC_SAMPLES = 1_000

const SIXTEEN = { connections: 16, depth: 4 }
const SLOW = { connections: 1, depth: 64, records: 1, bytes: 1024, rate: 1000 }

/** The load that saturates a cluster. */
export const FULL_LOAD: ClusterLoad = { mode: 'produce', ackAfter: 'write', load: SIXTEEN }

interface SpeedRow extends Partial<ClusterLoad>, Pick<Row, 'name' | 'title'> {
  readonly targets: ProduceTargets
  /** p99 at most this many times that of the device's fdatasync. Such a row skips Kafka. */
  readonly p99OfSync?: number
}

const SPEED: readonly SpeedRow[] = [
  {
    name: 'one-write',
    title: '16 KiB, 1 × 8',
    load: { connections: 1, depth: 8 },
    targets: { timesKafka: 8 },
  },
  {
    name: 'sixteen-write',
    title: '16 KiB, 16 × 4',
    targets: { timesKafka: 5, p99OfKafka: 0.25, writtenPerByte: 1.2 },
  },
  {
    name: 'sixteen-fsync',
    title: '16 KiB, 16 × 4',
    ackAfter: 'fsync',
    targets: { timesKafka: 10, p99OfKafka: 0.25, writtenPerByte: 1.2 },
  },
  {
    name: 'large-write',
    title: '1 MiB, 4 × 2',
    load: { connections: 4, depth: 2, records: 9000 },
    targets: { timesKafka: 3 },
  },
  { name: 'slow-write', title: '1 KiB at 1,000/s', load: SLOW, targets: { p99Us: 3000 } },
  {
    name: 'slow-fsync',
    title: '1 KiB at 1,000/s',
    ackAfter: 'fsync',
    load: SLOW,
    targets: {},
    p99OfSync: 4,
  },
  {
    name: 'delivery-write',
    title: 'send to delivery of 1 KiB at 1,000/s',
    mode: 'tail',
    load: SLOW,
    targets: { p50Us: 500, p99Us: 4000 },
  },
  ...(['write', 'fsync'] as const).map((ackAfter): SpeedRow => ({
    name: `transactions-${ackAfter}`,
    title: 'transactions of 100 records, 16 producers',
    mode: 'transact',
    ackAfter,
    load: { connections: 16, records: 100 },
    targets: { timesKafka: 3 },
  })),
]

const running = new Map<'ours' | 'kafka', readonly Target[]>()

async function release(): Promise<void> {
  for (const brokers of running.values()) await removeCluster(brokers)
  running.clear()
}

/** Runs a load briefly and unmeasured. */
function rehearse(bench: Bench, brokers: readonly Target[], spec: ClusterLoad): Promise<Figures> {
  const seconds = Math.min(bench.plan.seconds, WARM_UP_SECONDS)
  const quiet = { ...bench, say: (text: string) => bench.say(`${text} (warm-up)`) }
  return measureCluster(quiet, brokers, { ...spec, load: { ...spec.load, seconds } })
}

/** Omits a run in which Kafka could not hold a fixed rate, so that the row still completes. */
async function unlessOverrun(bench: Bench, run: Promise<Figures>): Promise<Figures[]> {
  try {
    return [await run]
  } catch (error) {
    if (!String(error).includes('were not delivered')) throw error
    bench.say('  cannot hold the rate')
    return []
  }
}

async function startClusters(bench: Bench): Promise<void> {
  const kafka = await startKafkaCluster(bench)
  if (bench.systems.includes('ours')) running.set('ours', await startOurCluster(bench))
  if (kafka !== null) running.set('kafka', kafka)
  for (const brokers of running.values()) {
    await warmUp(bench, () => rehearse(bench, brokers, FULL_LOAD))
  }
}

async function runRow(bench: Bench, row: SpeedRow): ReturnType<Row['run']> {
  const spec = { ...FULL_LOAD, ...row }
  if (spec.mode === 'transact' && bench.load.kind !== 'native') {
    return { figures: {}, checks: [], skipped: 'it needs the native load generator' }
  }
  if (running.size === 0) await startClusters(bench)
  for (const brokers of spec.mode === 'transact' ? running.values() : []) {
    await configureCoordinatorLog(brokers, 'transaction', spec.ackAfter)
    // Transactions run code that the first warm-up has not reached.
    await warmUp(bench, () => rehearse(bench, brokers, spec))
  }
  const systems = [...running]
    .filter(([system]) => system === 'ours' || row.p99OfSync === undefined)
    .map(([system, brokers]) => ({ system, brokers, all: [] as Figures[] }))
  for (const { brokers } of bench.plan.isQuick ? [] : systems) {
    await unlessOverrun(bench, rehearse(bench, brokers, spec))
  }
  for (let round = 0; round < bench.plan.rounds; round++) {
    for (const { system, brokers, all } of systems) {
      await sleep(SETTLE_MS)
      const run = measureCluster(bench, brokers, spec)
      all.push(...(system === 'kafka' ? await unlessOverrun(bench, run) : [await run]))
    }
  }
  const figures: RowReport['figures'] = {}
  for (const { system, all } of systems) if (all.length > 0) figures[system] = medianFigures(all)
  const checks = checksOf(row.targets, figures)
  if (row.p99OfSync !== undefined && figures.ours !== undefined) {
    const syncUs = syncP99Us(bench.plan.parent)
    const what = `p99 of fdatasync's ${syncUs.toFixed(0)} µs`
    checks.push(atMost(what, figures.ours.p99Us / syncUs, row.p99OfSync, 'x'))
  }
  return { figures, checks }
}

/** Measures a 4 KiB write and fdatasync in an allocated file, which is what a journal does. */
function syncP99Us(parent: string): number {
  const directory = makeDirectory(parent)
  const file = openSync(`${directory}/sync`, 'w')
  const block = new Uint8Array(4096).fill(1)
  writeSync(file, new Uint8Array(SYNC_SAMPLES * block.length))
  fdatasyncSync(file)
  const samples = Float64Array.from({ length: SYNC_SAMPLES }, (_, at) => {
    const beganMs = performance.now()
    writeSync(file, block, 0, block.length, at * block.length)
    fdatasyncSync(file)
    return (performance.now() - beganMs) * 1000
  })
  closeSync(file)
  removeDirectory(directory)
  return samples.sort()[SYNC_SAMPLES * 0.99] ?? NaN
}

const memoryRow: Row = {
  name: 'cluster-memory',
  title: 'resident memory of the largest broker in the cluster rows above',
  run: async ({ reports }) => {
    const rows = reports.filter(({ name }) => name.startsWith('cluster-'))
    const peakMib = (system: 'ours' | 'kafka'): number =>
      Math.max(0, ...rows.map(({ figures }) => figures[system]?.loadedMib ?? 0))
    const [ours, kafka] = [peakMib('ours'), peakMib('kafka')]
    if (ours === 0 || kafka === 0) {
      return { figures: {}, checks: [], skipped: 'it needs another cluster row with Kafka' }
    }
    const what = `${ours.toFixed(0)} MiB of Kafka's ${kafka.toFixed(0)} MiB`
    return { figures: {}, checks: [atMost(what, ours / kafka, 0.25, '%')] }
  },
}

/** The rows, in the order in which they run. */
export const clusterSpeedRows: readonly Row[] = [
  ...SPEED.map((row): Row => ({
    name: `cluster-${row.name}`,
    title: `three brokers, ${row.title}`,
    run: (bench) => runRow(bench, row),
    release,
  })),
  memoryRow,
]
