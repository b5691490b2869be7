// The processes of the lane, on the loopback of its own namespace. The east has three brokers that
// encrypt their disks and their bucket, two gateways and a processor's worker. The west has one
// broker that mirrors the east. Its bucket is plaintext, because an Iceberg table needs that.
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { hash, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setDefaultCACertificates } from 'node:tls'
import { promisify } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { MiB } from '../../../src/base/units.ts'
import type { ConnectOptions } from '../../../src/client/client.ts'
import { SECRET } from '../../services/endpoints/senders.ts'
import { startVersityGw } from '../../stores/versitygw.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { untilNone } from '../../support/wait.ts'
import { Middlebox } from '../tier-clouds/middlebox.ts'

const PROXY_PORT = 9000
const COMMAND_MS = 180_000
const [CLASS, COLD] = ['x-amz-storage-class', 'GLACIER_IR']
const COPIED = {
  status: 200,
  type: 'application/xml',
  text: '<CopyObjectResult></CopyObjectResult>',
}

/** The names of the processes. */
export const EAST: readonly string[] = ['east-1', 'east-2', 'east-3']
export const WEST = 'west-1'
export const GATEWAYS: readonly string[] = ['gateway-1', 'gateway-2']
export const WORKER = 'worker'
/** The broker that a restore builds. It has the address of the first one. */
export const RESTORED = 'restored'

/** The HTTPS address of each server. */
export const URLS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(EAST.map((name, at) => [name, `https://127.0.0.1:${9392 + at}`])),
  ...Object.fromEntries(GATEWAYS.map((name, at) => [name, `https://127.0.0.1:${8441 + at}`])),
  [WEST]: 'https://127.0.0.1:19392',
  [RESTORED]: 'https://127.0.0.1:9392',
}
/** The API key of the user who is revoked. */
export const LEAVER_KEY = 'sl_leaver_0123456789abcdefghij'
/** The Kafka addresses of the east. */
export const BOOTSTRAP = '127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094'

/** How long a record stays on a disk, and how long it may wait for the archive. */
export const LOCAL_RETENTION_MS = 30_000
export const UPLOAD_LAG_MS = 30_000
/** The smallest retention of the audit files. */
export const AUDIT_RETENTION_MIB = 8

/** Short times and small caches, so that everything turns over many times. */
const SETTINGS = {
  'http.auth.file': 'auth.json',
  'push.allowed.networks': '127.0.0.1/32',
  'log.retention.ms': 420_000,
  'log.local.retention.ms': LOCAL_RETENTION_MS,
  'log.roll.ms': 60_000,
  'log.retention.check.interval.ms': 5000,
  'log.cleaner.delete.retention.ms': 180_000,
  'log.cleaner.max.compaction.lag.ms': 90_000,
  'log.scrub.interval.ms': 300_000,
  'tier.upload.max.lag.ms': UPLOAD_LAG_MS,
  'tier.snapshot.interval.ms': 10_000,
  'tier.delete.grace.ms': 60_000,
  'tier.restore.window.ms': 300_000,
  'tier.scrub.interval.ms': 600_000,
  'diskless.collect.interval.ms': 10_000,
  'intake.receipts.ms': 420_000,
  'producer.id.expiration.ms': 420_000,
  'transaction.max.timeout.ms': 120_000,
  'audit.topic.retention.ms': 420_000,
  'audit.log.retention.bytes': AUDIT_RETENTION_MIB * MiB,
  'offsets.topic.num.partitions': 3,
  'offsets.topic.segment.bytes': MiB,
  'transaction.state.log.num.partitions': 3,
  'transaction.state.log.segment.bytes': MiB,
  'leader.imbalance.check.interval.seconds': 30,
  'metadata.log.max.record.bytes.between.snapshots': 65_536,
  'journal.file.bytes': 8 * MiB,
  'cache.bytes': 32 * MiB,
  'tier.cache.bytes': 16 * MiB,
  'diskless.cache.bytes': 16 * MiB,
}

/** A cluster. The restored one keeps the name, the keys and the administrator of the east. */
export type Region = 'east' | 'west'

/** The running site. All its files are in one directory. */
export class Fixture {
  readonly directory: string
  readonly password: string = randomUUID()
  /** The directory that holds the objects of both regions. */
  bucket = ''
  readonly coldKeys: Set<string> = new Set()
  /** The processes that may exit by themselves, because their files are damaged. */
  readonly fragile: Set<string> = new Set()
  readonly #commands = new Map<string, readonly string[]>()
  readonly #running = new Map<string, ChildProcess>()
  #proxy: Middlebox | null = null

