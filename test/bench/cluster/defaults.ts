// Runs Kafka's own performance tools against three brokers of each system. Both have their default
// settings, so Stratalog syncs every write and Kafka does not. One system runs at a time, and the
// best attempt counts. The README's table of speed comes from this row.
import { randomBytes, randomInt } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { must } from '../../../src/base/assert.ts'
import type { Bench, Row } from '../bench.ts'
import type { KafkaHome } from '../kafka/kafka.ts'
import { cpuSeconds } from '../process.ts'
import { atLeast, formatNumber } from '../report.ts'
import type { Target } from '../targets/target.ts'
import { awaitBrokers } from './admin.ts'
import { IDS, removeCluster, startOurCluster } from './clusters.ts'

const ATTEMPTS = 3
const TOPICS = { events: 12, ledger: 12, ping: 1 }
const TOOLS = 'org.apache.kafka.tools'

/** Takes back the tuning of the other rows. The quorum is two of three, as in Stratalog. */
const KAFKA_DEFAULTS = {
  'socket.send.buffer.bytes': '102400',
  'socket.receive.buffer.bytes': '102400',
  'replica.socket.receive.buffer.bytes': '65536',
  'share.coordinator.state.topic.replication.factor': '3',
  'share.coordinator.state.topic.min.isr': '2',
  'min.insync.replicas': '2',
}

/** One attempt against one cluster. */
interface Attempt {
  /** Runs a Java class with these space-separated arguments, and returns its output. */
  readonly tool: (main: string, words: string, ...more: string[]) => Promise<string>
  /** The arguments that make a producer send JSON events. */
  readonly events: readonly string[]
  /** A consumer group that no attempt has used. */
  readonly group: string
}

interface Load {
  readonly name: string
  /** The wanted ratio of the CPU time of Kafka's brokers to that of ours. */
  readonly target: number
  readonly unit: 'records/s' | 'ms'
  readonly attempt: (it: Attempt) => Promise<number>
}

function figure(printed: string, text: string | undefined): number {
  if (Number(text) > 0) return Number(text)
  throw new Error(`A tool of Kafka gave no figure: ${printed}`)
}

async function produce({ tool, events }: Attempt, words: string): Promise<number> {
  const printed = await tool(`${TOOLS}.ProducerPerformance`, `${words} --throughput -1`, ...events)
  return figure(printed, printed.match(/[\d.]+(?= records\/sec)/g)?.at(-1))
}

/** Returns a column of the last line of a consumer's report. */
const column = (printed: string, index: number): number =>
  figure(printed, printed.trim().split('\n').at(-1)?.split(',')[index])

/** The consumers read the records of the first load. */
const LOADS: readonly Load[] = [
  {
    name: 'produce',
    target: 5,
    unit: 'records/s',
    attempt: (it) =>
      produce(it, '--topic events --num-records 1500000 --command-property compression.type=lz4'),
  },
  {
    name: 'transactions',
    target: 5,
    unit: 'records/s',
    attempt: (it) =>
      produce(it, '--topic ledger --num-records 400000 --transaction-duration-ms 10'),
  },
  {
    name: 'consume',
    target: 1.3,
    unit: 'records/s',
    async attempt({ tool, group }) {
      const words = `--topic events --num-records 4000000 --group ${group}`
      return column(await tool(`${TOOLS}.ConsumerPerformance`, words), 9)
    },
  },
  {
    name: 'queue',
    target: 3,
    unit: 'records/s',
    async attempt({ tool, group }) {
      const entity = `--alter --entity-type groups --entity-name ${group}`
      await tool(
        'org.apache.kafka.tools.ConfigCommand',
        `${entity} --add-config share.auto.offset.reset=earliest`,
      )
      const words = `--topic events --num-records 600000 --group ${group} --timeout 30000`
      return column(await tool(`${TOOLS}.ShareConsumerPerformance`, words), 4)
    },
  },
  {
    name: 'latency',
    target: 1.8,
    unit: 'ms',
    async attempt({ tool }) {
      const words = '--topic ping --num-records 3000 --producer-acks all --record-size 200'
      const printed = await tool(`${TOOLS}.EndToEndLatency`, words)
      return figure(printed, /Avg latency: ([\d.]+)/.exec(printed)?.[1])
    },
  },
]

const event = (): string =>
  JSON.stringify({
    user: randomInt(1e6),
    page: `/item/${randomInt(500)}`,
    ms: randomInt(900),
    ref: randomBytes(16).toString('hex'),
    agent: 'Mozilla/5.0 (X11; Linux x86_64)',
  })

/** The tool's own figure, and the CPU time of all brokers meanwhile. */
interface Best {
  readonly figure: number
  readonly seconds: number
}

/** Returns the best figures of each load, and removes the brokers. */
async function measure(bench: Bench, kafka: KafkaHome, brokers: Target[]): Promise<Best[]> {
  const { port, directory, system } = must(brokers[0], 'A cluster has brokers')
  await awaitBrokers(port, IDS.length)
  const tool: Attempt['tool'] = (main, words, ...more) =>
    kafka.tool(main, ['--bootstrap-server', `127.0.0.1:${port}`, ...words.split(' '), ...more])
  const file = join(directory, 'events.ndjson')
  writeFileSync(file, Array.from({ length: 5000 }, event).join('\n'))
  for (const [name, partitions] of Object.entries(TOPICS)) {
    const words = `--create --topic ${name} --partitions ${partitions} --replication-factor 3`
    await tool(`${TOOLS}.TopicCommand`, words)
  }
  const best: Best[] = []
  const cpu = (): number => brokers.reduce((sum, { pid }) => sum + (cpuSeconds(pid) ?? NaN), 0)
  for (const { name, unit, attempt } of LOADS) {
    const all: number[] = []
    const seconds: number[] = []
    for (let at = 0; at < ATTEMPTS; at++) {
      const before = cpu()
      all.push(await attempt({ tool, events: ['--payload-file', file], group: `${name}-${at}` }))
      seconds.push(cpu() - before)
    }
    const cost = `${seconds.map(formatNumber).join(', ')} CPU seconds`
    bench.say(`  ${system}, ${name}: ${all.join(', ')} ${unit}; ${cost}`)
    best.push({
      figure: unit === 'ms' ? Math.min(...all) : Math.max(...all),
      seconds: Math.min(...seconds),
    })
  }
  await removeCluster(brokers)
  return best
}

/** The comparison that an evaluator runs first. It takes about 10 minutes. */
export const defaultsRow: Row = {
  name: 'defaults',
  title: "Kafka's own tools against three brokers of each system, with default settings",
  async run(bench) {
    const { kafka, plan } = bench
    if (kafka === null) return { figures: {}, checks: [], skipped: 'it needs Kafka' }
    // Kafka runs last, because its dirty pages would slow our syncs.
    const ours = await measure(bench, kafka, await startOurCluster(bench))
    const cluster = kafka.startCluster(plan.parent, IDS.length, undefined, () => KAFKA_DEFAULTS)
    const theirs = await measure(bench, kafka, await cluster)
    const checks = LOADS.flatMap(({ name, target, unit }, at) => {
      const ratio = (of: keyof Best): number => (ours[at]?.[of] ?? NaN) / (theirs[at]?.[of] ?? NaN)
      return [
        atLeast(`${name}, speed`, ratio('figure') ** (unit === 'ms' ? -1 : 1), 1, 'x'),
        atLeast(`${name}, Kafka's CPU`, 1 / ratio('seconds'), target, 'x'),
      ]
    })
    return { figures: {}, checks }
  },
}
