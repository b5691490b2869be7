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
import { openKms } from '../adapters/kms/open.ts'
import { openObjectStore } from '../adapters/object-store/open.ts'
import { StoreThread } from '../adapters/object-store/threaded/store-thread.ts'
import { withUrgentKeys } from '../adapters/object-store/threaded/urgent.ts'
import { onlyOwnHosts } from '../edge/auth/origin.ts'
import { GATEWAY_LIMITS } from '../edge/gateway.ts'
import type { BrokerGuard } from '../edge/policy/broker-guard.ts'
import { problemResponse, type Problem } from '../edge/problems.ts'
import { must } from './base/assert.ts'
import { OperatingError, UsageError } from './base/errors.ts'
import { GiB } from './base/units.ts'
import { inSlices } from './base/slices.ts'
import { VERSION } from './base/version.ts'
import type { ValidationPorts } from './broker/append/prevalidator.ts'
import { Broker, type BrokerOptions, type BrokerPorts } from './broker/broker.ts'
import { createHttpApp, type HttpApp } from './broker/http/app.ts'
import { preparesFounding } from './broker/member-options.ts'
import type { DiskEncryption } from './broker/security/disk-encryption.ts'
import type { HostPort, StartBrokerOptions } from './broker/start-options.ts'
import { addressText } from './ports/network.ts'
import { readConfig, resolveSettings } from './broker/start-options.ts'
import type { LiveEndpoints } from './services/endpoints/ports/endpoints.ts'
import { DELIVERY_PATH, LARGE_PATHS, forOtlp } from './services/endpoints/routes/routes.ts'
import type { Restored, RestoreTarget } from './services/restore/broker/restore.ts'
import { MAIN_STORE, namesCluster, type BrokerSettings } from './config/broker-values.ts'
import { advertisedAddresses, advertisedHttp } from './config/advertised.ts'
import {
  configuredKeys,
  encryptsBucket,
  encryptsDisk,
} from './config/security/encryption-settings.ts'
import { authenticatesHttp, httpAccess, endpointsFile } from './config/security/http.ts'
import { tlsPlan } from './config/security/tls.ts'
import { Settings } from './config/settings.ts'
import { loadKeyring } from './encryption/key-list.ts'
import type { Keyring } from './encryption/keyring.ts'
import { servingApp, type EarlyHttpDeps, type ServedApp } from './http-app.ts'
import { createCipher, yieldingCipher } from './platform/cipher.ts'
import { createClock } from './platform/clock.ts'
import { decompressFast } from './platform/codecs/fast-path.ts'
import { createCompression } from './platform/compression.ts'
import { createCrypto } from './platform/crypto.ts'
import type { DescriptorShares } from './platform/descriptors/limit.ts'
import {
  descriptorLimit,
  indexShare,
  shareDescriptors,
  smallLimitWarning,
} from './platform/descriptors/limit.ts'
import { reserveDescriptors } from './platform/descriptors/reserve.ts'
import { checkThreadRoom } from './platform/descriptors/worker.ts'
import { openDisk } from './platform/disk.ts'
import { createHashing } from './platform/hashing.ts'
import { HTTP_LIMITS } from './platform/http/limits.ts'
import { serve, type HttpServer } from './platform/http/server.ts'
import { inspectLimits } from './platform/machine/limits.ts'
import { inspectVolume } from './platform/machine/volume.ts'
import { createMemoryDisk } from './platform/memory-disk.ts'
import { createNetwork } from './platform/network.ts'
import type { OutboundClient } from './platform/outbound/client.ts'
import { readBootId } from './platform/process/boot-id.ts'
import { readClusterKey, readSecretFile } from './platform/process/secret-files.ts'
import { THREAD_LIMITS, ThreadPool } from './platform/process/threads.ts'
import { readUrl } from './platform/read-url.ts'
import { createTelemetry } from './platform/telemetry.ts'
import type { BrokerTls } from './platform/tls/networks.ts'
import type { Clock } from './ports/clock.ts'
import type { MachineFacts } from './ports/machine.ts'
import type { ObjectStore } from './ports/object-store.ts'
import type { Outbound } from './ports/outbound.ts'
import type { Telemetry } from './ports/telemetry.ts'
import type { DirectRouter } from './ports/web-socket.ts'
import type { BatchVerdict } from './record/validate.ts'
import type { TopicRules } from './replication/partition.ts'
import type { InitialCredential } from './security/sasl/initial-credentials.ts'
import { parseInitialCredentials } from './security/sasl/initial-credentials.ts'
import { RejectionLog } from './security/tls/rejection-log.ts'
import type { JobRunner } from './services/iceberg/core/jobs.ts'
import {
  WORKERS_MAX,
  type Outcome,
  type RunTasks,
  type Task,
} from './services/schemas/broker/payloads/tasks.ts'
import type { HostOptions } from './services/tables/core/index/messages.ts'
import { encryptedStore } from './tier/encryption/encrypted-store.ts'
import { PACKS_PREFIX } from './tier/keys.ts'
import type { NamedStore } from './tier/tier-store.ts'

