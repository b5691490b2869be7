// The site of a restore drill on loopback: brokers, gateways and `tier restore` as processes, and
// KafkaJS as the transactional producer.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Kafka, logLevel } from 'kafkajs'
import type { Prng } from '../../../src/base/prng.ts'
import { peerFlags } from '../../interop/peers.ts'
import { pick } from '../../simulator/plan.ts'
import { Unavailable, persist } from '../../simulator/restore/fixture.ts'
import type {
  Http,
  KafkaProducer,
  Restore,
  RestoreFixture,
} from '../../simulator/restore/fixture.ts'
import { freePort } from '../../support/ports.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { BrokerProcess } from '../support/durability.ts'

const TIMEOUT_MS = 15_000
/** The settings with which a broker starts quickly. */
export const SMALL_BROKER = {
  'journal.file.bytes': String(4 << 20),
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '3',
}

/** Makes requests to `HOST:PORT`. */
export const httpAt =
  (address: string): Http =>
  (path, init) =>
    fetch(`http://${address}${path}`, { ...init, signal: AbortSignal.timeout(TIMEOUT_MS) })
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch((error: unknown) => ({ status: 0, text: String(error) }))

/** Throws Unavailable in place of any error. */
export function unavailable(error: unknown): never {
  throw new Unavailable(String(error))
}

/** Starts a transactional producer of KafkaJS. */
export async function startProducer(
  brokers: string[],
  transactionalId: string,
): Promise<KafkaProducer> {
  const retry = { retries: 4, initialRetryTime: 30, maxRetryTime: 300 }
  const kafka = new Kafka({
    brokers,
    retry,
    requestTimeout: TIMEOUT_MS,
    logLevel: logLevel.NOTHING,
  })
  const producer = kafka.producer({
    transactionalId,
    transactionTimeout: TIMEOUT_MS,
    maxInFlightRequests: 1,
    retry,
  })
  const close = (): Promise<void> => producer.disconnect()
  await producer.connect().catch((error: unknown) => close().then(() => unavailable(error)))
  const run: KafkaProducer['run'] = async ({ records, group, position }, end) => {
    const transaction = await producer.transaction()
    for (const [topic, messages] of Object.entries(records)) {
      // A retry of KafkaJS drops a partition that has moved to a broker which has responded.
      for (const batch of Map.groupBy(messages, ({ partition }) => partition).values())
        await transaction.send({ topic, messages: batch })
    }
    const partitions = [{ partition: position.partition, offset: String(position.offset) }]
    const topics = [{ topic: position.topic, partitions }]
    await transaction.sendOffsets({ consumerGroupId: group, topics })
    await transaction[end]()
  }
  return { run: (transaction, end) => run(transaction, end).catch(unavailable), close }
}

/** Runs `read` on a new gateway with these flags of a store. */
export async function withGateway<T>(
  store: readonly string[],
  read: (http: Http) => Promise<T>,
): Promise<T> {
  const flags = ['gateway', '--http', '127.0.0.1:0', ...store]
  const gateway = spawn(LAUNCHER, flags, { stdio: ['ignore', 'pipe', 'ignore'] })
  const exited = once(gateway, 'exit')
  try {
    for await (const line of createInterface({ input: gateway.stdout })) {
      const address = /^ready .*http=(\S+)/.exec(line)?.[1]
      if (address !== undefined) return await read(httpAt(address))
    }
    throw new Error('The gateway does not start')
  } finally {
    gateway.kill('SIGKILL')
    await exited
  }
}

/** The processes of one round. All their files are in one directory. */
export class Processes implements RestoreFixture {
  readonly prng: Prng
  readonly patienceMs = 60_000
  /** A busy machine delays uploads, so only the simulation checks the age of a cut. */
  readonly cutMarginMs = null
  readonly #bucket: string
  readonly #data: string
  readonly #store: readonly string[]
  readonly #settings: readonly string[]
  #brokers: BrokerProcess[] = []

  constructor(directory: string, prng: Prng, settings: Readonly<Record<string, string>>) {
    this.prng = prng
    this.#bucket = join(directory, 'bucket')
    this.#data = join(directory, 'data')
    this.#store = ['--store', `file://${this.#bucket}`]
    this.#settings = Object.entries({ ...SMALL_BROKER, ...settings }).flatMap((pair) => [
      '--set',
      pair.join('='),
    ])
  }

  /** The latest warnings and errors of the brokers. */
  get errors(): string {
    return this.#brokers
      .map(({ errors }) =>
        errors
          .split('\n')
          .filter((line) => !line.includes('"info"'))
          .join('\n'),
      )
      .join('\n')
  }

  /** The brokers' Kafka listeners. */
  get addresses(): string[] {
    return this.#brokers.map(({ bootstrap }) => bootstrap)
  }

  /** Starts a new cluster. */
  async found(count: number): Promise<void> {
    mkdirSync(this.#bucket)
    await this.#start(count, count > 1 ? await peerFlags(count) : [])
  }

  /** Kills the brokers. */
  async close(): Promise<void> {
    await Promise.all(this.#brokers.map((broker) => broker.stop('SIGKILL')))
  }

  readonly http: Http = (path, init) => httpAt(pick(this.prng, this.#brokers).http)(path, init)

  wallMs(): number {
    return Date.now()
  }

  sleep(delayMs: number): Promise<void> {
    return pause(delayMs)
  }

  producer(transactionalId: string): Promise<KafkaProducer> {
    return startProducer(this.addresses, transactionalId)
  }

  withBucket<T>(read: (http: Http) => Promise<T>): Promise<T> {
    return withGateway(this.#store, read)
  }

  /** Also waits until a dry run shows that the cut has reached the running pipeline. */
  async destroyAfter(delayMs: number): Promise<number> {
    const sinceMs = Date.now()
    await pause(delayMs)
    await this.untilCut(sinceMs)
    const lostMs = Date.now()
    await this.close()
    rmSync(this.#data, { recursive: true })
    return lostMs
  }

  /** Waits until a dry run returns to `sinceMs` or later. */
  untilCut(sinceMs: number): Promise<void> {
    return persist(this, async () => {
      const { cutMs } = await this.#restore('--dry-run')
      if ((cutMs ?? 0) < sinceMs) throw new Unavailable(`The cut stays at ${cutMs}`)
    })
  }

  async restore(atMs: number | undefined): Promise<Restore> {
    const at =
      atMs === undefined ? [] : ['--at', new Date(atMs).toISOString(), '--allow-later-writes']
    const restore = await this.#restore('--data-dir', join(this.#data, '1'), ...at)
    await this.#start(1, [])
    return restore
  }

  async #restore(...flags: readonly string[]): Promise<Restore> {
    const words = ['tier', 'restore', '--json', ...this.#store, ...flags]
    const { stdout, stderr } = await promisify(execFile)(LAUNCHER, words)
    const { cut } = JSON.parse(stdout) as { cut: string | null }
    return { cutMs: cut === null ? null : Date.parse(cut), warnings: stderr.split('\n') }
  }

  async #start(count: number, peers: readonly string[]): Promise<void> {
    this.#brokers = []
    for (let id = 1; id <= count; id++) {
      const flags = ['--node-id', String(id), ...this.#store, ...this.#settings, ...peers]
      const directory = join(this.#data, String(id))
      this.#brokers.push(new BrokerProcess(directory, await freePort(), [], { flags }))
    }
    await Promise.all(this.#brokers.map((broker) => broker.start()))
  }
}
