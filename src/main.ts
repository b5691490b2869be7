// The composition root: the only file that knows all. Reads settings, makes the platform's ports,
// opens a broker and its HTTP port, and hands back something to close.
//
//   import { startBroker } from 'stratalog'
//   const broker = await startBroker({ memory: true })
//   // broker.kafka.port …
//   await broker.close()
import * as fs from 'node:fs'
import * as os from 'node:os'
import * as path from 'node:path'
import { openObjectStore } from '../adapters/object-store/open.ts'
import { StoreThread } from '../adapters/object-store/threaded/store-thread.ts'
import { Archive } from '../edge/bucket/archive.ts'
import { onlyOwnHosts } from '../edge/auth/origin.ts'
import { GATEWAY_LIMITS, createGateway } from '../edge/gateway.ts'
import { sweepStreams } from '../edge/streams/routes.ts'
import { UsageError } from './base/errors.ts'
import { GiB } from './base/units.ts'
import { Broker } from './broker/broker.ts'
import type { Restored } from './broker/tier/restore.ts'
import { MAIN_STORE, type BrokerSettings } from './config/broker-values.ts'
import { loadSettings } from './config/load.ts'
import type { ReadFile } from './config/settings-file.ts'
import { Rounds } from './log/retention/rounds.ts'
import type { ObjectStore } from './ports/object-store.ts'
import type { Telemetry } from './ports/telemetry.ts'
import type { NamedStore } from './tier/tier-store.ts'
import { VERSION } from './base/version.ts'
import { Settings } from './config/settings.ts'
import { createClock } from './platform/clock.ts'
import { createCompression } from './platform/compression.ts'
import { createCrypto } from './platform/crypto.ts'
import type { DescriptorShares } from './platform/descriptors/limit.ts'
import {
  descriptorLimit,
  shareDescriptors,
  smallLimitWarning,
} from './platform/descriptors/limit.ts'
import { reserveDescriptors } from './platform/descriptors/reserve.ts'
import { openDisk } from './platform/disk.ts'
import { createMemoryDisk } from './platform/memory-disk.ts'
import { createNetwork } from './platform/network.ts'
import { createTelemetry } from './platform/telemetry.ts'
import { createHttpApp } from './broker/http/app.ts'
import { HTTP_LIMITS } from './platform/http/limits.ts'
import { serve } from './platform/http-server.ts'

export { VERSION }

/** An address to listen on or to reach. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/** How `startBroker` is asked to run; everything has a default. */
export interface StartBrokerOptions {
  /** Where data lies; `./data` if absent and `memory` is not set. */
  readonly dataDir?: string
  /** Keep everything in memory, on free ports: for tests of other projects. */
  readonly memory?: boolean
  readonly kafka?: HostPort
  readonly http?: HostPort
  readonly nodeId?: number
  readonly clusterId?: string
  readonly rack?: string
  /** URL of the object store; `file://` inside the data directory if absent. */
  readonly store?: string
  /** URLs of further stores that topics may name in `tier.stores`, by their names. */
  readonly mirrors?: Readonly<Record<string, string>>
  /** Settings by name, as with `--set`. */
  readonly settings?: Readonly<Record<string, string>>
  readonly configFile?: string
  /** Where settings may also come from; nothing if absent. */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** What is logged to stderr; `warn` if absent. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | 'silent'
}

/** A broker that serves. */
export interface RunningBroker {
  readonly kafka: HostPort
  readonly http: HostPort
  /** Resolves with the reason when the broker has to stop by itself. */
  readonly failed: Promise<Error>
  /** Drains and flushes; idempotent. */
  close(): Promise<void>
}

/** How often streams that have expired are removed. */
const SWEEP_MS = 3_600_000