export { VERSION }
export type { HostPort, StartBrokerOptions }

/** A handle to a started broker. */
export interface RunningBroker {
  readonly kafka: HostPort
  readonly http: HostPort
  /** The address that other brokers dial, and pass as `join`. */
  readonly internal: HostPort
  /** Resolves with the cause of a fatal error. After a bug, the broker also closes itself. */
  readonly failed: Promise<Error>
  /** Drains and flushes; idempotent. */
  close(): Promise<void>
}

/**
 * Starts a broker and resolves once it accepts requests. Throws UsageError for invalid settings,
 * and OperatingError if the data directory or an address is unusable. An aborted start throws the
 * signal's reason.
 */
export async function startBroker(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const cleanups: Cleanup[] = []
  let closing: Promise<void> | null = null
  const close = (): Promise<void> => (closing ??= unwind(cleanups))
  try {
    return { ...(await assemble(options, cleanups, close)), close }
  } catch (error) {
    await close()
    throw options.signal?.aborted === true ? options.signal.reason : error
  }
}

type Cleanup = () => unknown

/** Runs all cleanups, last first. It continues after an error, so that the process can exit. */
async function unwind(cleanups: Cleanup[]): Promise<void> {
  try {
    await cleanups.pop()?.()
  } finally {
    if (cleanups.length > 0) await unwind(cleanups)
  }
}

