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
import { GiB } from './base/units.ts'
import { Broker } from './broker/broker.ts'
import type { HostPort, StartBrokerOptions } from './broker/start-options.ts'
import { resolveSettings } from './broker/start-options.ts'
import type { Restored } from './broker/tier/restore.ts'
import { MAIN_STORE, type BrokerSettings } from './config/broker-values.ts'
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
export type { HostPort, StartBrokerOptions }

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
  const { settings, warnings } = await resolveSettings(options, fs.readFileSync)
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
