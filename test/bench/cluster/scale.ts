// Rows that scale out: 10,000 replicated partitions, and two broker processes against one.
import { setTimeout as sleep } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import { OUR_SETTINGS, measure, type Bench, type Row } from '../bench.ts'
import { cpuSeconds, residentMib } from '../process.ts'
import { atLeast, atMost, median } from '../report.ts'
import { startOurs } from '../targets/ours.ts'
import type { Target } from '../targets/target.ts'
import { awaitBrokers, createAssigned, deleteTopic, withClient, writeToAll } from './admin.ts'
import { removeCluster, spreadLayout, startOurCluster, topicSettings } from './clusters.ts'

const TOPIC = 'bench-scale'
/** Idle CPU is measured in the second window. In the first, V8 collects the writes' garbage. */
const IDLE_WINDOW_MS = 30_000
const IDLE_SHARE_MAX = 0.05
/** Small requests load the broker most and the generator and the disk least. */
const SINGLE = { connections: 8, depth: 64, records: 1, bytes: 100 }

/** Returns the share of a core that the busiest broker uses in the next window. */
async function cpuShare(brokers: readonly Target[], windowMs: number): Promise<number> {
  const shares = brokers.map(async ({ pid }) => {
    const before = cpuSeconds(pid) ?? NaN
    await sleep(windowMs)
    return (((cpuSeconds(pid) ?? NaN) - before) * 1000) / windowMs
  })
  return Math.max(...(await Promise.all(shares)))
}

const partitionsRow: Row = {
  name: 'cluster-partitions',
  title: '10,000 partitions on three brokers (300 with --quick), then SIGKILL of the controller',
  run: async (bench) => {
    const partitions = bench.plan.isQuick ? 300 : 10_000
    const brokers = await startOurCluster(bench)
    const checks = await withClient(must(brokers[0], 'broker').port, async (client) => {
      await createAssigned(client, TOPIC, spreadLayout(partitions), topicSettings('ours', 'fsync'))
      const windowMs = bench.plan.isQuick ? 1000 : IDLE_WINDOW_MS
      const settling = await cpuShare(brokers, windowMs)
      const mib = brokers.map(({ pid }) => residentMib(pid)?.toFixed(0)).join(', ')
      bench.say(`  settling: ${(settling * 100).toFixed(1)} % of a core; resident ${mib} MiB`)
      const idle = await cpuShare(brokers, windowMs)
      const { controllerId } = await client.metadata([])
      const killedMs = performance.now()
      await must(brokers[controllerId - 1], 'controller').stop({ kill: true })
      await writeToAll(client, TOPIC, partitions)
      return [
        atMost('idle CPU of the busiest broker', idle, IDLE_SHARE_MAX, '%'),
        atMost('all partitions written after', (performance.now() - killedMs) / 1000, 3, 's'),
      ]
    })
    await removeCluster(brokers)
    return { figures: {}, checks }
  },
}

/** Returns the total rate of two generators, each with its own topic and, if possible, broker. */
function rateOfTwo(bench: Bench, { port, pid }: Target, round: number): Promise<number> {
  return withClient(port, async (client) => {
    const loads = [client.brokers[0], client.brokers.at(-1)].map((broker, at) => {
      return { ...must(broker, 'broker'), pid, topic: `${TOPIC}-${round}-${at}` }
    })
    for (const { topic, nodeId } of loads) {
      await createAssigned(client, topic, [[nodeId]], { 'ack.after': 'write' })
    }
    const runs = await Promise.all(
      loads.map((to) => measure(bench, to, 'produce', { ...SINGLE, topic: to.topic })),
    )
    for (const { topic } of loads) await deleteTopic(client, topic)
    const rate = runs.reduce((sum, { figures }) => sum + figures.perSecond, 0)
    const cpu = runs.reduce((sum, { result }) => sum + (result.client_cpu ?? 0), 0)
    bench.say(
      `  --cores ${client.brokers.length}: ${rate.toFixed(0)}/s, client CPU ${cpu.toFixed(2)}`,
    )
    return rate
  })
}

const coresRow: Row = {
  name: 'cluster-cores',
  title: '`--cores 2` against one process, 100 B one by one, 16 × 64',
  run: async (bench) => {
    const options = { parent: bench.plan.parent, settings: OUR_SETTINGS }
    const one = await startOurs(options)
    const two = await startOurs({ ...options, flags: ['--cores', '2'] })
    await awaitBrokers(two.port, 2)
    const gains: number[] = []
    for (let round = 0; round < bench.plan.rounds; round++) {
      gains.push((await rateOfTwo(bench, two, round)) / (await rateOfTwo(bench, one, round)))
    }
    await Promise.all([one.remove(), two.remove()])
    return { figures: {}, checks: [atLeast('of one process', median(gains), 1.6, 'x')] }
  },
}

/** The rows, in the order in which they run. */
export const clusterScaleRows: readonly Row[] = [partitionsRow, coresRow]
