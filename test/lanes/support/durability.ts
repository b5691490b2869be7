// Helpers for the durability lanes: a broker process, retrying producers that record every
// acknowledgement, and a check of those records against the log.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { Kafka, logLevel, type Producer } from 'kafkajs'
import { must } from '../../../src/base/assert.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { untilNone } from '../../support/wait.ts'

/** Extra `start` flags and environment variables. */
export interface BrokerLaunchOptions {
  readonly flags?: readonly string[]
  readonly environment?: Readonly<Record<string, string>>
}

/** One broker process at a time on one directory and one port. */
export class BrokerProcess {
  readonly bootstrap: string
  readonly #directory: string
  readonly #wrapper: readonly string[]
  readonly #options: BrokerLaunchOptions
  #child: ChildProcess | null = null
  /** Standard error of the latest process. */
  errors = ''
  /** Where the latest process serves HTTP: `host:port`. */
  http = ''

  /** `wrapper` is a command that runs the broker, such as a tracer with its options. */
  constructor(
    directory: string,
    port: number,
    wrapper: readonly string[] = [],
    options: BrokerLaunchOptions = {},
  ) {
    this.#wrapper = wrapper
    this.#options = options
    this.#directory = directory
    this.bootstrap = `127.0.0.1:${port}`
  }

  /** The id of the running process. */
  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Starts it and waits for its ready line. */
  async start(): Promise<void> {
    const flags = ['--data-dir', this.#directory, '--kafka', this.bootstrap]
    const { flags: others = [], environment = {} } = this.#options
    const command = [...this.#wrapper, LAUNCHER, 'start', ...flags, '--http', '127.0.0.1:0']
    const child = spawn(command[0] ?? LAUNCHER, [...command.slice(1), ...others], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, ...environment },
    })
    this.#child = child
    this.errors = ''
    child.stderr.on('data', (data: Buffer) => {
      this.errors = (this.errors + data.toString()).slice(-20_000)
    })
    let out = ''
    for await (const data of child.stdout) {
      out += String(data)
      if (/^ready .*\n/m.test(out)) {
        this.http = /http=(\S+)/.exec(out)?.[1] ?? ''
        child.stdout.resume()
        return
      }
    }
    throw new Error(`The broker does not start: ${this.errors}`)
  }

  /** Waits up to `waitMs` for the broker to exit. Returns its exit code, or null on timeout. */
  async ended(waitMs: number): Promise<number | null> {
    const child = this.#child
    if (child === null) return null
    if (child.exitCode === null) {
      await Promise.race([once(child, 'exit'), pause(waitMs, null, { ref: false })])
    }
    return child.exitCode
  }

  /** Sends `signal` and waits for the broker to exit. Returns its exit code or signal. */
  async stop(signal: NodeJS.Signals): Promise<number | string | null> {
    const child = this.#child
    this.#child = null
    if (child === null) return null
    if (child.exitCode !== null || child.signalCode !== null) {
      return child.exitCode ?? child.signalCode
    }
    child.kill(signal)
    await once(child, 'exit')
    return child.exitCode ?? child.signalCode
  }
}

/** Runs the command line tool; `take` gets each line of its output. Throws when it fails. */
export async function cli(
  bootstrap: string,
  args: readonly string[],
  take: (line: string) => void = () => undefined,
): Promise<void> {
  const child = spawn(LAUNCHER, [...args, '--bootstrap', bootstrap], { stdio: 'pipe' })
  let errors = ''
  child.stderr.on('data', (data: Buffer) => (errors += data.toString()))
  const closed = once(child, 'close')
  for await (const line of createInterface({ input: child.stdout })) take(line)
  await closed
  if (child.exitCode !== 0) throw new Error(`stratalog ${args.join(' ')}: ${errors}`)
}

/** The record number at each offset, by partition. A loss skips too many offsets for an array. */
type Places = Map<number, number>[]

const PARTITIONS = 3
const noPlaces = (): Places => Array.from({ length: PARTITIONS }, () => new Map())

/** The value of a producer's `n`th record. It is deterministic, so only the number is stored. */
const valueOf = (producer: number, n: number): string =>
  `${producer}:${n}:${'x'.repeat(producer === BULK_ID ? 40_000 : n % 7 === 0 ? 3_000 : 30)}`

/** The producer whose requests have 200 KB, so that its partition skips the journal. */
const BULK_ID = 99
const BULK_PAUSE_MS = 40
const ANSWER_MS_MAX = 60_000

/** Returns a record's unique number, or -1 for a value that no producer generates. */
function numberOf(value: string): number {
  const [producer, n] = value.split(':', 2).map(Number)
  if (producer === undefined || n === undefined || value !== valueOf(producer, n)) return -1
  return producer * 2 ** 40 + n
}

