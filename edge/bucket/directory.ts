// Lists topics without a broker, from the newest cluster metadata snapshot in the bucket. The list
// is cached. It is reloaded when it expires or a lookup misses, but at most every few seconds.
// Concurrent callers do not share a load, because a Worker cancels I/O when the request that
// started it ends. Brokers write snapshots to every store. Any of them may have missed some, so the
// newest snapshot that this gateway has seen in any store counts.
import { must } from '../../src/base/assert.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { gatewayFactsOf, restoresOf } from '../../src/cluster/gateway-routing.ts'
import { linkInfo } from '../../src/cluster/links/rules.ts'
import { decodeSnapshot } from '../../src/cluster/snapshot.ts'
import { isHiddenTopic } from '../../src/cluster/topic-name.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { withDefaultDeadline, type TopicInfo } from '../../src/ports/upstream.ts'
import { listSnapshots, newestSnapshot } from '../../src/tier/bucket/snapshot.ts'
import type { Replica } from '../../src/tier/store/failover.ts'
import { storeFor, type ArchiveCall, type BucketPorts } from './head-cache.ts'
import { search } from './stores.ts'

/** Limits on the age of the cached topic list. */
export interface DirectoryLimits {
  /** An older list is reloaded. */
  readonly topicsAgeMsMax: number
  /** A younger list is not reloaded, even on a miss. */
  readonly topicsAgeMsMin: number
  /** Set for a gateway that cannot enforce a policy, and therefore must not serve its cluster. */
  readonly refusesSecured?: boolean
}

/** The access rules in a snapshot. */
export interface StoredPolicy {
  /** Null if the cluster is not secured. */
  readonly bytes: Uint8Array | null
  /** The wall time of the snapshot. */
  readonly madeMs: number
}

interface Listing {
  /** Undefined if an older release wrote the snapshot. */
  readonly stores: readonly string[] | undefined
  readonly retired: readonly string[]
  readonly restores: number
  readonly readMs: number
  /** The key that was the newest before the snapshot was read, if it is known. */
  readonly key?: string | undefined
  readonly clusterId: string
  readonly policy: StoredPolicy
  /** The keys of newer snapshots that could not be read. */
  readonly damaged: readonly string[]
  /** Sorted by name. */
  readonly topics: ReadonlyMap<string, TopicInfo>
  readonly ids: ReadonlySet<string>
}

/** Callers cache what a snapshot has said of a name for at most this long. */
const REMEMBERED_MS = 10_000

/** The topics recorded in a bucket. */
export class TopicDirectory {
  readonly #ports: BucketPorts
  readonly #limits: DirectoryLimits
  #listing: Listing | null = null
  /** Monotonic time at which a snapshot last answered for a name. */
  #answeredMs = -Infinity
  /** The last listing of each store. */
  readonly #known = new Map<Replica, Listing>()

  constructor(ports: BucketPorts, limits: DirectoryLimits) {
    this.#ports = ports
    this.#limits = limits
  }

  /** Whether no list has been loaded yet, or the gateway has been idle since the list expired. */
  get isCold(): boolean {
    const ageMs = this.#ports.clock.monotonicMs() - (this.#listing?.readMs ?? -Infinity)
    return ageMs > 2 * this.#limits.topicsAgeMsMax
  }

  /** Whether a response may name a topic on the word of a snapshot, which can lack a deletion. */
  get isInUse(): boolean {
    return this.#ports.clock.monotonicMs() - this.#answeredMs < REMEMBERED_MS
  }

