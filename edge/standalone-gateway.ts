// Wires a gateway that runs outside a broker. Its upstream is the bucket, the brokers' HTTP ports,
// or both. The entry points share this code and supply only the runtime's adapters.
import { must } from '../src/base/assert.ts'
import { OperatingError } from '../src/base/errors.ts'
import { MiB } from '../src/base/units.ts'
import type { Keyring } from '../src/encryption/keyring.ts'
import type { ObjectStore } from '../src/ports/object-store.ts'
import type { SharedBlocks, SharedQuotas } from '../src/ports/shared-cache.ts'
import type { Telemetry } from '../src/ports/telemetry.ts'
import { QUERY_TIMEOUT_MS, type Upstream } from '../src/ports/upstream.ts'
import { encryptedStore } from '../src/tier/encryption/encrypted-store.ts'
import { readMark } from '../src/tier/bucket/history-mark.ts'
import { Inbox, type IntakeStore } from '../src/tier/intake/inbox.ts'
import { ReadMemory } from '../src/tier/read/read-memory.ts'
import { withDeadlines } from '../src/tier/store/deadlines.ts'
import type { Replica } from '../src/tier/store/failover.ts'
import type { NamedStore } from '../src/tier/tier-store.ts'
import { ARCHIVE_UPSTREAM_LIMITS, ArchiveUpstream } from './bucket/archive-upstream.ts'
import { blockMemory } from './bucket/block-memory.ts'
import { TopicDirectory } from './bucket/directory.ts'
import type { BucketPorts } from './bucket/head-cache.ts'
import { FailoverInbox } from './bucket/failover-inbox.ts'
import { StoresInUse } from './bucket/stores-in-use.ts'
import { TieredUpstream } from './bucket/tiered-upstream.ts'
import { withSharedCache } from './bucket/shared-blocks.ts'
import { NO_AUTH, guardOf, type AuthSettings, type LiveGuard } from './auth/settings.ts'
import { encryptedBlocks, ownerReader } from './bucket/encryption.ts'
import type { GatewayDeps } from './deps.ts'
import { remoteSecurity } from './policy/remote-security.ts'
import { Brokers } from './upstream/brokers.ts'
import { isConfidential, type Fetch } from './upstream/discovery.ts'
import { HttpUpstream } from './upstream/http-upstream.ts'
import { Relay } from './upstream/relay.ts'
import type { Discovery, Topology } from './upstream/topology.ts'

/** The ports and options of a standalone gateway. */
export interface StandaloneOptions extends Omit<
  GatewayDeps,
  'upstream' | 'archive' | 'inbox' | 'guard' | 'origins' | 'relay'
> {
  /** The bucket that brokers archive to, or null to use only the brokers. */
  readonly store: ObjectStore | null
  /** The brokers' further stores. They serve reads and the intake too, and require `store`. */
  readonly mirrors?: readonly NamedStore[]
  /** The master keys of an encrypted bucket. */
  readonly keyring?: Keyring | null
  /** URLs of the brokers' HTTP ports. If empty, the gateway reads only the archive. */
  readonly brokers: readonly string[]
  readonly fetch: Fetch
  /** Replaces `fetch` for requests to brokers. */
  readonly brokerFetch?: Fetch
  /** The gateway's own Authorization header. A secured cluster requires it. */
  readonly authorization?: string | null
  /** Whether to serve a secured cluster's anonymous clients, if the cluster does. */
  readonly allowsAnonymous?: boolean
  readonly log: Telemetry['log']
  /** Keeps work alive after the request that started it has ended. */
  background(work: Promise<void>): void
  /** If absent, the gateway does not look for further brokers. */
  readonly discovery?: Discovery
  /** The `broker.rack` of the brokers that serve this gateway's diskless topics. */
  readonly zone?: string | undefined
  /** The gateway's own keys and issuers. Without them and `authorization`, it is open. */
  readonly auth: AuthSettings | null
  /** Size of the in-memory cache of archive blocks. */
  readonly cacheBytes: number
  /** An optional block cache shared between gateways. */
  readonly sharedBlocks?: SharedBlocks | null
  /** Quota counters shared between gateways. If absent, each gateway counts separately. */
  readonly sharedQuotas?: SharedQuotas | null
}

/** The dependencies of a standalone gateway. */
export interface StandaloneDeps extends GatewayDeps {
  readonly guard?: LiveGuard
  /** The view of the cluster, or null without brokers. */
  readonly topology: Topology | null
  /** Delivers the remaining audit events. */
  close(): Promise<void>
}

/** Maximum size of the read buffer pool. */
const READ_POOL_BYTES_MAX: number = 64 * MiB
/** Servers allow larger reads than Workers. One read and its response take 14 MiB. */
const SERVER_LIMITS = { ...ARCHIVE_UPSTREAM_LIMITS, readBytesMax: 6 * MiB }

/**
 * Builds the guard and the upstream, and an inbox if there is a store. Throws `refused` if there is
 * neither a store nor a broker.
 */
