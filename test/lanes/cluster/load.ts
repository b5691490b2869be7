// Load from real Kafka clients, and the verdict on their history. librdkafka produces, consumes and
// commits offsets in a Python process. kafkajs produces in this one. Both use the monotonic clock.
import { type ChildProcess, spawn } from 'node:child_process'
import { openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { Kafka, logLevel, type Producer } from 'kafkajs'
import { must } from '../../../src/base/assert.ts'
import { checkHistory, describeAnomaly } from '../../history/check.ts'
import type { Operation } from '../../history/history.ts'
import { untilNone } from '../../support/wait.ts'
import { type Brokers, kafkaOf } from './brokers.ts'

/** librdkafka settings. */
export type Settings = Readonly<Record<string, number | string>>

/** Short backoffs. They suffice when a dead broker's connections are reset. */
export const QUICK_RETRIES: Settings = {
  'reconnect.backoff.ms': 20,
  'reconnect.backoff.max.ms': 100,
  'retry.backoff.ms': 20,
  'retry.backoff.max.ms': 100,
  'topic.metadata.refresh.fast.interval.ms': 20,
}

/** Short timeouts as well. By default librdkafka waits a minute for a silent broker. */
export const QUICK_TIMEOUTS: Settings = {
  ...QUICK_RETRIES,
  'socket.timeout.ms': 1100,
  'socket.connection.setup.timeout.ms': 1000,
  'topic.metadata.refresh.interval.ms': 250,
  'metadata.max.age.ms': 900_000,
  // With sparse connections, a producer whose connections all timed out has stayed disconnected.
  'enable.sparse.connections': 'false',
  // The main thread of librdkafka 2.16 can hang for good if it bootstraps again during a failover.
  'metadata.recovery.strategy': 'none',
}

/** The workload of the clients. */
export interface LoadOptions {
  /** Names such as `orders-0`. Records with a key are bulk data and only enter a checksum. */
  readonly partitions: readonly string[]
  /** Partitions that may lose records. Only kafkajs writes to them, without retries. */
  readonly lossy?: readonly string[]
  /** Records a second that librdkafka sends to each partition. */
  readonly rate: number
  readonly settings: Settings
  /** Whether librdkafka's producer is the only client. */
  readonly onlyProduces?: boolean
  /** Whether librdkafka writes in transactions. Then keys mark no bulk data, and kafkajs rests. */
  readonly hasTransactions?: boolean
  /** Transactional producers of librdkafka, and of Java if its clients are installed. */
  readonly transactors?: number
  /** Whether clients can reach a deposed leader, which may serve an old group offset. */
  readonly hasStaleLeaders?: boolean
}

/** An operation with the client's error, if it has failed. */
type Attempt = Operation & { readonly error?: string }

type Line =
  | Attempt
  | { kind: 'stopped' }
  | { kind: 'error'; text: string }
  | { kind: 'bulk'; checksum: number }

/** Milliseconds on the clock of the history. */
export const now = (): number => Number(process.hrtime.bigint()) / 1e6

function raise(offsets: Map<string, number>, partition: string, offset = -1): void {
  offsets.set(partition, Math.max(offsets.get(partition) ?? -1, offset))
}

/** The clients of one lane. */
export class Load {
  readonly operations: Attempt[] = []
  /** The sum of the CRC-32 of the bulk records in the final read. */
  bulkChecksum = 0
  readonly #brokers: Brokers
  readonly #options: LoadOptions
  /** For each partition, when the latest acknowledged record was sent. */
  readonly #sentAt = new Map<string, number>()
  /** For each partition, the highest offsets that were acknowledged and consumed. */
  readonly #acknowledged = new Map<string, number>()
  readonly #consumed = new Map<string, number>()
  readonly #errors: string[] = []
  readonly #active = new Set<string>()
  #python: ChildProcess | null = null
  #java: ChildProcess | null = null
  #isStopping = false

  constructor(brokers: Brokers, options: LoadOptions) {
    this.#brokers = brokers
    this.#options = options
  }

  async start(): Promise<void> {
    const { ids, directory } = this.#brokers
    const { partitions, lossy = [], onlyProduces, hasTransactions } = this.#options
    const options = JSON.stringify({ ...this.#options, bootstrap: ids.map(kafkaOf).join() })
    const command = must(process.env['LANE_PYTHON'], 'isolate.sh names the interpreter')
    const python = spawn(command, [join(import.meta.dirname, 'clients.py'), options], {
      stdio: ['pipe', 'pipe', openSync(join(directory, 'librdkafka.log'), 'a')],
    })
    this.#python = python
    this.#active.add('librdkafka')
    python.on('close', (code) => {
      if (code !== 0) throw new Error('The Python clients failed. See librdkafka.log.')
      this.#python = null
    })
    const lines = createInterface({ input: must(python.stdout, 'The output is a pipe') })
    lines.on('line', (line) => this.#take(JSON.parse(line) as Line))
    if (hasTransactions === true) this.#startJava()
    const shared =
      onlyProduces === true || hasTransactions === true
        ? []
        : partitions.filter((name) => name.endsWith('-0'))
    for (const name of [...shared, ...lossy]) void this.#produce(name, !lossy.includes(name))
    await this.progress()
  }

  #startJava(): void {
    const jars = process.env['LANE_KAFKA_JARS']
    if (jars === undefined) return
    const { ids, directory } = this.#brokers
    const { partitions, rate, transactors = 1 } = this.#options
    const jvm = ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Xlog:disable']
    const source = join(import.meta.dirname, '../cluster-transactions/Transactors.java')
    const args = [ids.map(kafkaOf).join(), String(transactors), String(rate), ...partitions]
    const java = spawn('java', [...jvm, '-cp', `${jars}/*`, source, ...args], {
      stdio: ['pipe', 'pipe', openSync(join(directory, 'java.log'), 'a')],
    })
    this.#java = java
    this.#active.add('java')
    java.on('close', (code) => {
      if (code !== 0) throw new Error('The Java clients failed. See java.log.')
      this.#active.delete('java')
    })
    const lines = createInterface({ input: must(java.stdout, 'The output is a pipe') })
    lines.on('line', (line) => this.#take(JSON.parse(line) as Line))
  }

  /** Waits until every partition has acknowledged a record that was sent after this call. */
  async progress(): Promise<void> {
    const { partitions, lossy = [] } = this.#options
    const sinceMs = now()
    const isStuck = (name: string): boolean => (this.#sentAt.get(name) ?? 0) < sinceMs
    await untilNone('an acknowledgement', () => [...partitions, ...lossy].filter(isStuck))
  }

  /** Waits until the consumer has received every record that was acknowledged before this call. */
  async delivery(): Promise<void> {
    const targets = new Map(this.#acknowledged)
    const isBehind = (name: string): boolean =>
      (this.#consumed.get(name) ?? -1) < (targets.get(name) ?? -1)
    await untilNone('the consumer', () => this.#options.partitions.filter(isBehind))
  }

  /** Excuses the loss of the records that were sent to lossy partitions so far. */
  declareLoss(): void {
    const times = { invokedAt: now(), completedAt: now() }
    for (const partition of this.#options.lossy ?? []) {
      this.#take({ kind: 'declared-loss', client: 'lane', partition, outcome: 'ok', ...times })
    }
  }

  /** Stops the clients before the final read. */
  async stop(): Promise<void> {
    this.#isStopping = true
    this.#python?.stdin?.write('\n')
    this.#java?.stdin?.end()
    await untilNone('the clients to stop', () => [...this.#active])
  }

  /** Checks and counts the operations, with those of `others`. Throws on anomalies and errors. */
  async finish(others: readonly Operation[] = []): Promise<Record<string, number>> {
    await this.stop()
    this.#python?.stdin?.end()
    await untilNone('the final read', () => (this.#python === null ? [] : ['librdkafka']))
    const all = [...this.operations, ...others]
    const problems = [...checkHistory(all).map(describeAnomaly), ...this.#errors]
    if (problems.length > 0) {
      const lines = all.map((operation) => JSON.stringify(operation))
      writeFileSync(join(this.#brokers.directory, 'history.jsonl'), lines.join('\n'))
      throw new Error(`${problems.length} problems:\n${problems.slice(0, 20).join('\n')}`)
    }
    const counts: Record<string, number> = {}
    for (const one of this.operations) {
      const ending = one.kind === 'end' && (one.isCommit ? 'commit' : 'abort')
      const key = `${one.client.split('.')[0]} ${ending || one.kind} ${one.outcome}`
      counts[key] = (counts[key] ?? 0) + 1
    }
    return counts
  }

  #take(line: Line): void {
    if (line.kind === 'bulk') {
      this.bulkChecksum = line.checksum
    } else if (line.kind === 'stopped') {
      this.#active.delete('librdkafka')
    } else if (line.kind === 'error') {
      this.#errors.push(line.text)
      this.#brokers.note(line.text)
    } else {
      this.operations.push(line)
      if (line.kind === 'send' && line.outcome === 'ok') {
        this.#sentAt.set(line.partition, line.invokedAt)
        raise(this.#acknowledged, line.partition, line.offset)
      }
      if (line.kind === 'poll' && line.outcome === 'ok')
        raise(this.#consumed, line.partition, line.records?.at(-1)?.offset)
    }
  }

  async #produce(partition: string, idempotent: boolean): Promise<void> {
    const [topic = '', index] = partition.split('-')
    const retry = { retries: idempotent ? 1_000_000 : 0, initialRetryTime: 50, maxRetryTime: 200 }
    const brokers = this.#brokers.ids.map(kafkaOf)
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, requestTimeout: 2000, retry })
    let producer: Producer | null = null
    this.#active.add(partition)
    for (let n = 0; !this.#isStopping; n++) {
      const value = `k${n}`
      const send = { kind: 'send', client: 'kafkajs', partition, value, invokedAt: now() } as const
      try {
        if (producer === null) await (producer = kafka.producer({ idempotent, retry })).connect()
        const [ack] = await producer.send({
          topic,
          messages: [{ value, partition: Number(index) }],
        })
        this.#take({ ...send, offset: Number(ack?.baseOffset), outcome: 'ok', completedAt: now() })
      } catch (error) {
        this.#take({ ...send, outcome: 'unknown', completedAt: now(), error: String(error) })
        if (idempotent) this.#brokers.note(`kafkajs send to ${partition}: ${String(error)}`)
        // kafkajs would give the next record the same sequence number.
        await producer?.disconnect()
        producer = null
      }
      await pause(Math.max(50, 2000 / this.#options.rate))
    }
    await producer?.disconnect()
    this.#active.delete(partition)
  }
}
