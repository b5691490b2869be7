// Fixture for the object store scenarios: a store server, broker processes, command-line helpers
// and result reporting.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { startStoreServer, type StoreServer, type StoreServerName } from '../../stores/server.ts'
import { freePort } from '../../support/ports.ts'
import { newFolder, removeFolder } from '../../support/folders.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { type Patience, until } from '../../support/wait.ts'
import { BrokerProcess } from '../support/durability.ts'

/** Broker settings with short maintenance intervals. */
const SETTINGS: Readonly<Record<string, number>> = {
  'log.retention.check.interval.ms': 300,
  'tier.check.interval.ms': 100,
  'tier.snapshot.interval.ms': 500,
  'tier.delete.grace.ms': 1_000,
  'tier.scrub.interval.ms': 1_000,
  'tier.scrub.bytes.per.second': 0,
  'group.initial.rebalance.delay.ms': 0,
}

/** Variables by name. */
export type Environment = Readonly<Record<string, string>>

/** A bucket and its credentials. */
export interface BucketAccess {
  readonly store: string
  readonly environment: Environment
}

/** The output and exit code of a command. */
export interface CommandResult {
  readonly code: number | null
  readonly out: string
  readonly errors: string
}

/** Some conditions start a process, so a costly poll leaves the CPU to the broker for a while. */
export const patience = (limitMs = 120_000, everyMs = 100): Patience => ({
  limitMs,
  everyMs: (pollMs) => Math.max(everyMs, Math.min(2 * pollMs, 4_000)),
})

/** Runs the command line with `input`, for at most two minutes. */
export async function run(
  args: readonly string[],
  environment: Environment = {},
  input = '',
): Promise<CommandResult> {
  const child = spawn(LAUNCHER, args, { env: { ...process.env, ...environment }, stdio: 'pipe' })
  let out = ''
  let errors = ''
  child.stdout.on('data', (data: Buffer) => (out += data.toString()))
  child.stderr.on('data', (data: Buffer) => (errors += data.toString()))
  child.stdin.on('error', () => undefined)
  child.stdin.end(input)
  await once(child, 'close')
  return { code: child.exitCode, out, errors }
}

/** Runs a command that must succeed and returns its output. */
export async function runOrThrow(
  args: readonly string[],
  environment: Environment = {},
  input = '',
): Promise<string> {
  const { code, out, errors } = await run(args, environment, input)
  if (code !== 0) throw new Error(`${args.join(' ')} ended with ${String(code)}: ${out}${errors}`)
  return out
}

/** One store server, everything that runs against it, and one directory for all their data. */
export class Fixture {
  readonly name: StoreServerName
  readonly server: StoreServer
  readonly directory: string
  readonly #brokers: BrokerProcess[] = []

  private constructor(name: StoreServerName, server: StoreServer) {
    this.name = name
    this.server = server
    this.directory = newFolder('clouds')
  }

  /** Starts the store server. The fixture closes itself on SIGTERM and SIGINT. */
  static async open(name: StoreServerName): Promise<Fixture> {
    const stage = new Fixture(name, await startStoreServer(name))
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.once(signal, () => void stage.close().finally(() => process.exit(1)))
    }
    return stage
  }

  /** Returns the URL and credentials of the bucket or one of its prefixes. */
  place(prefix = ''): BucketAccess {
    const { url, environment } = this.server
    return { store: prefix === '' ? url : url.replace('?', `/${prefix}?`), environment }
  }

  /** A broker on a data directory, not yet started. */
  async broker(dataDir: string, { store, environment }: BucketAccess): Promise<BrokerProcess> {
    const settings = Object.entries(SETTINGS).flatMap(([k, v]) => ['--set', `${k}=${String(v)}`])
    const broker = new BrokerProcess(join(this.directory, dataDir), await freePort(), [], {
      flags: ['--store', store, ...settings],
      environment,
    })
    this.#brokers.push(broker)
    return broker
  }

  /** Bytes of all topics in a data directory. */
  localBytes(dataDir: string): number {
    const topics = join(this.directory, dataDir, 'topics')
    const all = fs.readdirSync(topics, { recursive: true, withFileTypes: true })
    const sizes = all.map((entry) => {
      // A segment may be deleted during the scan.
      const found = fs.statSync(join(entry.parentPath, entry.name), { throwIfNoEntry: false })
      return found?.isFile() === true ? found.size : 0
    })
    return sizes.reduce((sum, size) => sum + size, 0)
  }

  /** The brokers' latest log output, for diagnosing failures. */
  get recentLogs(): string {
    return this.#brokers.map(({ errors }) => errors.slice(-6_000)).join('\n')
  }

  /** Kills all brokers. */
  async clear(): Promise<void> {
    for (const broker of this.#brokers) await broker.stop('SIGKILL')
    this.#brokers.length = 0
  }

  /** Stops all processes and removes their data. */
  async close(): Promise<void> {
    await this.clear()
    await this.server.stop()
    removeFolder(this.directory)
  }

  /** Runs a scenario, prints its result and returns whether it passed. */
  async scene(what: string, task: () => Promise<string>): Promise<boolean> {
    const begun = performance.now()
    try {
      const detail = await task()
      const seconds = ((performance.now() - begun) / 1000).toFixed(1)
      console.log(`ok ${this.name}: ${what}: ${detail} (${seconds} s)`)
      return true
    } catch (error) {
      console.log(`FAIL ${this.name}: ${what}: ${String(error)}`)
      console.log(this.recentLogs)
      process.exitCode = 1
      return false
    }
  }
}