async function assemble(
  options: StartBrokerOptions,
  cleanups: Cleanup[],
  close: () => Promise<void>,
): Promise<Omit<RunningBroker, 'close'>> {
  const { settings, warnings, foundingFault } = await resolveSettings(options, fs.readFileSync)
  const values = settings.broker
  const isNew = options.memory === true || !fs.existsSync(path.join(values.dataDir, 'meta.json'))
  if (foundingFault !== null && isNew) throw new UsageError(foundingFault)
  const isClustered = namesCluster(values)
  const telemetry = createTelemetry({
    level: options.logLevel ?? 'warn',
    processMetrics: options.memory !== true,
    ...((isClustered || values.internal.isChosen) && { base: { node: values.nodeId } }),
  })
  cleanups.push(() => telemetry.close())
  for (const about of warnings) telemetry.log('warn', 'configuration warning', { about })
  const clusterKey = values.clusterKeyFile === null ? null : readClusterKey(values.clusterKeyFile)
  const tls = await openTls(settings, telemetry)
  cleanups.push(() => tls?.close())
  const keyring = await openKeyring(settings, options, telemetry)
  const dataDirectory = options.memory === true ? 'memory:' : path.resolve(values.dataDir)
  const disk =
    options.memory === true
      ? createMemoryDisk(4 * GiB)
      : await openDisk(dataDirectory, { written: true })
  const failure = Promise.withResolvers<Error>()
  const descriptors = options.memory === true ? null : divideDescriptors(values, tls, telemetry)
  const thread = new StoreThread()
  const ports = {
    clock: createClock(),
    crypto: thread.hashing(createCrypto()),
    compression: createCompression(),
  }
  const stores: NamedStore[] = []
  const encrypts = encryptsBucket(settings.read)
  const open = async (): Promise<NamedStore[]> => {
    const keys = keyring?.withCipher(yieldingCipher(createCipher())) ?? null
    for (const { name, store } of await openStores(values, options, thread)) {
      stores.push({ name, store: encryptedStore(store, keys, { encrypts, clock: ports.clock }) })
    }
    return stores
  }
  cleanups.push(reserveDescriptors(descriptors?.reserved ?? 0))
  const guardFor = await loadHttpGuard(settings, ports, telemetry, cleanups)
  const endpoints = await loadEndpoints(settings, options, telemetry)
  cleanups.push(() => endpoints?.close())
  const deps = httpDeps(settings, telemetry, ports.clock)
  let app: ServedApp = startingApp(deps)
  const connectionsMax = descriptors?.http ?? HTTP_LIMITS.connectionsMax
  const limits = {
    bodyBytesMax: GATEWAY_LIMITS.bodyBytesMax,
    largePaths: LARGE_PATHS,
    connectionsMax,
    ...tls?.httpLimits,
  }
  const direct: DirectRouter = (head) => app.direct?.(head) ?? null
  const served = { ...values.httpListen, limits, tls: tls?.http, direct, adapt: forOtlp }
  const listen = (): Promise<HttpServer> =>
    serve({ fetch: (request, peer) => app.fetch(request, peer) }, served)
  // The broker registers its HTTP port, so a free one must be chosen first. Otherwise a lone broker
  // binds last, and scripts can take an open port as a sign of readiness.
  let http = isClustered || values.httpListen.port === 0 ? await listen() : null
  cleanups.push(() => http?.close())
  const brokerPorts: BrokerPorts = {
    ...ports,
    disk,
    diskEncryption: diskEncryption(keyring, settings, telemetry, options.signal),
    hashing: createHashing(),
    validation: validationPorts(ports.clock, telemetry, cleanups),
    icebergJobs: icebergJobs(ports.clock, telemetry, cleanups),
    readUrl,
    payloadTasks: payloadTasks(ports.clock, telemetry, cleanups),
    schemaJobs: schemaJobs(ports.clock, telemetry, cleanups),
    inspectMachine: () =>
      inspectMachine(values, options.memory === true ? null : dataDirectory, tls),
    network: createNetwork(),
    tlsNetwork: createNetwork,
    outbound: outbound(ports.clock, cleanups),
    ...tls?.ports,
    telemetry,
    logLevels: telemetry.logLevels,
    openStores: values.usesStore ? open : null,
    hasTableIndexes: async () => (await disk.list('tables')).some((name) => name.endsWith('.db')),
    openTableEngine: tableEngine(options.memory === true ? null : dataDirectory, {
      clock: ports.clock,
      telemetry,
      descriptors,
    }),
  }
  const brokerOptions: BrokerOptions = {
    settings,
    dataDirectory,
    clusterKey,
    initialCredentials: readInitialCredentials(settings),
    hostName: os.hostname(),
    bootId: await readBootId(),
    http: withHostName(advertisedHttp(values, http?.port)),
    ...(options.signal && { signal: options.signal }),
    ...(descriptors && { descriptors }),
    onFailure: (error) => failure.resolve(error),
  }
  if (preparesFounding(values) && (isNew || values.restoreNumber > 0)) {
    const { prepareFounding } = await import('./services/restore/broker/founding.ts')
    const [main] = await openStores({ ...values, mirrors: [] }, options, new StoreThread())
    const raw = must(main, 'The main store is first').store
    const store = encryptedStore(raw, keyring, { encrypts, clock: ports.clock })
    // The broker registers the same metrics again.
    const own = createTelemetry({ level: options.logLevel ?? 'warn', processMetrics: false })
    await prepareFounding({ ...brokerPorts, store, telemetry: own }, brokerOptions).finally(() =>
      own.close(),
    )
  }
  const broker = await Broker.open(brokerPorts, brokerOptions)
  cleanups.push(() => broker.close())
  app = servingApp(broker, { ports, stores, deps, endpoints, guard: guardFor?.(broker) }, cleanups)
  http ??= await listen()
  // `failed` reports the bug, and a later `close` returns the same promise.
  broker.supervisor.onHalt(() => void close().catch(() => undefined))
  telemetry.log('info', 'broker started', { internal: addressText(broker.internalAddress) })
  return {
    kafka: broker.address,
    http: { host: http.host, port: http.port },
    internal: broker.internalAddress,
    failed: failure.promise,
  }
}

