// Connects a broker to its object stores. It runs the tier, cluster snapshots, the scrubber,
// intake drains and the cleanup of deleted topics.
import { OperatingError } from '../../base/errors.ts'
import { sameBucketless } from '../../cluster/decide/bucketless.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import { NO_CONFIGS } from '../../cluster/image.ts'
import { rewindsOf } from '../../cluster/rewinds.ts'
import type { Settings } from '../../config/settings.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import { sleep, within } from '../../flow/backoff.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { ClassUsage } from '../../ports/admin/cluster.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { SchemaBarrier, type SchemaBarrierDeps } from '../../services/schemas/broker/barrier.ts'
import { Scrubber } from '../../tier/audit/scrubber.ts'
import type { BlockCache } from '../../tier/cache/block-cache.ts'
import { CacheMetrics } from '../../tier/cache/cache-metrics.ts'
import { openDiskCache } from '../../tier/cache/disk-cache.ts'
import { LayeredCache } from '../../tier/cache/layered-cache.ts'
import { MemoryCache } from '../../tier/cache/memory-cache.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import { Tier, type TierDeps, type TieredPartition } from '../../tier/tier.ts'
import type { ArchiveNotice } from '../../wire/cluster-admin.ts'
import type { Service } from '../assembly/services.ts'
import type { DataDirectory } from '../data-directory.ts'
import type { Comparison } from '../history/adoption-method.ts'
import { History, noteAhead, type HistoryDeps } from '../history/history.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { Policies } from '../policies/policies.ts'
import { pathMetrics } from '../telemetry/path-metrics.ts'
import { ArchiveRemovals } from './archive-removals.ts'
import { BucketClaims } from './bucket-claims.ts'
import { obeyClosure, recordClosure } from './closures.ts'
import { classUsage, registerCosts, type CostSources, type KnownArchive } from './costs.ts'
import { IntakeDrains, type IntakeDrainsDeps } from './intake-drains.ts'
import { hasPeers, type TierMember } from './membership.ts'
import { ReadHints } from './read-hints.ts'
import { Snapshots, longerPeriods, type SnapshotSources } from './snapshots.ts'
import { StoreSharing } from './store-sharing.ts'
import { TopicWarnings } from './topic-warnings.ts'

/** Producers count as active for this long after a request. */
const PRODUCING_MS = 200
/** A start and a stop wait this long for the marks of the buckets. */
const HISTORY_WAIT_MS = 1_500
/** A report on health waits for the first claims until this long after the start. */
const FIRST_CLAIM_MS = 2_000
const FIRST_CLAIM_POLL_MS = 20

type Directory = Pick<DataDirectory, 'clusterId' | 'wasClean' | 'hadLife'>

/** The ports of a broker that its tier uses. */
export type TieringPorts = Omit<
  TierDeps,
  | 'background'
  | 'barrier'
  | 'cache'
  | 'claim'
  | 'confirm'
  | 'generation'
  | 'hasPeers'
  | 'isBusy'
  | 'remote'
> & { readonly member: TierMember; readonly policies: Policies }

/** The claimed buckets of a broker. */
export interface Buckets {
  readonly stores: readonly ClaimedStore[]
  readonly failureLog: FailureLog
  /** The cluster's restore count, or null if not yet known. */
  generation(): number | null
}

/** Creates a writer of the buckets that stops with the snapshots. `finish` runs beside the last. */
export type SnapshotCompanion = (buckets: Buckets) => {
  start(): void
  close(): void
  finish(): Promise<void>
}

/** The parts of a running broker that tiering uses. */
export interface TieringSources extends SnapshotSources {
  readonly companion: SnapshotCompanion
  readonly log: IntakeDrainsDeps['log'] & SchemaBarrierDeps['log']
  readonly merger: IntakeDrainsDeps['merger']
  readonly compression: IntakeDrainsDeps['compression']
}

/** The effect of `tier adopt` on one Iceberg table. `message` is null if it keeps its rows. */
export interface TablePlan {
  readonly message: string | null
  commit(): Promise<void>
}

