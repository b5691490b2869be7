// An LRU cache of manifest heads, bounded by bytes. Heads are loaded on demand, and each caller
// states the age that it accepts. The cache holds values and never promises, because a Worker
// cancels I/O when the request that started it ends.
//
// With secondary stores it prefers the primary's head, and otherwise takes the most complete copy.
// A head from before the last restore does not count: it may list records that the cluster has
// given up.
import { Cache } from '../../src/base/collections/cache.ts'
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { withDefaultDeadline, type Call } from '../../src/ports/upstream.ts'
import { headKey, type ArchiveIdentity } from '../../src/tier/keys.ts'
import { decodeHead } from '../../src/tier/manifest/head.ts'
import { archiveEnd, type Manifest } from '../../src/tier/manifest/manifest.ts'
import { withDeadlines } from '../../src/tier/store/deadlines.ts'
import type { Replica } from '../../src/tier/store/failover.ts'
import { outdatedStore, type StoresInUse } from './stores-in-use.ts'
import { search } from './stores.ts'

/** Approximate overhead of a cache entry. */
const ENTRY_BYTES = 1024

interface Entry {
  readonly readMs: number
  readonly bytes: number
  /** Null if the partition has no archive. */
  readonly manifest: Manifest | null
}

/** Call options that may carry the request's prefetching store. */
export interface ArchiveCall extends Call {
  readonly prefetchStore?: ObjectStore
}

/** The ports needed to read metadata from a bucket. */
export interface BucketPorts {
  /** The main store, and then the secondary stores. */
  readonly replicas: readonly Replica[]
  readonly inUse: StoresInUse
  readonly crypto: Crypto
  readonly clock: Clock
}

/** Returns a replica's store for one call, with its deadline. Only the main store prefetches. */
export function storeFor(
  { replicas, clock }: BucketPorts,
  replica: Replica,
  call: ArchiveCall,
): ObjectStore {
  const { deadlineMs } = withDefaultDeadline(call, clock.monotonicMs())
  const prefetching = replica === replicas[0] ? call.prefetchStore : undefined
  return withDeadlines(prefetching ?? replica.store, clock, () => deadlineMs)
}

/** Caches the manifest head of each partition. */
export class HeadCache {
  readonly #ports: BucketPorts
  readonly #entries: Cache<string, Entry>
  readonly #holders = new WeakMap<Manifest, Replica>()

  /** Caches at most `bytesMax` bytes, but always keeps the head loaded last. */
  constructor(ports: BucketPorts, bytesMax: number) {
    this.#ports = ports
    this.#entries = new Cache({ sizeMax: bytesMax, sizeOf: (one) => one.bytes, keepsNewest: true })
  }

  /**
   * Returns the manifest, at most `ageMsMax` stale, or null if the partition has no archive. Throws
   * `corrupt` if the head is damaged, and propagates store errors.
   */
  async get(
    identity: ArchiveIdentity,
    ageMsMax: number,
    call: ArchiveCall = {},
  ): Promise<Manifest | null> {
    const key = headKey(identity)
    const { clock, replicas, inUse } = this.#ports
    const nowMs = clock.monotonicMs()
    const cached = this.#entries.get(key)
    const isOutdated = (head: Manifest | null): boolean =>
      head !== null && (head.generation < inUse.restores || inUse.hasVoidRecords(head))
    if (cached !== undefined && nowMs - cached.readMs < ageMsMax && !isOutdated(cached.manifest)) {
      return cached.manifest
    }
    const timed = withDefaultDeadline(call, nowMs)
    const heads = await search(clock, replicas, {
      ask: async (replica) => {
        const store = storeFor(this.#ports, replica, timed)
        const found = await store.get(key, call.signal && { signal: call.signal })
        if (found === null) return null
        const manifest = this.#decode(key, found.bytes)
        this.#holders.set(manifest, replica)
        return { manifest, bytes: found.bytes.length }
      },
      isFinal: ({ manifest }) => !manifest.isCopy && !isOutdated(manifest),
    })
    const { manifest = null, bytes = 0 } =
      heads.sort(
        ({ manifest: a }, { manifest: b }) =>
          Number(isOutdated(a)) - Number(isOutdated(b)) ||
          b.generation - a.generation ||
          archiveEnd(b) - archiveEnd(a),
      )[0] ?? {}
    if (manifest !== null && inUse.hasVoidRecords(manifest)) {
      throw new OperatingError('retry', 'The archive has records that a link has taken back: retry')
    }
    if (manifest !== null && isOutdated(manifest)) {
      throw outdatedStore(this.#holders.get(manifest)?.name ?? '')
    }
    this.#entries.set(key, { readMs: nowMs, bytes: ENTRY_BYTES + bytes, manifest })
    return manifest
  }

  /** Returns all stores, starting with the one that `manifest` came from. */
  replicasFor(manifest: Manifest | null): readonly Replica[] {
    const { replicas } = this.#ports
    const holder = manifest && this.#holders.get(manifest)
    return holder ? [holder, ...replicas.filter((replica) => replica !== holder)] : replicas
  }

  #decode(key: string, bytes: Uint8Array): Manifest {
    try {
      return decodeHead(this.#ports.crypto, bytes)
    } catch (cause) {
      if (!(cause instanceof FormatError)) throw cause
      throw new OperatingError('corrupt', `Cannot use ${key}: ${cause.message}`, cause)
    }
  }
}
