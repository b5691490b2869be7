// The resources that all partition archives of a broker share: object stores, concurrency limits,
// buffer pools and caches.
import type { Pace } from '../flow/pace.ts'
import type { Semaphore } from '../flow/semaphore.ts'
import type { Clock } from '../ports/clock.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { Disk } from '../ports/disk.ts'
import type { Counter } from '../ports/telemetry.ts'
import type { ObjectMemory, ObjectStore } from '../ports/object-store.ts'
import type { BlockReader } from './read/block-reader.ts'
import type { RemoteSegments } from './remote-segments.ts'
import type { PartMemory } from './upload/part-memory.ts'
import type { PageCache } from './read/page-cache.ts'
import type { StoreHealth } from './store/failover.ts'
import type { WritePermit } from './store/write-permit.ts'
import type { Indexing } from './times/indexer.ts'
import type { SpanSearch } from './times/span-search.ts'

/** One of the stores of a broker. */
export interface TierStore {
  /** The name used in `tier.stores`. */
  readonly name: string
  readonly health: StoreHealth
  /** Whether this cluster has claimed the bucket. */
  readonly claimed: boolean
  /** Why no partition may archive to the store at present, or null. */
  readonly hold: string | null
  /** Why this broker cannot use the bucket, or null. */
  readonly fault: string | null
  /** Checks with the store that this cluster still owns the bucket. */
  confirm(): Promise<boolean>
  /** A view of the store whose requests are metered under the topic. */
  storeOf(topicId: string): ObjectStore
}

/** Counters for copying and repair. */
export interface SecondaryMetrics {
  readonly segments: Counter
  readonly bytes: Counter
  readonly repaired: Counter
}

/** Shared resources that an archive replica needs. */
export interface ReplicaContext {
  readonly crypto: Crypto
  readonly clock: Clock
  readonly pages: PageCache
  /** Delay in ms before an unreferenced object is deleted. */
  readonly graceMs: number
  /** The number of times the cluster has been restored, or null if not yet known. */
  generation(): number | null
  /** How long past archives stay, or null if the log is not compacted. Absent outside a broker. */
  pastMs?(): number | null
  /** Guards the writes of a partition's leader. Absent outside a broker. */
  readonly permit?: WritePermit
}

/** Shared resources needed to copy between stores. */
export interface SecondaryContext extends ReplicaContext {
  /** Limits concurrent uploads. */
  readonly slots: Semaphore
  /** Throttles background work while producers wait. Absent outside a broker. */
  readonly pace?: Pace
  /** Buffer pool for uploads. */
  readonly memory: PartMemory
  readonly copied: SecondaryMetrics
  /** Resolves once `store` may get the topic's records from before the call. Null means at once. */
  readonly barrier?: ((store: TierStore, topicId: string) => Promise<void> | null) | undefined
  log(level: 'info' | 'warn', event: string, fields: Readonly<Record<string, unknown>>): void
}

/** All shared resources of a broker's tier. */
export interface TierContext extends SecondaryContext {
  /** Buffer pool for merge inputs. Without it each read allocates. */
  readonly readMemory?: ObjectMemory
  readonly disk: Disk
  readonly blocks: BlockReader
  /** The records of placeholders, and the limit on the segments that are expanded at once. */
  readonly remote?: { segments(): RemoteSegments; readonly slots: Semaphore } | undefined
  /** The writing and the reading of time indexes. Without them, scans skip nothing. */
  readonly indexing?: Indexing | undefined
  readonly spans?: SpanSearch
  /** The broker's stores. The first is the default for topics that list none. */
  readonly stores: readonly TierStore[]
  /** Whether the cluster has other brokers, which may have led the partitions before. */
  hasPeers(): boolean
  /** Whether a topic takes `tier.stores` from the brokers. By default none does. */
  readonly inheritsStores?: ((topicId: string) => boolean) | undefined
}