/** Owns all of a broker's object store activity. */
export class Tiering {
  readonly tier: Tier
  readonly removals: ArchiveRemovals
  /** The Iceberg service sets it, so that the cost metrics include its files. */
  tableSizes: CostSources['tables'] = () => []
  /** The Iceberg service sets it. It plans what an adoption does to the tables. */
  planTables: (ahead: readonly string[], replaced: readonly Comparison[]) => Promise<TablePlan[]> =
    () => Promise.resolve([])
  /** By store name. The default store has none, because a copy of the disk includes it. */
  readonly histories: ReadonlyMap<string, History>
  /** Null until the service has started. */
  warnings: TopicWarnings | null = null
  /** See `classUsage`. */
  classes: () => ClassUsage[] = () => []
  readonly #ports: TieringPorts
  readonly #settings: Settings
  readonly #claims: BucketClaims
  readonly #background: TierDeps['background']
  #scrubber: Scrubber | null = null
  readonly #snapshots: readonly Snapshots[]
  #companion: ReturnType<SnapshotCompanion> | null = null
  #intake: IntakeDrains | null = null
  #hints: readonly ReadHints[] = []
  #sharing: readonly StoreSharing[] = []
  /** By store name. */
  readonly #barriers = new Map<string, SchemaBarrier>()
  #startedMs = -Infinity

