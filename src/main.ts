// The composition root and public entry point. It loads the settings, creates the platform's ports,
// and starts the broker and its HTTP server.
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
import type { ParsedSettingsFile } from './config/settings-file.ts'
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

/** A network address. */
export interface HostPort {
  readonly host: string
  readonly port: number
}

/** Options of `startBroker`. All have defaults. */
export interface StartBrokerOptions {
  /** The data directory. Defaults to `./data`. Ignored if `memory` is set. */
  readonly dataDir?: string
  /** Keep all data in memory and listen on free ports. Intended for tests. */
  readonly memory?: boolean
  readonly kafka?: HostPort
  readonly http?: HostPort
  readonly nodeId?: number
  readonly clusterId?: string
  readonly rack?: string
  /** The object store URL. Defaults to a directory inside the data directory. */
  readonly store?: string
  /** URLs of additional stores, keyed by the name that topics use in `tier.stores`. */
  readonly mirrors?: Readonly<Record<string, string>>
  /** Settings by name, as with `--set`. */
  readonly settings?: Readonly<Record<string, string>>
  readonly configFile?: string
  /** Environment variables for settings and store credentials. Defaults to none. */
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** The minimum level logged to stderr. Defaults to `warn`. */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error' | 'silent'
}

/** A handle to a started broker. */
export interface RunningBroker {
  readonly kafka: HostPort
  readonly http: HostPort
  /** Resolves with the cause if the broker hits a fatal error. */
  readonly failed: Promise<Error>
  /** Drains and flushes; idempotent. */
  close(): Promise<void>
}

/** The interval between sweeps for expired streams. */
const SWEEP_MS = 3_600_000

/**
 * Starts a broker and resolves once it accepts requests. Throws UsageError for invalid settings,
 * and OperatingError if the data directory or an address is unusable.
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const { settings, warnings } = await resolveSettings(options)
  const values = settings.broker
  const telemetry = createTelemetry({
    level: options.logLevel ?? 'warn',
    processMetrics: options.memory !== true,
  })
  for (const about of warnings) telemetry.log('warn', 'configuration warning', { about })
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
  const releaseDescriptors = reserveDescriptors(descriptors?.reserved ?? 0)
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
    releaseDescriptors()
    throw error
  })
  let http: Awaited<ReturnType<typeof serve>>
  let sweeper: Rounds | null = null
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
    sweeper = new Rounds(ports.clock, sweeps, () => sweepStreams(gatewayDeps).then(() => false))
    sweeper.start()
    const app = createHttpApp({
      ...(!values.allowsUnauthenticated && { before: onlyOwnHosts([]) }),
      page: (context) => gateway.fetch(context.req.raw, context.env),
      about: () => ({ version: VERSION, nodeId: values.nodeId, clusterId: broker.clusterId }),
      health: () => broker.health,
      metrics: (format) => telemetry.render(format),
      failed,
    })
    // The gateway handles all other routes.
    app.notFound((context) => gateway.fetch(context.req.raw, context.env))
    const { bodyBytesMax } = limits
    const connectionsMax = descriptors?.http ?? HTTP_LIMITS.connectionsMax
    http = await serve(app, { ...values.httpListen, limits: { bodyBytesMax, connectionsMax } })
  } catch (error) {
    await sweeper?.close()
    await broker.close().finally(releaseDescriptors)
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
          await sweeper?.close()
          await broker.close()
        } finally {
          // Close the port even after a disk failure, or the process could not exit.
          await http.close()
          releaseDescriptors()
          telemetry.close()
        }
      })()
      return closing
    },
  }
}

/** Divides the file descriptor limit among its users. Warns if the limit is low. */
function divideDescriptors(values: BrokerSettings, telemetry: Telemetry): DescriptorShares {
  const limit = descriptorLimit()
  const { connectionsMax, journalFilesMax } = values
  const requested = { connectionsMax, journalFilesMax, httpMax: HTTP_LIMITS.connectionsMax }
  const shares = shareDescriptors(limit, requested)
  const advice = smallLimitWarning(limit, shares, requested)
  if (advice !== null) telemetry.log('warn', 'few file descriptors', { advice })
  return shares
}

/** Opens the configured object stores, the main store first. */
async function openStores(
  values: BrokerSettings,
  { memory, environment = {} }: StartBrokerOptions,
  thread: StoreThread,
): Promise<NamedStore[]> {
  const embedded = memory === true ? 'memory:' : `file://${path.resolve(values.dataDir, 'store')}`
  const main = { name: MAIN_STORE, url: values.storeUrl ?? embedded }
  const stores: NamedStore[] = []
  for (const { name, url } of [main, ...values.mirrors]) {
    const isLocal = /^(file|memory):/.test(url)
    const opening = isLocal ? openObjectStore(url, environment) : thread.open(url, environment)
    stores.push({ name, store: await opening })
  }
  return stores
}

/** Builds a broker's data directory from a bucket. See broker/tier/restore.ts. */
export async function restoreInto(
  store: ObjectStore,
  options: { readonly dataDir: string; readonly nodeId: number },
  onWarning: (message: string) => void,
): Promise<Restored> {
  const { restoreCluster } = await import('./broker/tier/restore.ts')
  const disk = await openDisk(path.resolve(options.dataDir), { written: true })
  const settings = new Settings(new Map([['node.id', String(options.nodeId)]]))
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const telemetry = createTelemetry({ level: 'warn', processMetrics: false })
  try {
    return await restoreCluster({ ...ports, telemetry, disk, store }, settings, onWarning)
  } finally {
    telemetry.close()
  }
}

/** Loads the settings. Precedence: defaults < file < environment < `options`. */
async function resolveSettings(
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

async function readConfig(path: string): Promise<ParsedSettingsFile> {
  let bytes: Uint8Array
  try {
    bytes = fs.readFileSync(path)
  } catch (cause) {
    const { code = String(cause) } = cause as NodeJS.ErrnoException
    const reason = code === 'ENOENT' ? 'there is no such file' : code
    throw new UsageError(`Cannot read the configuration file ${path}: ${reason}`)
  }
  const { readSettingsFile } = await import('./config/settings-file.ts')
  return readSettingsFile(path, bytes)
}

const hostPortText = ({ host, port }: HostPort): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