  constructor(directory: string) {
    this.directory = directory
  }

  /** The proxy in front of the S3 server. */
  get proxy(): Middlebox {
    return must(this.#proxy, 'The site is open')
  }

  /** Starts all but the worker, and applies the files. Returns the function that stops all. */
  async open(): Promise<() => Promise<void>> {
    const store = await startVersityGw()
    this.bucket = join(store.directory, 'bucket')
    this.#proxy = new Middlebox(Number(/:(\d+)&/.exec(store.url)?.[1]))
    // The S3 server has no classes, so the proxy keeps them.
    this.#proxy.rule = (request) => {
      const [key = ''] = request.url.split('?')
      const responseHeaders = this.coldKeys.has(key) ? { [CLASS]: COLD } : {}
      if (request.headers[CLASS] !== COLD) return { ...request, responseHeaders }
      this.coldKeys.add(key)
      return COPIED
    }
    await this.#proxy.up(PROXY_PORT)
    Object.assign(process.env, store.environment, {
      LANE_PASSWORD: this.password,
      HOOK_SECRET: SECRET,
    })
    await Promise.all([this.#secure('east', BOOTSTRAP), this.#secure('west', '127.0.0.1:19092')])
    const authorities = [this.#read('east/ca.crt'), this.#read('west/ca.crt')]
    setDefaultCACertificates(authorities)
    writeFileSync(this.path('ca.crt'), authorities.join(''))
    const keys = [{ name: 'leaver', sha256: hash('sha256', LEAVER_KEY), grants: ['read:evidence'] }]
    writeFileSync(this.path('auth.json'), JSON.stringify({ keys }))
    writeFileSync(this.path('password'), this.password)
    process.env['LANE_EAST_CA'] = authorities[0]
    for (const name of EAST) this.startBroker(name, name, ['http.trusted.gateways=User:gateway'])
    this.startBroker(WEST, WEST, ['encryption.bucket.enable=false'])
    await this.cli('east', ['secure', 'gateway', '127.0.0.1', '--dir', 'east'])
    await this.healthy([...EAST, WEST])
    await this.apply('east')
    for (const name of GATEWAYS) this.#startGateway(name)
    await Promise.all([this.apply('west'), this.healthy(GATEWAYS)])
    return async () => {
      await this.stop([...this.#running.keys()], 'SIGKILL')
      await store.stop()
    }
  }

  path(...parts: readonly string[]): string {
    return join(this.directory, ...parts)
  }

  /** Adds a line to the story of the run. */
  note(text: string): void {
    appendFileSync(this.path('lane.txt'), `${new Date().toISOString()} ${text}\n`)
  }

  /** The URL of a region's part of the bucket. */
  storeOf(region: Region): string {
    const endpoint = `http://127.0.0.1:${PROXY_PORT}`
    return `s3://bucket/${region}?endpoint=${endpoint}&region=us-east-1&pathStyle=true`
  }

  /** The options of a client that sends each request to a random one of these servers. */
  access(servers: readonly string[], user: 'shop' | Region = 'shop'): ConnectOptions {
    const url = 'https://balancer.invalid'
    const any = (): string => URLS[servers[Math.floor(Math.random() * servers.length)] ?? ''] ?? ''
    const login =
      user === 'shop'
        ? { user, password: this.password }
        : { user: 'admin', password: this.#read(`${user}/admin/password`).trim() }
    return { url, login, fetch: (target, init) => fetch(target.replace(url, any()), init) }
  }

  /** Returns the response of a broker to its administrator, or '' if there is none in time. */
  text(broker: string, path: string): Promise<string> {
    const { login } = this.access([broker], broker === WEST ? 'west' : 'east')
    const headers = { authorization: `Basic ${btoa(`${login?.user}:${login?.password}`)}` }
    return fetch(`${URLS[broker]}${path}`, { headers, signal: AbortSignal.timeout(3000) })
      .then((response) => response.text())
      .catch(() => '')
  }

  /** Runs a command as a region's administrator, or without a profile. Returns its output. */
  async cli(region: Region | null, words: readonly string[]): Promise<string> {
    const env = {
      ...process.env,
      ...(region && { STRATALOG_PROFILE: `${region}/admin/profile.yaml` }),
    }
    const options = { cwd: this.directory, env, timeout: COMMAND_MS, maxBuffer: 256 * MiB }
    return (await promisify(execFile)(LAUNCHER, words, options)).stdout
  }

  /** Applies a region's file of resources. */
  apply(region: Region, ...flags: readonly string[]): Promise<string> {
    const file = join(import.meta.dirname, 'streams', `${region}.yaml`)
    const url = URLS[region === 'east' ? 'east-1' : WEST] ?? ''
    return this.cli(region, ['apply', file, '--url', url, ...flags])
  }

  /** Starts the process `name` with the keys and addresses of a broker such as `east-1`. */
  startBroker(name: string, like: string, settings: readonly string[]): void {
    const [region, id] = like.split('-')
    const all = [...Object.entries(SETTINGS).map((pair) => pair.join('=')), ...settings]
    this.start(name, [
      ...[LAUNCHER, 'start', '--config', `${region}/broker-${id}/stratalog.yaml`],
      ...['--data-dir', `data/${name}`, '--rack', `zone-${id}`],
      ...all.flatMap((setting) => ['--set', setting]),
    ])
  }

  /** Starts the processor's worker against these servers. */
  startWorker(servers: readonly string[], user: 'shop' | Region = 'shop'): void {
    const options = {
      url: servers.map((name) => URLS[name]),
      login: this.access(servers, user).login,
      stateDir: this.path('data', WORKER),
    }
    const program = join(import.meta.dirname, 'load/worker.ts')
    this.start(WORKER, [process.execPath, program, JSON.stringify(options)])
  }

  /** Starts a process, by default with its last command. Its unexpected exit ends the lane. */
  start(name: string, command = must(this.#commands.get(name), 'It has run before')): void {
    const [program = '', ...words] = command
    const log = openSync(this.path(`${name}.log`), 'a')
    const env = { ...process.env, NODE_EXTRA_CA_CERTS: this.path('ca.crt') }
    const child = spawn(program, words, { cwd: this.directory, env, stdio: ['ignore', log, log] })
    closeSync(log)
    this.#commands.set(name, command)
    this.#running.set(name, child)
    child.on('exit', (code, signal) => {
      this.#running.delete(name)
      this.note(`${name} exits with ${code ?? signal}`)
      const isClean = child.killed && (code === 0 || signal === 'SIGKILL')
      if (!isClean && !this.fragile.has(name)) throw new Error(`${name} exited: ${code ?? signal}`)
    })
  }

  /** The process id, or undefined while the process is down. */
  pidOf(name: string): number | undefined {
    return this.#running.get(name)?.pid
  }

  signal(name: string, signal: NodeJS.Signals): void {
    this.#running.get(name)?.kill(signal)
  }

  async stop(names: readonly string[], signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const exits = names
      .flatMap((name) => this.#running.get(name) ?? [])
      .map((one) => once(one, 'exit'))
    for (const name of names) this.signal(name, signal)
    await Promise.all(exits)
  }

  /** Waits until these servers are ready, and the brokers among them are in sync. */
  healthy(servers: readonly string[]): Promise<void> {
    return untilNone('healthy servers', () => this.unhealthy(servers))
  }

  async unhealthy(servers: readonly string[]): Promise<string[]> {
    const probe = async (name: string): Promise<string[]> => {
      const url = `${URLS[name]}/${GATEWAYS.includes(name) ? 'readyz' : 'syncz'}`
      const response = await fetch(url, { signal: AbortSignal.timeout(5000) }).catch(() => null)
      const text = await response?.text()
      return response?.ok === true ? [] : [`${name}: ${text ?? 'no response'}`]
    }
    return (await Promise.all(servers.map(probe))).flat()
  }

  async #secure(region: Region, brokers: string): Promise<void> {
    const words = ['secure', 'init', '--dir', region, '--broker', brokers, '--encrypt']
    await this.cli(null, [...words, '--store', this.storeOf(region)])
  }

  #startGateway(name: string): void {
    this.start(name, [
      ...[LAUNCHER, 'gateway', '--http', new URL(URLS[name] ?? '').host],
      ...['--https-cert', 'east/gateways/127.0.0.1/gateway.pem', '--tls-ca', 'east/ca.crt'],
      ...['--brokers', EAST.map((one) => URLS[one]).join(), '--store', this.storeOf('east')],
      ...['--user', 'gateway', '--password-file', 'password'],
      ...['--key-file', 'east/broker-1/encryption.key', '--cache-bytes', '16MiB'],
      ...['--endpoints', join(import.meta.dirname, 'streams/endpoints.yaml')],
      ...['--auth', 'auth.json'],
    ])
  }

  #read(path: string): string {
    return readFileSync(this.path(path), 'utf8')
  }
}