/** The root of a thread is .ts in a checkout and .js in the built package. */
const threadEntry = (name: string): URL =>
  new URL(`./${name}.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url)

/** Returns the loader of the tables' engine. Without a directory, the indexes are in memory. */
function tableEngine(
  directory: string | null,
  deps: { clock: Clock; telemetry: Telemetry; descriptors: DescriptorShares | null },
): BrokerPorts['openTableEngine'] {
  const { clock, telemetry, descriptors } = deps
  return async (key) => {
    const { IndexEngine } = await import('./services/tables/core/index/engine.ts')
    const { startThread } = await import('./platform/tables/thread.ts')
    const folder = directory && path.join(directory, 'tables')
    const options: HostOptions = {
      files: folder === null ? null : { folder, bootId: await readBootId(), key },
      limits: descriptors === null ? {} : { connectionsMax: indexShare(descriptors) },
    }
    const plan = { entry: threadEntry('services/tables/thread'), options, telemetry }
    return new IndexEngine(clock, (...listeners) => startThread(plan, ...listeners))
  }
}

/** Creates the port for users' URLs. Its code loads at a call, and again if that fails. */
function outbound(clock: Clock, cleanups: Cleanup[]): Outbound {
  let client: Promise<OutboundClient> | undefined
  const open = (): Promise<OutboundClient> =>
    (client ??= import('./platform/outbound/client.ts').then(
      ({ OutboundClient }) => new OutboundClient(clock),
      (error: unknown) => {
        client = undefined
        throw new OperatingError('retry', `Cannot load the HTTP client: ${String(error)}`, error)
      },
    ))
  cleanups.push(async () => (await client?.catch(() => undefined))?.close())
  return {
    resolve: async (name) => (await open()).resolve(name),
    post: async (request, signal) => (await open()).post(request, signal),
  }
}

/** Creates the threads that apply schemas. None starts before a record needs one. */
function payloadTasks(clock: Clock, telemetry: Telemetry, cleanups: Cleanup[]): { run: RunTasks } {
  const threads = new ThreadPool<readonly Task[], (Outcome | string)[]>(
    {
      name: 'payloads',
      entry: threadEntry('services/schemas/payload-thread'),
      clock,
      telemetry,
      isOnlyWay: true,
    },
    // Even one core gets several threads, so that a costly topic shares it with the others.
    { ...THREAD_LIMITS, threadsMax: WORKERS_MAX },
  )
  cleanups.push(() => threads.close())
  return { run: (tasks, views) => threads.run(tasks, views) }
}

/** Creates the thread that parses schemas for the registry. It starts with the first one. */
function schemaJobs(
  clock: Clock,
  telemetry: Telemetry,
  cleanups: Cleanup[],
): NonNullable<BrokerPorts['schemaJobs']> {
  const threads = new ThreadPool<unknown, never>(
    {
      name: 'schemas',
      entry: threadEntry('services/schemas/thread'),
      clock,
      telemetry,
      isOnlyWay: true,
    },
    { ...THREAD_LIMITS, threadsMax: 1 },
  )
  cleanups.push(() => threads.close())
  return { run: (job) => threads.run(job, []) }
}

/** Creates the threads that validate large batches. None starts before such a batch arrives. */
function validationPorts(clock: Clock, telemetry: Telemetry, cleanups: Cleanup[]): ValidationPorts {
  const threads = new ThreadPool<readonly TopicRules[], BatchVerdict[]>({
    name: 'validator',
    entry: threadEntry('broker/append/thread'),
    clock,
    telemetry,
  })
  cleanups.push(() => threads.close())
  return { threads, decompressFast }
}

/** Creates the threads that write Parquet files. None starts before a topic has a table. */
function icebergJobs(clock: Clock, telemetry: Telemetry, cleanups: Cleanup[]): JobRunner {
  const threads = new ThreadPool<unknown, never>(
    {
      name: 'iceberg',
      entry: threadEntry('services/iceberg/thread'),
      clock,
      telemetry,
      isOnlyWay: true,
    },
    // The service limits the jobs and their size.
    { ...THREAD_LIMITS, queuedBytesMax: Infinity },
  )
  cleanups.push(() => threads.close())
  return {
    async run(job: unknown, views: readonly Uint8Array[]) {
      const finished = await threads.run(job, views)
      if (finished === null) throw new OperatingError('retry', 'The worker thread has ended')
      return finished.result
    },
  }
}

/** This problem type tells a gateway that it can send the request to another broker. */
const STARTING: Problem = {
  status: 503,
  type: 'unavailable',
  title: 'Service unavailable',
  detail: 'The broker is starting; try again.',
  headers: { 'retry-after': '1' },
}

const httpDeps = (
  { broker: values, read }: Settings,
  telemetry: ReturnType<typeof createTelemetry>,
  clock: Clock,
): EarlyHttpDeps => ({
  ...(!values.allowsUnauthenticated &&
    !authenticatesHttp(read) && { before: onlyOwnHosts([], DELIVERY_PATH) }),
  // Credentials cannot be checked before the broker has its metadata.
  ...(httpAccess(read) && {
    refusal: (context) => Promise.resolve(problemResponse(context, STARTING)),
  }),
  about: () => ({ version: VERSION, nodeId: values.nodeId, clusterId: null }),
  clock,
  metrics: (format) => inSlices(clock, telemetry.rendering(format), 'GET /metrics'),
  failed: (error, method, path) => {
    telemetry.log('error', 'http request failed', { method, path, error: String(error) })
  },
  log: (...line) => telemetry.log(...line),
})

/**
 * Creates the HTTP app of a broker that has not started. It is healthy but not ready, so that a
 * liveness probe does not restart a broker that waits for its cluster.
 */
function startingApp(deps: EarlyHttpDeps): HttpApp {
  const health = { failure: null, notReady: 'starting', diskFull: false }
  return createHttpApp({ ...deps, health: () => health }).notFound((context) =>
    problemResponse(context, STARTING),
  )
}

/** Loads the checks of a secured HTTP listener. Returns null if the broker is open. */
async function loadHttpGuard(
  { read }: Settings,
  ports: Pick<BrokerPorts, 'clock' | 'crypto' | 'compression'>,
  telemetry: Telemetry,
  cleanups: Cleanup[],
): Promise<((broker: Broker) => BrokerGuard) | null> {
  const access = httpAccess(read)
  if (access === null) return null
  const { brokerGuard } = await import('../edge/policy/broker-guard.ts')
  const { followAuthFile } = await import('../edge/auth/auth-file.ts')
  const { parseAuthSettings } = await import('../edge/auth/settings.ts')
  const file =
    access.authFile === null ? null : await readConfig(access.authFile, fs.readFileSync, 'access')
  const auth = file && parseAuthSettings(file.path, file.content)
  const log: Telemetry['log'] = (...line) => telemetry.log(...line)
  return ({ security }) => {
    const cluster = must(security.http, 'The broker is secured')
    const checks = brokerGuard(cluster, auth, { ...ports, fetch, log })
    if (file === null) return checks
    const source = {
      path: file.path,
      read: () => fs.promises.readFile(file.path),
      decode: (bytes: Uint8Array) => readConfig(file.path, () => bytes, 'access'),
    }
    cleanups.push(followAuthFile(source, checks.gateway.guard, log))
    return checks
  }
}

/** Loads the endpoints, if the broker has any. */
async function loadEndpoints(
  { read }: Settings,
  { environment = {} }: StartBrokerOptions,
  telemetry: Telemetry,
): Promise<LiveEndpoints | undefined> {
  const file = endpointsFile(read)
  if (file === null) return undefined
  const { openEndpoints } = await import('./services/endpoints/routes/file.ts')
  const { endpointPorts } = await import('./platform/endpoints.ts')
  const decode = (bytes: Uint8Array) => readConfig(file, () => bytes, 'access')
  return openEndpoints({ ...endpointPorts(file), decode, environment, telemetry })
}

const withHostName = <T extends HostPort>(address: T): T =>
  address.host === '' ? { ...address, host: os.hostname() } : address

/** Loads the certificates. Returns null if no listener uses TLS. */
async function openTls(
  { broker, read }: Settings,
  telemetry: Telemetry,
): Promise<BrokerTls | null> {
  const plan = tlsPlan(read)
  if (plan === null) return null
  const { openBrokerTls } = await import('./platform/tls/networks.ts')
  const clock = createClock()
  return openBrokerTls(plan, {
    telemetry,
    clock,
    reporter: new RejectionLog(telemetry, clock),
    hasClusterKey: broker.clusterKeyFile !== null,
    advertised: advertisedAddresses(broker, (name) => read.text(name) !== null).map(withHostName),
  })
}

/** Loads the master keys. Returns null if none are configured. */
async function openKeyring(
  settings: Settings,
  { environment = {} }: StartBrokerOptions,
  telemetry: Telemetry,
): Promise<Keyring | null> {
  const keys = configuredKeys(settings.read)
  if (keys === null) return null
  telemetry.log('info', 'loading master keys', { source: keys.source })
  const ports = { cipher: createCipher(), crypto: createCrypto() }
  const keyring = await loadKeyring(keys, ports, openKms(environment))
  telemetry.log('info', 'loaded master keys', { active: keyring.activeId, ids: keyring.ids })
  return keyring
}

function diskEncryption(
  keyring: Keyring | null,
  { read }: Settings,
  telemetry: Telemetry,
  signal?: AbortSignal,
): DiskEncryption | undefined {
  if (keyring === null) return undefined
  return { keyring, cipher: createCipher(), isEnabled: encryptsDisk(read), telemetry, signal }
}

function readInitialCredentials({ read }: Settings): InitialCredential[] {
  const setting = 'sasl.initial.credentials.file'
  const file = read.text(setting) ?? ''
  const text = file === '' ? '' : Buffer.from(readSecretFile(setting, file), 'latin1').toString()
  return parseInitialCredentials(createHashing(), text)
}

/** Divides the file descriptor limit among its users. Warns if the limit is low. */
function divideDescriptors(
  values: BrokerSettings,
  tls: BrokerTls | null,
  telemetry: Telemetry,
): DescriptorShares {
  const limit = descriptorLimit()
  const { connectionsMax, journalFilesMax } = values
  const requested = { connectionsMax, journalFilesMax, httpMax: HTTP_LIMITS.connectionsMax }
  const shares = shareDescriptors(limit - (tls?.descriptors ?? 0), requested)
  const advice = smallLimitWarning(limit, shares, requested)
  if (advice !== null) telemetry.log('warn', 'few file descriptors', { advice })
  return shares
}

async function inspectMachine(
  values: BrokerSettings,
  directory: string | null,
  tls: BrokerTls | null,
): Promise<MachineFacts> {
  const options = { reserveBytes: values.diskReserveBytes, measuresThroughput: false }
  return {
    volume: directory === null ? null : await inspectVolume(directory, options),
    limits: inspectLimits(values, tls?.descriptors),
    certificates: tls?.certificates() ?? [],
  }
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
  const urgent = new StoreThread({ isUrgent: true })
  const openCloud = async (url: string): Promise<ObjectStore> =>
    withUrgentKeys(await thread.open(url, environment), PACKS_PREFIX, async () => {
      // This thread starts with the first pack, and its failure would end the process.
      if (!urgent.isRunning) checkThreadRoom()
      return urgent.open(url, environment)
    })
  for (const { name, url } of [main, ...values.mirrors]) {
    const isLocal = /^(file|memory):/.test(url)
    stores.push({
      name,
      store: await (isLocal ? openObjectStore(url, environment) : openCloud(url)),
    })
  }
  return stores
}

/** Builds a broker's data directory from a bucket. See services/restore/broker/restore.ts. */
export async function restoreInto(
  store: ObjectStore,
  options: RestoreTarget,
  onWarning: (message: string) => void,
): Promise<Restored> {
  const { restoreCluster } = await import('./services/restore/broker/restore.ts')
  const disk =
    options.isDryRun === true
      ? (await import('./platform/memory-disk.ts')).createMemoryDisk(1)
      : await openDisk(path.resolve(options.dataDir), { written: true })
  const settings = new Settings(new Map([['node.id', String(options.nodeId)]]))
  const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
  const telemetry = createTelemetry({ level: 'warn', processMetrics: false })
  try {
    const storage = {
      disk,
      store,
      diskEncryption: diskEncryption(options.keyring ?? null, settings, telemetry),
    }
    return await restoreCluster({ ...ports, ...storage, telemetry }, settings, onWarning, options)
  } finally {
    telemetry.close()
  }
}