/** Stops a broker with SIGTERM and requires exit code 0. */
export async function stopCleanly(broker: BrokerProcess): Promise<void> {
  const code = await broker.stop('SIGTERM')
  if (code !== 0) throw new Error(`the broker ended with ${String(code)}: ${broker.errors}`)
}

/** Creates a tiered topic. */
export async function createTopic(
  broker: BrokerProcess,
  topic: string,
  configs: Readonly<Record<string, string | number>>,
  partitions = 1,
): Promise<void> {
  const all = { 'remote.storage.enable': 'true', ...configs }
  const flags = Object.entries(all).flatMap(([key, value]) => ['--config', `${key}=${value}`])
  const where = ['--partitions', String(partitions), '--bootstrap', broker.bootstrap]
  await runOrThrow(['topic', 'create', topic, ...where, ...flags])
}

/** A row of `tier ls TOPIC --json`. */
export interface ArchivedPartition {
  readonly end: number
  readonly segments: number
}

/** Lists a topic's archived partitions. */
export async function archivedOf(
  { store, environment }: BucketAccess,
  topic: string,
): Promise<readonly ArchivedPartition[]> {
  const result = await run(['tier', 'ls', topic, '--json', '--store', store], environment)
  return result.code === 0 ? (JSON.parse(result.out) as ArchivedPartition[]) : []
}

/** Returns the sum of the archived end offsets of all partitions. */
export const archivedEnds = async (place: BucketAccess, topic: string): Promise<number> =>
  (await archivedOf(place, topic)).reduce((sum, { end }) => sum + end, 0)

/** The output of `tier verify --json`. */
export interface VerifyReport {
  readonly findings: readonly { readonly fault: string; readonly text: string }[]
  readonly segments: number
}

/** Waits until verification reports no findings, including orphans. */
export async function waitUntilVerified(place: BucketAccess): Promise<void> {
  let report: VerifyReport | null = null
  const condition = async (): Promise<boolean> => {
    report = await verifyBucket(place)
    return report.findings.length === 0
  }
  await until(condition, Boolean, patience()).catch((cause: unknown) => {
    throw new Error(`verification failed: ${JSON.stringify(report)}`, { cause })
  })
}

/** Verifies a bucket. */
export async function verifyBucket(place: BucketAccess, ...args: string[]): Promise<VerifyReport> {
  const all = ['tier', 'verify', '--json', '--store', place.store, ...args]
  return JSON.parse((await run(all, place.environment)).out) as VerifyReport
}

/** The sum of all samples of a metric that have `label` among their labels. */
export async function metric(broker: BrokerProcess, name: string, label = ''): Promise<number> {
  const text = await (await fetch(`http://${broker.http}/metrics`)).text()
  let sum = 0
  for (const line of text.split('\n')) {
    const matches = new RegExp(`^${name}[ {]`).test(line) && line.includes(label)
    if (matches) sum += Number(line.split(' ').at(-1))
  }
  return sum
}