export function standaloneDeps(options: StandaloneOptions): StandaloneDeps {
  const { auth, store, brokers: urls, authorization = null, clock, isolated = false } = options
  // Secured brokers refuse a gateway without credentials, and so does their snapshot.
  const enforces = authorization !== null || (urls.length === 0 && auth !== null)
  const bucket = store && bucketOf(options, store, !enforces)
  const archived = bucket?.archived ?? null
  const client = urls.length === 0 ? null : brokersOf(options, archived?.archive.bucket.inUse)
  const snapshotAgeMsMax = (): number => (guard?.settings ?? NO_AUTH).policyAgeMsMax
  const sources = { brokers: client, bucket: archived, snapshotAgeMsMax }
  const cluster = enforces ? remoteSecurity({ ...options, ...sources, isolated }) : null
  const guard = (auth ?? cluster) && guardOf(auth, { ...options, cluster })
  const brokers = client && new HttpUpstream(client)
  const tiered = brokers && archived && new TieredUpstream({ brokers, archived }, clock)
  const isUnconfirmed = (): boolean => tiered?.isUnconfirmed ?? true
  return {
    ...options,
    ...(bucket && { archive: bucket.archived.archive, inbox: bucket.inbox, isUnconfirmed }),
    ...(guard && { guard }),
    ...(client && { forwarder: client }),
    ...(brokers && {
      readDecoded: (place, request, call) => brokers.read(place, request, call, true),
    }),
    ...(isolated && client && { relay: new Relay(client, archived) }),
    upstream: tiered ?? brokers ?? archived ?? throwNoUpstream(),
    servesProbes: true,
    topology: client?.topology ?? null,
    close: async () => cluster?.close(),
  }
}

function brokersOf(options: StandaloneOptions, inUse: StoresInUse | undefined): Brokers {
  const { brokers: urls, store, authorization = null, brokerFetch = options.fetch } = options
  const onStores = (text: string): void => inUse?.hear(text, options.clock.wallMs())
  const common = { ...options, urls, hasFallback: store !== null, onStores }
  if (authorization === null) return new Brokers({ ...common, fetch: brokerFetch })
  if (!urls.every(isConfidential)) {
    options.log('warn', 'configuration warning', {
      about: 'Passwords reach the brokers in plain text: use their https:// addresses',
    })
  }
  const send: Fetch = (url, init) => {
    const headers = new Headers(init.headers)
    headers.set('authorization', authorization)
    // A redirect would take the credentials to another server.
    return brokerFetch(url, { ...init, headers, redirect: 'manual' })
  }
  return new Brokers({ ...common, fetch: send, hasCredentials: true })
}

function bucketOf(
  options: StandaloneOptions,
  raw: ObjectStore,
  refusesSecured: boolean,
): { readonly archived: ArchiveUpstream; readonly inbox: IntakeStore } {
  const { clock, crypto, compression, keyring = null, sharedBlocks, isolated = false } = options
  const encryption = { clock, followsBrokers: true }
  const store = encryptedStore(raw, keyring, encryption)
  const memory = blockMemory(options.cacheBytes)
  const shared = sharedBlocks && keyring ? encryptedBlocks(sharedBlocks, keyring) : sharedBlocks
  const cache = shared ? withSharedCache(memory, shared, store.traits.url) : memory
  const mirrors = (options.mirrors ?? []).map(({ name, store }) => ({
    name,
    store: encryptedStore(store, keyring, encryption),
  }))
  const ports = { store, mirrors, clock, crypto, compression, cache }
  const archived = isolated
    ? new ArchiveUpstream(ports, { ...ARCHIVE_UPSTREAM_LIMITS, refusesSecured })
    : new ArchiveUpstream(
        { ...ports, memory: new ReadMemory(READ_POOL_BYTES_MAX) },
        { ...SERVER_LIMITS, refusesSecured },
      )
  return { archived, inbox: inboxOf(archived.archive.bucket, options) }
}

function inboxOf(bucket: BucketPorts, { isolated = false, log }: StandaloneOptions): IntakeStore {
  const { replicas, inUse, clock, crypto } = bucket
  const open = ({ name, store: untimed }: Replica): Inbox => {
    const store = withDeadlines(untimed, clock, () => clock.monotonicMs() + QUERY_TIMEOUT_MS)
    const owner = ownerReader(store, clock)
    const checkDrained = async (): Promise<void> => {
      inUse.checkOwner(name, await owner())
      await inUse.checkMark(name, () => readMark(store, crypto).catch(unlessRefused))
    }
    const onStored = (): void => {
      if (inUse.shouldWarn(clock.wallMs()))
        log('warn', 'no broker confirms the intake', { store: store.traits.url })
    }
    return new Inbox({ store, checkDrained, onStored, clock, crypto, isolated })
  }
  if (replicas.length === 1) return open(must(replicas[0], 'There is a main store'))
  const viewOf = (replica: Replica): { own: StoresInUse; directory: TopicDirectory } => {
    const own = new StoresInUse()
    const ports = { ...bucket, replicas: [replica], inUse: own }
    return { own, directory: new TopicDirectory(ports, ARCHIVE_UPSTREAM_LIMITS) }
  }
  const views = new Map(replicas.map((replica) => [replica, viewOf(replica)]))
  return new FailoverInbox({
    clock,
    inboxes: new Map(replicas.map((replica) => [replica, open(replica)])),
    async isDrained(replica, topicId) {
      const { own, directory } = must(views.get(replica), 'A store has topics')
      return (await directory.hasId(topicId)) && !inUse.hasDropped(replica.name, own)
    },
  })
}

/** A gateway's credentials need not cover the mark. */
function unlessRefused(error: unknown): null {
  if (error instanceof OperatingError && error.kind === 'refused') return null
  throw error
}

function throwNoUpstream(): Upstream {
  throw new OperatingError('refused', 'A gateway needs a store, addresses of brokers, or both')
}