/**
 * Starts a broker and resolves when it serves. Throws UsageError for settings that cannot be, and
 * OperatingError when the directory or an address cannot be used.
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const { settings, warnings } = await settingsOf(options)
  const values = settings.broker
  const telemetry = createTelemetry({
    level: options.logLevel ?? 'warn',
    processMetrics: options.memory !== true,
  })
  for (const about of warnings) telemetry.log('warn', 'setting read otherwise', { about })
  const dataDirectory = options.memory === true ? 'memory:' : path.resolve(values.dataDir)
  const disk =
    options.memory === true
      ? createMemoryDisk(4 * GiB)
      : await openDisk(dataDirectory, { written: true })
  const failure = Promise.withResolvers<Error>()
  const descriptors = options.memory === true ? null : divideDescriptors(values, telemetry)
  const thread = new StoreThread()
  const ports = {
    clock: createClock(),
    crypto: thread.hashing(createCrypto()),
    compression: createCompression(),
  }
  const stores: NamedStore[] = []
  const open = async (): Promise<NamedStore[]> => {
    stores.push(...(await openStores(values, options, thread)))
    return stores
  }
  const giveBack = reserveDescriptors(descriptors?.reserved ?? 0)
  const broker = await Broker.open(
    {
      ...ports,
      disk,
      network: createNetwork(),
      telemetry,
      openStores: values.usesStore ? open : null,
    },
    {
      settings,
      dataDirectory,
      hostName: os.hostname(),
      ...(descriptors && { descriptors }),
      onFailure: (error) => failure.resolve(error),
    },
  ).catch((error: unknown) => {
    giveBack()
    throw error
  })
  let http: Awaited<ReturnType<typeof serve>>
  let sweeping: Rounds | null = null
  try {
    const failed = (error: unknown, method: string, path: string): void => {
      telemetry.log('error', 'http request failed', { method, path, error: String(error) })
    }
    const limits = GATEWAY_LIMITS
    const archive = stores[0] && new Archive({ ...ports, store: stores[0].store, cache: null })
    const { upstream } = broker
    const gatewayDeps = { ...ports, upstream, limits, failed, ...(archive && { archive }) }
    const gateway = createGateway(gatewayDeps)
    const sweeps = {
      ...{ name: 'sweep streams', everyMs: SWEEP_MS, pauseMs: 1 },
      background: (name: string, work: Promise<void>): void => {
        work.catch((error: unknown) => failed(error, 'DELETE', name))
      },
    }
    sweeping = new Rounds(ports.clock, sweeps, () => sweepStreams(gatewayDeps).then(() => false))
    sweeping.start()
    const app = createHttpApp({
      ...(!values.allowsUnauthenticated && { before: onlyOwnHosts([]) }),
      page: (context) => gateway.fetch(context.req.raw, context.env),
      about: () => ({ version: VERSION, nodeId: values.nodeId, clusterId: broker.clusterId }),
      health: () => broker.health,
      metrics: (format) => telemetry.render(format),
      failed,
    })
    // Whatever the port has no route for is the gateway's to answer.
    app.notFound((context) => gateway.fetch(context.req.raw, context.env))
    const { bodyBytesMax } = limits
    const connectionsMax = descriptors?.http ?? HTTP_LIMITS.connectionsMax
    http = await serve(app, { ...values.httpListen, limits: { bodyBytesMax, connectionsMax } })
  } catch (error) {
    await sweeping?.close()
    await broker.close().finally(giveBack)
    throw error
  }
  let closing: Promise<void> | null = null
  return {
    kafka: broker.address,
    http: { host: http.host, port: http.port },
    failed: failure.promise,
    close: () => {
      closing ??= (async (): Promise<void> => {
        try {
          await sweeping?.close()
          await broker.close()
        } finally {
          // A port left open would keep a process whose disk has failed from ending.
          await http.close()
          giveBack()
          telemetry.close()
        }
      })()
      return closing
    },
  }
}

/** Who gets how many file descriptors; warns when there are few. */
function divideDescriptors(values: BrokerSettings, telemetry: Telemetry): DescriptorShares {
  const limit = descriptorLimit()
  const { connectionsMax, journalFilesMax } = values
  const wishes = { connectionsMax, journalFilesMax, httpMax: HTTP_LIMITS.connectionsMax }
  const shares = shareDescriptors(limit, wishes)
  const advice = smallLimitWarning(limit, shares, wishes)
  if (advice !== null) telemetry.log('warn', 'few file descriptors', { advice })
  return shares
}

