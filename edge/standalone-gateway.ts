// A gateway apart from brokers: over the bucket, over the brokers' HTTP ports, or over both, as it
// is given them. What entry files share; they only say which port is which.
import { OperatingError } from '../src/base/errors.ts'
import { MiB } from '../src/base/units.ts'
import type { ObjectStore } from '../src/ports/object-store.ts'
import type { SharedBlocks, SharedQuotas } from '../src/ports/shared-cache.ts'
import { ANSWER_MS, type Upstream } from '../src/ports/upstream.ts'
import { Inbox } from '../src/tier/intake/inbox.ts'
import { ReadMemory } from '../src/tier/read/read-memory.ts'
import { inTime } from '../src/tier/store/in-time.ts'
import { ARCHIVE_UPSTREAM_LIMITS, ArchiveUpstream } from './bucket/archive-upstream.ts'
import { blockMemory } from './bucket/block-memory.ts'
import { SeamUpstream } from './bucket/seam-upstream.ts'
import { overShared } from './bucket/shared-blocks.ts'
import { guardOf, type AuthSettings } from './auth/settings.ts'
import type { GatewayDeps } from './deps.ts'
import { Brokers, type Fetch } from './upstream/brokers.ts'
import { HttpUpstream } from './upstream/http-upstream.ts'
import { Relay } from './upstream/relay.ts'

/** What a gateway that stands apart is given. */
export interface ApartDeps extends Omit<
  GatewayDeps,
  'upstream' | 'archive' | 'inbox' | 'guard' | 'origins' | 'relay'
> {
  /** Where brokers archive; null: nothing is read from there. */
  readonly store: ObjectStore | null
  /** Addresses of the brokers' HTTP ports; none: the archive is all there is. */
  readonly brokers: readonly string[]
  readonly fetch: Fetch
  /** Who may ask for what; null lets everybody in. */
  readonly auth: AuthSettings | null
  /** Memory for archived blocks that were read. */
  readonly cacheBytes: number
  /** Archived blocks that gateways have together; each reads its own, if absent. */
  readonly sharedBlocks?: SharedBlocks | null
  /** Where gateways count quotas together; each counts its own, if absent. */
  readonly sharedQuotas?: SharedQuotas | null
}

/** Memory of reads that is kept for the next ones. */
const READ_BYTES_KEPT: number = 64 * MiB
/** Larger pieces than in a Worker: with the answer that is made of it a read takes 14 MiB. */
const SERVER_LIMITS = { ...ARCHIVE_UPSTREAM_LIMITS, readBytesMax: 6 * MiB }

/** The same with an upstream over what there is, and an inbox where there is a store. */
export function standingApart({ auth, ...given }: ApartDeps): GatewayDeps {
  const deps = {
    ...given,
    ...(auth && { guard: guardOf(auth, given), origins: auth.origins }),
  }
  const { store, brokers: urls, fetch, clock, crypto, compression, sharedBlocks } = deps
  const hasStandIn = store !== null
  const brokers = urls.length === 0 ? null : new HttpUpstream({ urls, fetch, clock, hasStandIn })
  const { isolated = false } = deps
  const relayOver = (archived: Upstream | null): Pick<GatewayDeps, 'relay'> =>
    isolated && brokers !== null
      ? { relay: new Relay(new Brokers(urls, fetch, clock, hasStandIn), archived) }
      : {}
  if (store === null) return { ...deps, ...relayOver(null), upstream: brokers ?? nothingGiven() }
  const memory = blockMemory(deps.cacheBytes)
  const cache = sharedBlocks ? overShared(memory, sharedBlocks, store.traits.url) : memory
  const ports = { store, clock, crypto, compression, cache }
  const archived = isolated
    ? new ArchiveUpstream(ports)
    : new ArchiveUpstream({ ...ports, memory: new ReadMemory(READ_BYTES_KEPT) }, SERVER_LIMITS)
  const upstream = brokers === null ? archived : new SeamUpstream({ brokers, archived }, clock)
  const { archive } = archived
  const timely = inTime(store, clock, () => clock.monotonicMs() + ANSWER_MS)
  const inbox = new Inbox({ store: timely, clock, crypto, isolated })
  return { ...deps, ...relayOver(archived), upstream, archive, inbox }
}

function nothingGiven(): Upstream {
  throw new OperatingError('refused', 'A gateway needs a store, addresses of brokers, or both')
}