/** The result of a check. `lost`, `twice`, `renamed` and `skipped` count violations. */
interface Comparison {
  readonly records: number
  readonly acknowledged: number
  readonly lost: number
  readonly twice: number
  readonly renamed: number
  /** Offsets without a record. The broker skips them when it declares a loss. */
  readonly skipped: number
}

/** A topic under load and its acknowledged records. */
export class Load {
  readonly topic: string
  readonly #acknowledged = noPlaces()
  /** Offsets that were acknowledged to two records. */
  #reusedOffsets = 0
  readonly #producers: Producer[] = []
  #running: Promise<void>[] = []
  #stopping = false
  #resting = false
  /** The producers that wait for an acknowledgement. */
  readonly #pending = new Set<number>()
  /** The record seen at each offset, which must never change. */
  readonly #seen = noPlaces()

  constructor(topic: string) {
    this.topic = topic
  }

  /**
   * Starts `count` producers, or one of large batches. Disable `idempotent` if acknowledged
   * records may be lost, because the broker then correctly rejects the next sequence number.
   */
  async start(bootstrap: string, count: number | 'bulk', idempotent = true): Promise<void> {
    for (const i of count === 'bulk' ? [BULK_ID] : Array(count).keys()) {
      const kafka = new Kafka({
        clientId: `${this.topic}-${i}`,
        brokers: [bootstrap],
        logLevel: logLevel.NOTHING,
        connectionTimeout: 1_000,
        requestTimeout: 5_000,
        retry: { retries: 1_000_000, initialRetryTime: 20, maxRetryTime: 200 },
      })
      const producer = kafka.producer({ idempotent, maxInFlightRequests: 1 })
      await producer.connect()
      this.#producers.push(producer)
      this.#running.push(this.#produce(producer, i))
    }
  }

  async #produce(producer: Producer, id: number): Promise<void> {
    for (let n = 0; !this.#stopping;) {
      const isBulk = id === BULK_ID
      if (isBulk || this.#resting) await pause(BULK_PAUSE_MS)
      if (this.#resting) continue
      const partition = isBulk ? 0 : n % PARTITIONS
      const values = Array.from({ length: isBulk ? 5 : 1 + (n % 9) }, (_, i) => valueOf(id, n + i))
      n += values.length
      const messages = values.map((value) => ({ value, partition }))
      this.#pending.add(id)
      const [ack] = await producer.send({ topic: this.topic, acks: -1, messages })
      this.#pending.delete(id)
      const base = Number(ack?.baseOffset ?? -1)
      if (base < 0) throw new Error('An acknowledgement has no offset')
      const places = must(this.#acknowledged[partition], 'A partition')
      for (const [i, value] of values.entries()) {
        if (places.has(base + i)) this.#reusedOffsets++
        places.set(base + i, numberOf(value))
      }
    }
  }

  /** Abandons the producers without waiting for pending requests. */
  abandon(): void {
    this.#stopping = true
    for (const running of this.#running) running.catch(() => undefined)
    for (const producer of this.#producers) void producer.disconnect().catch(() => undefined)
    this.#running = []
  }

  /** Sends nothing until `resume`. Throws if a pending request gets no acknowledgement. */
  rest(): Promise<void> {
    this.#resting = true
    const pending = (): number[] => [...this.#pending]
    return untilNone(`the producers of ${this.topic}`, pending, { limitMs: ANSWER_MS_MAX })
  }

  resume(): void {
    this.#resting = false
  }

  /** Stops the producers after their pending requests are acknowledged. */
  async stop(): Promise<void> {
    await this.rest()
    this.#stopping = true
    await Promise.all(this.#running)
    for (const producer of this.#producers) await producer.disconnect()
    this.#running = []
  }

  /** Reads the topic and compares it with the acknowledged records. */
  async verify(bootstrap: string): Promise<Comparison> {
    const known = this.#acknowledged.map((places) => new Map(places))
    const stored = noPlaces()
    const numbers = new Set<number>()
    let records = 0
    let twice = 0
    const ends = stored.map(() => 0)
    let renamed = this.#reusedOffsets
    const args = ['consume', this.topic, '--format', 'json', '--from', 'start', '--until-end']
    await cli(bootstrap, args, (line) => {
      const record = JSON.parse(line) as { partition: number; offset: number; value: string }
      const { partition, offset } = record
      const number = numberOf(record.value)
      records++
      must(stored[partition], 'A partition').set(offset, number)
      ends[partition] = offset + 1
      if (numbers.has(number)) twice++
      numbers.add(number)
      const seen = must(this.#seen[partition], 'A partition')
      if ((seen.get(offset) ?? number) !== number) renamed++
      seen.set(offset, number)
    })
    let acknowledged = 0
    let lost = 0
    for (const [partition, places] of known.entries()) {
      for (const [offset, number] of places) {
        acknowledged++
        if (stored[partition]?.get(offset) !== number) lost++
      }
    }
    const skipped = ends.reduce((sum, end) => sum + end) - records
    return { records, acknowledged, lost, twice, renamed, skipped }
  }
}