/**
 * The object stores of the settings; the first lies inside the data directory if they name none.
 */
async function openStores(
  values: BrokerSettings,
  { memory, environment = {} }: StartBrokerOptions,
  thread: StoreThread,
): Promise<NamedStore[]> {
  const embedded = memory === true ? 'memory:' : `file://${path.resolve(values.dataDir, 'store')}`
  const main = { name: MAIN_STORE, url: values.storeUrl ?? embedded }
  const stores: NamedStore[] = []
  for (const { name, url } of [main, ...values.mirrors]) {
    const isNear = /^(file|memory):/.test(url)
    const opening = isNear ? openObjectStore(url, environment) : thread.open(url, environment)
    stores.push({ name, store: await opening })
  }
  return stores
}

/** Builds the data directory of a broker from what a bucket has; see restore.ts. */
export async function restoreInto(
  store: ObjectStore,
  options: { readonly dataDir: string; readonly nodeId: number },
  told: (sentence: string) => void,
): Promise<Restored> {
  const { restoreCluster } = await import('./broker/tier/restore.ts')
  const disk = await openDisk(path.resolve(options.dataDir), { written: true })
  const settings = new Settings(new Map([['node.id', String(options.nodeId)]]))
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const telemetry = createTelemetry({ level: 'warn', processMetrics: false })
  try {
    return await restoreCluster({ ...ports, telemetry, disk, store }, settings, told)
  } finally {
    telemetry.close()
  }
}

/** The settings of a process: defaults, file, environment, then what the caller said. */
async function settingsOf(
  options: StartBrokerOptions,
): Promise<{ readonly settings: Settings; readonly warnings: readonly string[] }> {
  const flags: string[] = []
  const add = (name: string, value: string | number | undefined): void => {
    if (value !== undefined) flags.push(`${name}=${value}`)
  }
  if (options.memory === true) {
    add('listeners', 'PLAINTEXT://127.0.0.1:0')
    add('http.listen', '127.0.0.1:0')
    add('journal.file.bytes', 4 * 1024 * 1024)
    add('cache.bytes', 32 * 1024 * 1024)
    add('group.initial.rebalance.delay.ms', 0)
  }
  add('data.dir', options.dataDir)
  add('listeners', options.kafka && `PLAINTEXT://${hostPortText(options.kafka)}`)
  add('http.listen', options.http && hostPortText(options.http))
  add('node.id', options.nodeId)
  add('cluster.id', options.clusterId)
  add('broker.rack', options.rack)
  add('store.url', options.store)
  const mirrors = Object.entries(options.mirrors ?? {}).map(([name, url]) => `${name}=${url}`)
  if (mirrors.length > 0) add('store.mirrors', mirrors.join(','))
  for (const [name, value] of Object.entries(options.settings ?? {})) add(name, value)
  const loaded = loadSettings({
    ...(options.configFile === undefined ? {} : { file: await readConfig(options.configFile) }),
    ...(options.environment === undefined ? {} : { environment: options.environment }),
    flags,
  })
  return { settings: new Settings(loaded.values), warnings: loaded.warnings }
}

async function readConfig(path: string): Promise<ReadFile> {
  let bytes: Uint8Array
  try {
    bytes = fs.readFileSync(path)
  } catch (cause) {
    const { code = String(cause) } = cause as NodeJS.ErrnoException
    const why = code === 'ENOENT' ? 'there is no such file' : code
    throw new UsageError(`Cannot read the configuration file ${path}: ${why}`)
  }
  const { readSettingsFile } = await import('./config/settings-file.ts')
  return readSettingsFile(path, bytes)
}

const hostPortText = ({ host, port }: HostPort): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