  /** Returns all non-internal topics, sorted by name. Throws `retry` if no snapshot exists yet. */
  async all(call: ArchiveCall = {}): Promise<readonly TopicInfo[]> {
    return [...(await this.#answer(this.#limits.topicsAgeMsMax, call)).topics.values()]
  }

  /** Returns the topic or null. A topic with fewer than `partitionsMin` partitions is a miss. */
  async find(name: string, partitionsMin = 0, call: ArchiveCall = {}): Promise<TopicInfo | null> {
    const cached = (await this.#answer(this.#limits.topicsAgeMsMax, call)).topics.get(name)
    if (cached !== undefined && cached.partitions >= partitionsMin) return cached
    return (await this.#answer(this.#limits.topicsAgeMsMin, call)).topics.get(name) ?? null
  }

  /**
   * Returns what the brokers reported of a name at the wall time `knownMs`, or what a later
   * snapshot says of it.
   */
  async newerOf(
    name: string,
    known: TopicInfo | null,
    knownMs: number,
    call: ArchiveCall,
  ): Promise<TopicInfo | null> {
    const { topics, policy, stores } = await this.#answer(this.#limits.topicsAgeMsMin, call)
    if (policy.madeMs <= knownMs) return known
    const found = topics.get(name) ?? null
    if (!known || found?.id !== known.id) return found
    // A snapshot of an older release lacks the settings that topics inherit.
    const settings = { ...(!stores && known.settings), ...found.settings }
    return { ...known, ...found, settings, readOnly: found.readOnly }
  }

  /** Whether the newest snapshot has a topic with this id. */
  async hasId(topicId: string): Promise<boolean> {
    const { topicsAgeMsMax, topicsAgeMsMin } = this.#limits
    if ((await this.#freshListing(topicsAgeMsMax, {})).ids.has(topicId)) return true
    return (await this.#freshListing(topicsAgeMsMin, {})).ids.has(topicId)
  }

  /** Returns the newest access rules. An older snapshot cannot replace a damaged one here. */
  async policy(call: ArchiveCall): Promise<StoredPolicy> {
    const ageMsMax = this.#listing?.policy.bytes ? 0 : this.#limits.topicsAgeMsMax
    const { policy, damaged } = await this.#freshListing(ageMsMax, call)
    if (policy.bytes === null || damaged.length === 0) return policy
    throw new OperatingError(
      'corrupt',
      `Cannot read the access rules: ${damaged.join()} is damaged`,
    )
  }

  async #answer(ageMsMax: number, call: ArchiveCall): Promise<Listing> {
    const listing = await this.#freshListing(ageMsMax, call)
    this.#answeredMs = this.#ports.clock.monotonicMs()
    return listing
  }

  async #freshListing(ageMsMax: number, call: ArchiveCall): Promise<Listing> {
    const readMs = this.#ports.clock.monotonicMs()
    const cached = this.#listing
    if (cached !== null && readMs - cached.readMs < ageMsMax) return cached
    const timed = withDefaultDeadline(call, readMs)
    await search(this.#ports.clock, this.#ports.replicas, {
      ask: async (replica) => {
        const store = storeFor(this.#ports, replica, timed)
        // A policy is polled often, so an unchanged snapshot is not downloaded again.
        const known = this.#known.get(replica)
        const key = known?.policy.bytes ? (await listSnapshots(store)).at(-1) : undefined
        const isSame = key !== undefined && key === known?.key && known.damaged.length === 0
        const found = { ...(isSame ? known : await this.#read(store)), readMs, key }
        this.#known.set(replica, found)
        return found
      },
      isFinal: () => false,
      isParallel: true,
    })
    const listing = { ...this.#newest(), readMs }
    if (listing.policy.bytes !== null && this.#limits.refusesSecured === true) {
      throw new OperatingError(
        'refused',
        "The bucket's cluster is secured: give this gateway credentials for the brokers, or auth " +
          'settings and no brokers',
      )
    }
    this.#listing = listing
    for (const topic of listing.topics.values()) this.#ports.inUse.noteRewinds(topic)
    this.#ports.inUse.read({ ...listing, asOfMs: listing.policy.madeMs })
    return listing
  }

  /** Returns the newest known listing. A secondary store of another cluster does not count. */
  #newest(): Listing {
    const listings = this.#ports.replicas.flatMap((replica) => this.#known.get(replica) ?? [])
    const first = must(listings[0], 'A store returns a list or fails')
    // Brokers from before a restore may still write snapshots to their own store.
    const lead = (a: Listing, b: Listing): number =>
      a.restores - b.restores || a.policy.madeMs - b.policy.madeMs
    return listings
      .filter(({ clusterId }) => clusterId === first.clusterId)
      .reduce((newest, next) => (lead(next, newest) > 0 ? next : newest))
  }

  async #read(store: ObjectStore): Promise<Omit<Listing, 'readMs'>> {
    const { crypto } = this.#ports
    const damaged: string[] = []
    const snapshot = await newestSnapshot(store, crypto, (key) => damaged.push(key))
    if (snapshot === null && damaged.length > 0) {
      throw new OperatingError('corrupt', `Cannot list topics: ${damaged.join()} are damaged`)
    }
    if (snapshot === null) {
      throw new OperatingError(
        'retry',
        `Cannot list the topics of ${store.traits.url}: no broker has written a snapshot there ` +
          "yet; check that the bucket and prefix match the brokers'",
      )
    }
    const { policy: bytes = null, madeMs, clusterId } = snapshot
    const image = decodeSnapshot(snapshot.metadata)
    const { stores, retired = [], inherited } = gatewayFactsOf(image) ?? {}
    const topics = new Map<string, TopicInfo>()
    for (const name of image.topicNames()) {
      const topic = image.topicByName(name)
      if (topic === undefined || isHiddenTopic(name)) continue
      const settings = { ...inherited, ...Object.fromEntries(topic.configs) }
      const info = {
        id: topic.id,
        name,
        partitions: topic.partitions.size,
        settings,
        // The broker's setting affects only the retry id of a mirror, which takes no writes.
        ...linkInfo(image, topic, true),
      }
      const replicas = topic.partitions.get(0)?.replicas.length ?? 1
      topics.set(name, replicas > 1 ? { ...info, replicas } : info)
    }
    const ids = new Set(Array.from(topics.values(), ({ id }) => id))
    const restores = restoresOf(image)
    return { clusterId, stores, retired, restores, topics, ids, damaged, policy: { bytes, madeMs } }
  }
}
