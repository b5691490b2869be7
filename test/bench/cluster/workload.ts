// A whole workload in the manner of the OpenMessaging benchmark: idempotent LZ4 producers and three
// consumer groups on 100 partitions of three brokers. `load/workload.h` is the client. Kafka runs
// first and alone, because its rate sets the pace for the latency of both systems, and because the
// kernel writes its page cache back long after a run.
import { must } from '../../../src/base/assert.ts'
import { measure, type Bench, type Row } from '../bench.ts'
import { bodyFile } from '../load/http-client.ts'
import { eventBatch } from '../measures/compressed.ts'
import { checksOf } from '../measures/produce.ts'
import { atMost, formatNumber, median, medianFigures } from '../report.ts'
import type { Check, Figures, RowReport } from '../report.ts'
import type { AckAfter, Target } from '../targets/target.ts'
import { createAssigned, withClient } from './admin.ts'
import { configureCoordinatorLog, removeCluster, spreadLayout, topicSettings } from './clusters.ts'
import { startKafkaCluster, startOurCluster } from './clusters.ts'

const LOAD = { topic: 'workload', partitions: 100, connections: 4, depth: 5, records: 100 }
/** Unmeasured runs at full load. Three JVMs take minutes to compile on two cores. */
const WARM_UP_RUNS = { kafka: 6, ours: 1 }
/** A warm-up run at full load takes this many times as long as a measured one. */
const WARM_UP_FACTOR = 4
/** Batches per second for the latency if Kafka does not run. */
const PACE_WITHOUT_KAFKA = 1000

interface Outcome {
  /** Records per second, CPU and memory at the highest rate, and latencies at `pace`. */
  readonly figures: Figures
  /** Batches per second. */
  readonly pace: number
  /** The client's share of the CPU time of client and brokers, at the highest rate. */
  readonly clientShare: number
}

/** Runs the load once. A `rate` of 0 finds the highest rate. */
async function runOnce(bench: Bench, brokers: readonly Target[], batchFile: string, rate: number) {
  const first = must(brokers[0], 'broker')
  const target = { ...first, pids: brokers.map(({ pid }) => pid) }
  const { figures, result } = await measure(bench, target, 'workload', { ...LOAD, batchFile, rate })
  const perSecond = figures.perSecond * LOAD.records
  const brokerCores = ((figures.cpuMsPerMib ?? NaN) * figures.mibPerS) / 1000
  const clientCores = result.client_cpu ?? NaN
  bench.say(
    `  ${first.system}: ${formatNumber(perSecond)} records/s, p50 ${figures.p50Us} µs, ` +
      `p99 ${figures.p99Us} µs, ${formatNumber((brokerCores * 1e6) / perSecond)} µs CPU/record, ` +
      `cores: brokers ${formatNumber(brokerCores)}, client ${formatNumber(clientCores)}`,
  )
  return { ...figures, perSecond, clientShare: clientCores / (clientCores + brokerCores) }
}

/** Measures a cluster and removes it. Without a `pace`, it uses half of its highest rate. */
async function measureWorkload(
  bench: Bench,
  brokers: readonly Target[],
  options: { readonly ackAfter: AckAfter; readonly pace?: number },
): Promise<Outcome> {
  const { port, system } = must(brokers[0], 'broker')
  const { rounds, isQuick } = bench.plan
  const settings = topicSettings(system, options.ackAfter)
  const layout = spreadLayout(LOAD.partitions)
  await withClient(port, (client) => createAssigned(client, LOAD.topic, layout, settings))
  await configureCoordinatorLog(brokers, 'group', options.ackAfter)
  const batchFile = bodyFile(eventBatch('lz4', LOAD.records))
  const series = async (rate: number, warmUps: number) => {
    const seconds = bench.plan.seconds * (rate === 0 && !isQuick ? WARM_UP_FACTOR : 1)
    const plan = { ...bench.plan, seconds }
    const quiet = { ...bench, plan, say: (text: string) => bench.say(`${text} (warm-up)`) }
    for (let i = 0; i < (isQuick ? 1 : warmUps); i++) await runOnce(quiet, brokers, batchFile, rate)
    const runs = []
    for (let i = 0; i < rounds; i++) runs.push(await runOnce(bench, brokers, batchFile, rate))
    return runs
  }
  const full = await series(0, WARM_UP_RUNS[system === 'kafka' ? system : 'ours'])
  const highest = medianFigures(full)
  const { pace = highest.perSecond / LOAD.records / 2 } = options
  const { p50Us, p99Us } = medianFigures(await series(pace, 1))
  await removeCluster(brokers)
  const clientShare = median(full.map((run) => run.clientShare))
  return { figures: { ...highest, p50Us, p99Us }, pace, clientShare }
}

async function runRow(bench: Bench, ackAfter: AckAfter): ReturnType<Row['run']> {
  if (bench.load.kind !== 'native') {
    return { figures: {}, checks: [], skipped: 'it needs the native load generator' }
  }
  const figures: RowReport['figures'] = {}
  const checks: Check[] = []
  const theirs = await startKafkaCluster(bench)
  const kafka = theirs && (await measureWorkload(bench, theirs, { ackAfter }))
  if (kafka !== null) {
    figures.kafka = kafka.figures
    checks.push(atMost("client's CPU share beside Kafka", kafka.clientShare, 0.2, '%'))
  }
  if (bench.systems.includes('ours')) {
    const brokers = await startOurCluster(bench, { 'group.initial.rebalance.delay.ms': '0' })
    const pace = kafka?.pace ?? PACE_WITHOUT_KAFKA
    const ours = await measureWorkload(bench, brokers, { ackAfter, pace })
    figures.ours = ours.figures
    checks.push(atMost("client's CPU share", ours.clientShare, 0.2, '%'))
  }
  const [ourMib, kafkaMib] = [figures.ours?.loadedMib, figures.kafka?.loadedMib]
  if (ourMib && kafkaMib) {
    checks.push(atMost(`memory of Kafka's ${kafkaMib.toFixed(0)} MiB`, ourMib / kafkaMib, 0.5, '%'))
  }
  return { figures, checks: [...checksOf({ timesKafka: 2, p99OfKafka: 0.5 }, figures), ...checks] }
}

/** One row for each durability level. */
export const workloadRows: readonly Row[] = (['write', 'fsync'] as const).map((ackAfter) => ({
  name: `workload-${ackAfter}`,
  title: 'three brokers, 100 partitions, LZ4 producers and three groups, records/s',
  run: (bench) => runRow(bench, ackAfter),
}))
