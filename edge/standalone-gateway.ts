// Wires a gateway that runs outside a broker. Its upstream is the bucket, the brokers' HTTP ports,
// or both. The entry points share this code and supply only the runtime's adapters.
import { OperatingError } from '../src/base/errors.ts'
import { MiB } from '../src/base/units.ts'
import type { Keyring } from '../src/encryption/keyring.ts'
import type { ObjectStore } from '../src/ports/object-store.ts'
import type { SharedBlocks, SharedQuotas } from '../src/ports/shared-cache.ts'
import { QUERY_TIMEOUT_MS, type Upstream } from '../src/ports/upstream.ts'
import { encryptedStore } from '../src/tier/encryption/encrypted-store.ts'
import { Inbox } from '../src/tier/intake/inbox.ts'
import { ReadMemory } from '../src/tier/read/read-memory.ts'
import { withDeadlines } from '../src/tier/store/deadlines.ts'
import { ARCHIVE_UPSTREAM_LIMITS, ArchiveUpstream } from './bucket/archive-upstream.ts'
import { blockMemory } from './bucket/block-memory.ts'
import { TieredUpstream } from './bucket/tiered-upstream.ts'
import { withSharedCache } from './bucket/shared-blocks.ts'
import { guardOf, type AuthSettings } from './auth/settings.ts'
import { bucketKeyCheck, encryptedBlocks } from './bucket/encryption.ts'
import type { GatewayDeps } from './deps.ts'
import { Brokers } from './upstream/brokers.ts'
import type { Fetch } from './upstream/discovery.ts'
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
  /** The master keys of an encrypted bucket. */
  readonly keyring?: Keyring | null
  /** URLs of the brokers' HTTP ports. If empty, the gateway reads only the archive. */
  readonly brokers: readonly string[]
  readonly fetch: Fetch
  /** If absent, the gateway does not look for further brokers. */
  readonly discovery?: Discovery
  /** Access rules, or null to allow every request. */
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
  /** The view of the cluster, or null without brokers. */
  readonly topology: Topology | null
}

/** Maximum size of the read buffer pool. */
const READ_POOL_BYTES_MAX: number = 64 * MiB
/** Servers allow larger reads than Workers. One read and its response take 14 MiB. */
const SERVER_LIMITS = { ...ARCHIVE_UPSTREAM_LIMITS, readBytesMax: 6 * MiB }

/**
 * Builds the guard and the upstream, and an inbox if there is a store. Throws `refused` if there is
 * neither a store nor a broker.
 */
export function standaloneDeps({ auth, ...options }: StandaloneOptions): StandaloneDeps {
  const { brokers: urls, clock, crypto, compression, keyring = null, sharedBlocks } = options
  const store = options.store && encryptedStore(options.store, keyring)
  const hasFallback = store !== null
  const client = urls.length === 0 ? null : new Brokers({ ...options, urls, hasFallback })
  const deps = {
    ...options,
    topology: client?.topology ?? null,
    ...(auth && { guard: guardOf(auth, options), origins: auth.origins }),
  }
  const brokers = client && new HttpUpstream(client)
  const { isolated = false } = deps
  const relayOver = (archived: Upstream | null): Pick<GatewayDeps, 'relay'> =>
    isolated && client !== null ? { relay: new Relay(client, archived) } : {}
  if (store === null) return { ...deps, ...relayOver(null), upstream: brokers ?? throwNoUpstream() }
  const memory = blockMemory(deps.cacheBytes)
  const shared = sharedBlocks && keyring ? encryptedBlocks(sharedBlocks, keyring) : sharedBlocks
  const cache = shared ? withSharedCache(memory, shared, store.traits.url) : memory
  const ports = { store, clock, crypto, compression, cache }
  const archived = isolated
    ? new ArchiveUpstream(ports)
    : new ArchiveUpstream({ ...ports, memory: new ReadMemory(READ_POOL_BYTES_MAX) }, SERVER_LIMITS)
  const upstream = brokers === null ? archived : new TieredUpstream({ brokers, archived }, clock)
  const { archive } = archived
  const storeWithDeadline = withDeadlines(
    store,
    clock,
    () => clock.monotonicMs() + QUERY_TIMEOUT_MS,
  )
  const beforeWrite = bucketKeyCheck(storeWithDeadline, clock)
  const inbox = new Inbox({ store: storeWithDeadline, beforeWrite, clock, crypto, isolated })
  return { ...deps, ...relayOver(archived), upstream, archive, inbox }
}

function throwNoUpstream(): Upstream {
  throw new OperatingError('refused', 'A gateway needs a store, addresses of brokers, or both')
}