  private constructor(
    ports: TieringPorts,
    settings: Settings,
    { clusterId, wasClean, hadLife }: Directory,
    background: TierDeps['background'],
    cache: BlockCache,
  ) {
    const { stores, disk, clock, crypto, telemetry, member, policies } = ports
    const values = settings.broker
    const busy = producerActivity(telemetry)
    this.#ports = ports
    this.#settings = settings
    this.#claims = new BucketClaims({
      disk,
      crypto,
      clusterId,
      member,
      stores: () => this.tier.stores,
    })
    this.#background = background
    for (const bucket of stores) obeyClosure(member, bucket)
    settings.storeOf = (name) => stores.find((one) => one.name === name)?.store
    this.tier = new Tier(
      {
        stores,
        disk,
        clock,
        crypto,
        compression: ports.compression,
        telemetry,
        background,
        cache,
        claim: (store, name) => this.#claim(store, name),
        confirm: (store, name) => this.#confirm(store, name),
        barrier: (store, topicId) => this.schemasArchived(store, topicId),
        remote: () => policies.storage.segments,
        isBusy: () => busy(clock.monotonicMs()),
        generation: () => this.#claims.generation,
        hasPeers: () => hasPeers(member),
        inheritsStores: (id) => member.image().topicById(id)?.configs.has('tier.stores') === false,
        rewindsOf: ({ topicId, index }) => rewindsOf(member.image(), topicId, index),
      },
      {
        checkMs: values.tierCheckMs,
        graceMs: values.tierGraceMs,
        uploadsMax: values.tierUploadsMax,
        readBytesMax: values.tierReadBytesMax,
        pass: { bytesPerSecond: values.tierIndexBytesPerSecond, readsCold: values.tierIndexesCold },
      },
    )
    const life = (): Promise<string | null> => this.#claims.life()
    const beforeTakeover: HistoryDeps['beforeTakeover'] = (...call) =>
      policies.storage.beforeTakeover(...call)
    const own = {
      clock,
      crypto,
      telemetry,
      member,
      clusterId,
      wasClean,
      hadLife,
      life,
      beforeTakeover,
      background,
    }
    const outside = this.tier.stores.slice(values.storeUrl === null ? 1 : 0)
    this.histories = new Map(outside.map((bucket) => [bucket.name, new History(own, bucket)]))
    const { failureLog } = this.tier
    const shared = { ...own, failureLog, inherited: () => settings.inheritedByTopics() }
    const periods = longerPeriods(settings)
    this.#snapshots = this.tier.stores.map(
      (bucket) =>
        new Snapshots(
          { ...shared, stores: this.tier.stores, bucket, periods },
          values.tierSnapshotMs,
        ),
    )
    this.removals = new ArchiveRemovals(
      { clock, telemetry, member, background, stores: this.tier.stores },
      { checkMs: values.tierCheckMs, graceMs: values.tierGraceMs },
    )
  }

  /** Creates the tier without contacting any store. */
  static async open(
    ports: TieringPorts,
    settings: Settings,
    directory: Directory,
    supervisor: Supervisor,
  ): Promise<Tiering> {
    const cache = await openCache(ports, settings, supervisor)
    const background = (name: string, work: Promise<void>): void => supervisor.watch(name, work)
    return new Tiering(ports, settings, directory, background, cache)
  }

  /**
   * Runs archiving, snapshots, scrubbing and intake drains. The service ends with a final snapshot,
   * so it must close before its sources. In a cluster it writes that early, while this broker is
   * still the controller. Uploads go on until `close`.
   */
  service(partitions: Partitions, sources: TieringSources): Service {
    const finish = (): Promise<unknown> =>
      Promise.all([this.#companion?.finish(), ...this.#hints.map((each) => each.flush())])
    const close = async (isClean: boolean): Promise<void> => {
      this.#companion?.close()
      await Promise.all(
        this.#snapshots.map((each, i) => each.close(isClean, i === 0 ? finish : undefined)),
      )
    }
    return {
      start: () => {
        this.#start(partitions, sources)
        return this.#startHistories()
      },
      onMetadata: (delta) => this.#onMetadata(delta),
      leave: (isClean) => (hasPeers(this.#ports.member) ? close(isClean) : undefined),
      close,
    }
  }

  #start(partitions: Partitions, sources: TieringSources): void {
    const { clock, member } = this.#ports
    this.#startedMs = clock.monotonicMs()
    this.#startSharing(partitions)
    this.#startBarriers(sources)
    for (const each of this.#snapshots) each.start(sources)
    const { stores, failureLog } = this.tier
    const generation = (): number | null => this.#claims.generation
    this.#companion = sources.companion({ stores, failureLog, generation })
    this.#companion.start()
    this.#startCosts(partitions)
    this.tier.start(() => this.#served(partitions))
    const values = this.#settings.broker
    const { telemetry } = this.#ports
    const background = (name: string, work: Promise<void>): void => this.#background(name, work)
    this.#scrubber = new Scrubber(
      {
        clock,
        telemetry,
        background,
        random: () => this.#ports.crypto.random(),
        isKnown: (error) => this.tier.failureLog.wasLogged(error),
        archives: () => Array.from(this.#served(partitions)).flatMap(({ tier }) => tier.scrubbed),
      },
      {
        intervalMs: values.tierScrubMs,
        bytesPerSecond: values.tierScrubBytesPerSecond,
        bytesPerDay: values.tierScrubBytesPerDay,
        coldBytesPerDay: values.tierScrubColdBytesPerDay,
      },
    )
    this.#scrubber.start()
    const { crypto } = this.#ports
    const settingsOf = (id: string): TopicSettings =>
      this.#settings.topic(member.image().topicById(id)?.configs ?? NO_CONFIGS)
    this.#intake = new IntakeDrains(
      {
        clock,
        crypto,
        telemetry,
        log: sources.log,
        merger: sources.merger,
        compression: sources.compression,
        background,
        stores: this.tier.stores,
        failureLog: this.tier.failureLog,
        member,
        settings: this.#settings,
        isRestamped: (id) => settingsOf(id).timestampType === 'LogAppendTime',
        isCompacted: (id) => settingsOf(id).isCompacting,
      },
      { everyMs: values.intakeCheckMs, receiptsMs: values.intakeReceiptsMs },
    )
    this.#intake.start()
    const tiers = (): Iterable<TieredPartition> => tieredPartitions(partitions)
    this.#hints = this.tier.stores.map(
      (bucket) => new ReadHints({ bucket, clock, crypto, tiers, background }),
    )
    for (const hints of this.#hints) hints.start()
  }

  #startCosts(partitions: Partitions): void {
    const { clock, member, telemetry } = this.#ports
    const sources: CostSources = {
      stores: this.tier.stores,
      image: () => member.image(),
      manifests: () => this.#knownArchives(partitions),
      tables: () => this.tableSizes(),
    }
    registerCosts(telemetry, sources)
    this.classes = () => classUsage(sources)
    const own = { clock, telemetry, settings: this.#settings, background: this.#background }
    this.warnings = new TopicWarnings({ ...sources, ...own, member })
    this.warnings.start()
  }

  /** Yields the archives of open partitions whose manifests are loaded. */
  *#knownArchives(partitions: Partitions): Generator<KnownArchive> {
    for (const { tier } of partitions.archived()) {
      for (const known of tier?.manifests() ?? []) {
        const url = this.tier.stores.find(({ name }) => name === known.store)?.store.traits.url
        const scrubbed = tier?.scrubbed.find(({ store }) => store.traits.url === url)
        yield { ...known, classes: scrubbed && this.#scrubber?.classes.get(scrubbed) }
      }
    }
  }

  /** Lets a broker that has started from a backup learn of that before it takes records. */
  async #startHistories(): Promise<void> {
    const { clock, member } = this.#ports
    const histories = [...this.histories.values()]
    for (const history of histories) history.start()
    if (member.image().topicNames().length === 0) return
    // The claim repeats the check, and reports its failure.
    const checks = Promise.allSettled(histories.map((history) => history.check()))
    await within(clock, HISTORY_WAIT_MS, checks)
  }

  /** The partitions with tasks. One that has stopped uploading does not wait for a bucket. */
  #served(partitions: Partitions): Iterable<TieredPartition> {
    return this.tier.isShared ? archivedPartitions(partitions) : tieredPartitions(partitions)
  }

  #startBarriers({ log }: TieringSources): void {
    const generation = (): number => this.#claims.generation ?? 0
    const own = { log, generation, settings: this.#settings, background: this.#background }
    for (const store of this.tier.stores) {
      this.#barriers.set(store.name, new SchemaBarrier({ ...this.#ports, ...own, store }))
    }
  }

  #startSharing(partitions: Partitions): void {
    const { clock, member } = this.#ports
    const { stores, failureLog } = this.tier
    const isWanted = (): boolean =>
      this.#settings.broker.storeUrl !== null || tieredPartitions(partitions).next().done !== true
    const background = this.#background
    const deps = { member, clock, failureLog, isWanted, background, claims: this.#claims }
    this.#sharing = stores.map((bucket) => new StoreSharing(deps, bucket))
    for (const sharing of this.#sharing) sharing.update()
  }

  /** See `StoreSharing.whyUnreached`. */
  whyUnreached(bucket: ClaimedStore): string | null {
    return this.#sharing[this.tier.stores.indexOf(bucket)]?.whyUnreached ?? null
  }

  /** The stores that make the cluster unhealthy. An outage after a claim is none by itself. */
  faults(): { name: string; reason: string }[] {
    return this.tier.stores.flatMap(
      ({ name, fault, intakeFault, descriptorFault, whyUnclaimed }) => {
        const isNew = this.histories.get(name)?.wasClaimed === false
        const reason = fault ?? intakeFault ?? descriptorFault ?? (isNew ? whyUnclaimed : null)
        return reason === null ? [] : { name, reason }
      },
    )
  }

  /** The first damaged archive and the first other failing one, each with the number of such. */
  archiveFaults(partitions: Partitions): ArchiveNotice[] {
    const found = new Map<boolean, ArchiveNotice>()
    for (const { tier } of this.#served(partitions)) {
      const fault = this.tier.faultOf(tier)
      if (fault === null) continue
      const example = `${tier.owner.topicName}-${tier.owner.partition}`
      const first = found.get(fault.isDamaged) ?? { ...fault, example, count: 0 }
      found.set(fault.isDamaged, { ...first, count: first.count + 1 })
    }
    return [...found.values()]
  }

  /** Lets a script that asks right after the first start find the cluster healthy. */
  async firstClaims(): Promise<void> {
    const { clock } = this.#ports
    const isDone = (): boolean => [...this.histories.values()].every((one) => one.wasClaimed)
    while (clock.monotonicMs() < this.#startedMs + FIRST_CLAIM_MS && !isDone())
      await sleep(clock, FIRST_CLAIM_POLL_MS)
  }

  /** See `SchemaBarrier.wait`. */
  schemasArchived(store: { readonly name: string }, topicId = ''): Promise<void> | null {
    return this.#barriers.get(store.name)?.wait(topicId) ?? null
  }

  /** True if the intake may hold undrained records. */
  get mayBeBehind(): boolean {
    return this.#intake?.mayBeBehind ?? true
  }

  /** See `IntakeDrains.waitingTopics`. */
  async waitingTopics(): Promise<Set<string>> {
    if (!this.#intake) throw new OperatingError('retry', 'The intake has not started')
    return this.#intake.waitingTopics()
  }

  /** Returns the topic's current archiving error on this broker, or null. */
  errorOf(topicName: string, partitions: Partitions): string | null {
    const errors: string[] = []
    for (const { tier } of this.#served(partitions)) {
      if (tier.owner.topicName !== topicName) continue
      const error = this.tier.errorOf(tier)
      if (error !== null) errors.push(error)
    }
    const [first = null] = errors
    return errors.length < 2 ? first : `${String(first)} (${errors.length} partitions have errors)`
  }

  /** Returns why a reader of the topic waits for a thaw on this broker, or null. */
  offlineOf(topicName: string, partitions: Partitions): string | null {
    for (const { tier } of archivedPartitions(partitions))
      if (tier.owner.topicName === topicName && tier.reads.offline) return tier.reads.offline
    return null
  }

  /** Returns the names of the topics that have an archiving error. */
  failingTopics(partitions: Partitions): string[] {
    const names = new Set<string>()
    for (const { tier } of this.#served(partitions)) {
      if (this.tier.errorOf(tier) !== null) names.add(tier.owner.topicName)
    }
    return [...names]
  }

  #onMetadata(delta: ImageDelta): void {
    for (const each of this.#snapshots) each.applied(delta)
    for (const history of this.histories.values()) history.onMetadata(delta)
    this.#intake?.applied(delta)
    this.warnings?.applied(delta)
    for (const { name } of this.#ports.member.isController ? delta.removedTopics : []) {
      for (const hints of this.#hints) hints.remove(name)
    }
    for (const { id } of delta.removedTopics)
      for (const { meter } of this.tier.stores) meter.forget(id)
    if (delta.brokers.length > 0 || !sameBucketless(delta.before, delta.image))
      for (const sharing of this.#sharing) sharing.update()
  }

  /** Stops scheduling work and waits for running tasks. */
  async close(isClean: boolean): Promise<void> {
    const marks = Array.from(this.histories.values(), (history) => history.close(isClean))
    await within(this.#ports.clock, HISTORY_WAIT_MS, Promise.allSettled(marks))
    for (const sharing of this.#sharing) sharing.close()
    for (const barrier of this.#barriers.values()) barrier.close()
    const scrubber = this.#scrubber?.close()
    const parts = [
      this.removals.close(),
      ...this.#hints.map((hints) => hints.close()),
      this.#intake?.close(),
      this.warnings?.close(),
      scrubber,
    ]
    await Promise.all([this.tier.close(), ...parts])
  }

  async #confirm(store: ObjectStore, name: string): Promise<void> {
    await Promise.all([this.#claims.confirm(store), this.histories.get(name)?.check()])
  }

  async #claim(store: ObjectStore, name: string): Promise<void> {
    const history = this.histories.get(name)
    // The claim can change the bucket's master key, which an old backup must not do.
    await history?.check()
    await this.#claims.claim(store)
    await this.#claims.checkDistinct(store, name)
    this.#claims.refuseTwin(name)
    await history?.admit()
    if (store.traits.encryption)
      await recordClosure({ ...this.#ports, settings: this.#settings }, { name, store })
    await noteAhead(this.#ports.member, name, false)
    // The other store's claim may have run meanwhile.
    this.#claims.refuseTwin(name)
    for (const each of this.#snapshots) each.scheduleSoon()
    this.removals.start(name)
  }
}

/** Opens the cache of archived blocks: in memory, backed by disk if configured. */
async function openCache(
  ports: TieringPorts,
  settings: Settings,
  supervisor: Supervisor,
): Promise<BlockCache> {
  const { disk, crypto, telemetry } = ports
  const { tierCacheBytes, tierCacheMemoryBytes, diskReserveBytes } = settings.broker
  const metrics = new CacheMetrics(telemetry)
  const memory = new MemoryCache({ bytesMax: tierCacheMemoryBytes, metrics, name: 'memory' })
  if (tierCacheBytes === 0) return memory
  const diskCache = await openDiskCache({
    disk,
    directory: 'cache',
    bytesMax: tierCacheBytes,
    reserveBytes: diskReserveBytes * 2,
    queueMax: 16,
    indexEvery: 256,
    crypto,
    metrics,
    name: 'disk',
    telemetry,
    supervisor,
  })
  return new LayeredCache(memory, diskCache)
}

/** Yields the partitions that have an archive and an open epoch on this broker. */
function* archivedPartitions(partitions: Partitions): Generator<TieredPartition> {
  for (const leader of partitions.archived()) {
    const { tier } = leader
    if (tier === null || tier.isGone || !leader.isOpen) continue
    yield { tier, limit: () => leader.archiveLimit }
  }
}

/** Yields those of them that have archiving enabled. */
function* tieredPartitions(partitions: Partitions): Generator<TieredPartition> {
  for (const partition of archivedPartitions(partitions))
    if (partition.tier.log.settings.archive !== null) yield partition
}

/** Returns a function that reports whether producers were active within PRODUCING_MS. */
function producerActivity(telemetry: TieringPorts['telemetry']): (nowMs: number) => boolean {
  const { requests } = pathMetrics(telemetry, 'produce')
  let lastCount = requests.value
  let lastActiveMs = -Infinity
  return (nowMs) => {
    if (requests.value !== lastCount) lastActiveMs = nowMs
    lastCount = requests.value
    return nowMs - lastActiveMs < PRODUCING_MS
  }
}
