// The scheduler of a broker's tiered storage. It owns the shared resources and polls every
// partition for background tasks. Tasks of different partitions and stores run concurrently, and a
// failed task is retried with exponential backoff.
//
// Store failures never affect producers. Segments stay on local disk, and each cause is logged
// once.
import { OperatingError, asError } from '../base/errors.ts'
import { MiB, type Offset } from '../base/units.ts'
import { FailureLog } from '../flow/failure-log.ts'
import { lazy } from '../flow/lazy.ts'
import { Pace } from '../flow/pace.ts'
import { Semaphore } from '../flow/semaphore.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionIdentity } from '../log/store/log-host.ts'
import { voidFrom, type Rewind } from '../log/truncation/rewind.ts'
import type { Cancel, Clock } from '../ports/clock.ts'
import type { Compression } from '../ports/compression.ts'
import type { Crypto } from '../ports/crypto.ts'
import type { Disk } from '../ports/disk.ts'
import type { ObjectMemory, ObjectStore } from '../ports/object-store.ts'
import type { Counter, Telemetry } from '../ports/telemetry.ts'
import type { BlockCache } from './cache/block-cache.ts'
import { ArchiveCopy } from './compacted/archive-copy.ts'
import { purgeLimitOf } from './compacted/rules.ts'
import { headKey } from './keys.ts'
import { archiveEnd, type Manifest } from './manifest/manifest.ts'
import { PartitionTier, type TierTask } from './partition-tier.ts'
import { BlockReader } from './read/block-reader.ts'
import { PageCache } from './read/page-cache.ts'
import { ReadMemory } from './read/read-memory.ts'
import { SharedReadMemory } from './read/shared-memory.ts'
import type { RemoteSegments } from './remote-segments.ts'
import { StoreMetrics } from './store/store-metrics.ts'
import type { SecondaryMetrics, TierContext, TierStore } from './tier-context.ts'
import { ClaimedStore, type NamedStore } from './tier-store.ts'
import type { Indexing } from './times/indexer.ts'
import { SpanSearch } from './times/span-search.ts'
import { FailureBackoff } from './failure-backoff.ts'
import { PartMemory } from './upload/part-memory.ts'
import { readHead } from './manifest/head.ts'
import type { ArchiveOwner } from './upload/partition-archive.ts'
import { Roller } from './upload/roller.ts'

/** Dependencies of Tier. */
export interface TierDeps {
  /** At least one store. The first is the default for topics that list none. */
  readonly stores: readonly NamedStore[]
  readonly disk: Disk
  readonly clock: Clock
  readonly crypto: Crypto
  readonly compression?: Compression | undefined
  readonly telemetry: Telemetry
  readonly cache: BlockCache | null
  /** Buffer pool for reads. By default the tier creates its own. */
  readonly readMemory?: ObjectMemory
  /** Claims the bucket. Throws `refused` if it has another owner. Retried after a failure. */
  claim(store: ObjectStore, name: string): Promise<void>
  /** Throws `refused` if this cluster no longer owns the bucket. */
  confirm(store: ObjectStore, name: string): Promise<void>
  /** The number of times the cluster has been restored, or null if not yet known. */
  generation(): number | null
  /** Whether the cluster has other brokers. Defaults to false. */
  hasPeers?(): boolean
  /** The rewinds of a partition. By default it has none. */
  rewindsOf?(partition: PartitionIdentity): readonly Rewind[]
  readonly barrier?: TierContext['barrier']
  readonly inheritsStores?: TierContext['inheritsStores']
  /** Absent if no log has placeholders. */
  readonly remote?: () => RemoteSegments
  /** Whether producers are waiting. Background work is throttled while they are. */
  isBusy(): boolean
  /** Hands a promise to the supervisor. */
  background(name: string, work: Promise<void>): void
}

/** Intervals and limits of a tier. */
export interface TierOptions {
  /** Interval between polls of all partitions. */
  readonly checkMs: number
  /** Delay before an unreferenced object is deleted. */
  readonly graceMs: number
  /** Maximum number of concurrent uploads. */
  readonly uploadsMax: number
  /** Memory limit for reads in flight. Read-ahead has a separate budget of the same size. */
  readonly readBytesMax: number
  /** The pass of the time indexes. Without it and a `compression`, no index is written. */
  readonly pass?: Pick<Indexing, 'bytesPerSecond' | 'readsCold'>
}

/** A tiered partition that this broker leads. */
export interface TieredPartition {
  readonly tier: PartitionTier
  /** Exclusive upload limit: the lower of high watermark and last stable offset. */
  limit(): Offset
}

/** An archive's fault that needs an operator. With `isDamaged`, it may have lost records. */
export interface ArchiveFault {
  readonly reason: string
  readonly isDamaged: boolean
}

/** A serial task that waits for its store. */
interface QueuedTask {
  readonly task: TierTask
  readonly partition: TieredPartition
}

/** Size of the upload buffer pool. It matches the bytes in flight at full load. */
const UPLOAD_POOL_BYTES: number = 64 * MiB
/** Size of the read buffer pool, as a fraction of `readBytesMax`. */
const READ_POOL_FRACTION = 0.6
const PAGES_BYTES_MAX: number = 16 * MiB
const READERS_WAITING_MAX = 10_000
const UPLOADS_WAITING_MAX = 100_000

const rewinding = lazy(() => import('./rewind/rewind.ts'))

// The shared arena must hold both the reads in flight and the read-ahead.
const readMemory = (bytesMax: number, shared: boolean): ObjectMemory =>
  shared ? new SharedReadMemory(2 * bytesMax) : new ReadMemory(READ_POOL_FRACTION * bytesMax)

/** Runs the archives of all partitions of one broker. */
export class Tier {
  readonly #roller = new Roller()
  readonly #deps: TierDeps
  readonly #options: TierOptions
  readonly #context: TierContext
  readonly #stores: readonly ClaimedStore[]
  readonly #backoff: FailureBackoff
  /** Logs each failure once. Other components that use the buckets share it. */
  readonly failureLog: FailureLog
  readonly #running = new Map<TierTask, Promise<void>>()
  /** Stores that are currently running serial tasks. */
  readonly #busyStores = new Set<TierStore>()
  readonly #uploadedSegments: Counter
  readonly #uploadedBytes: Counter
  #partitions: () => Iterable<TieredPartition> = () => []
  #cancel: Cancel = () => undefined
  #closed = false

  constructor(deps: TierDeps, options: TierOptions) {
    this.#deps = deps
    this.#options = options
    const { disk, clock, crypto, cache, telemetry, compression } = deps
    const { readBytesMax } = options
    const random = (): number => crypto.random()
    const metrics = new StoreMetrics(telemetry)
    this.failureLog = new FailureLog(telemetry, clock, {
      failing: 'cannot archive',
      recovered: 'archiving resumed',
    })
    const { failureLog } = this
    this.#backoff = new FailureBackoff({ clock, telemetry, failureLog, random })
    const { background } = deps
    const claim = (store: ObjectStore, name: string): Promise<void> => deps.claim(store, name)
    const confirm = (store: ObjectStore, name: string): Promise<void> => deps.confirm(store, name)
    const storeDeps = { clock, telemetry, metrics, backoff: this.#backoff, random }
    this.#stores = deps.stores.map(
      (named) => new ClaimedStore({ ...storeDeps, claim, confirm, background }, named),
    )
    const inFlightBytes = new Semaphore({
      unitsMax: readBytesMax,
      waitersMax: READERS_WAITING_MAX,
    })
    const shared = deps.stores.some(({ store }) => store.traits.wantsShared === true)
    const pace = new Pace({ clock, isBusy: () => deps.isBusy() })
    const memory = deps.readMemory ?? readMemory(readBytesMax, shared)
    this.#context = {
      disk,
      clock,
      crypto,
      pages: new PageCache(crypto, PAGES_BYTES_MAX),
      pace,
      blocks: new BlockReader(
        {
          crypto,
          memory,
          cache,
          inFlightBytes,
          pace,
        },
        { aheadBytesMax: readBytesMax },
      ),
      slots: new Semaphore({ unitsMax: options.uploadsMax, waitersMax: UPLOADS_WAITING_MAX }),
      remote: deps.remote && {
        segments: deps.remote,
        slots: new Semaphore({ unitsMax: options.uploadsMax, waitersMax: UPLOADS_WAITING_MAX }),
      },
      readMemory: memory,
      memory: new PartMemory(UPLOAD_POOL_BYTES, { shared }),
      indexing: compression && options.pass && { ...options.pass, compression, freeMs: -Infinity },
      spans: new SpanSearch(deps),
      graceMs: options.graceMs,
      stores: this.#stores,
      generation: () => deps.generation(),
      hasPeers: () => deps.hasPeers?.() ?? false,
      barrier: deps.barrier,
      inheritsStores: deps.inheritsStores,
      copied: secondaryMetrics(telemetry),
      log: (level, event, fields) => telemetry.log(level, event, fields),
    }
    this.#uploadedSegments = telemetry.counter(
      'stratalog_tier_uploaded_segments_total',
      'Segments that were archived.',
    )
    this.#uploadedBytes = telemetry.counter(
      'stratalog_tier_uploaded_bytes_total',
      'Bytes of batches that were archived.',
    )
    const { blocks } = this.#context
    telemetry.gauge(
      'stratalog_tier_read_ahead_bytes',
      'Bytes of archive read-ahead, buffered or in flight.',
      () => blocks.aheadBytes,
    )
    telemetry.gauge(
      'stratalog_tier_troubled_partitions',
      'Partitions whose last archiving attempt failed.',
      () => this.#countFailingPartitions(),
    )
    telemetry.gauge(
      'stratalog_tier_unindexed_segments',
      'Archived segments that reads by time cannot skip yet.',
      () => [...this.#partitions()].reduce((sum, { tier }) => sum + tier.work.unindexed, 0),
    )
    telemetry.gauge(
      'stratalog_tier_mirror_lag_segments',
      'Segments not yet copied to a secondary store, by store.',
      () => this.#secondaryLags(),
    )
  }

  /** The stores. The first also holds the objects that belong to no topic. */
  get stores(): readonly ClaimedStore[] {
    return this.#stores
  }

  get isClosed(): boolean {
    return this.#closed
  }

  /** Whether this broker has verified that it sees the cluster's bucket. */
  get isShared(): boolean {
    return this.#stores[0]?.claimed === true
  }

  /** Opens the archive of a partition. */
  open(owner: ArchiveOwner, log: PartitionLog): Promise<PartitionTier> {
    const rewinds = this.#deps.rewindsOf?.(log.identity).filter(({ epoch }) => epoch <= owner.epoch)
    return PartitionTier.open(this.#context, rewinds?.length ? { ...owner, rewinds } : owner, log)
  }

  /** Reads the encoded producer state at an archived offset of `log`, from any store. */
  async producersAt(log: PartitionLog, end: Offset): Promise<Uint8Array> {
    let failure = new OperatingError('retry', `Cannot rewind to offset ${end}: no store has it`)
    for (const claimed of this.#stores) {
      try {
        const store = claimed.storeOf(log.identity.topicId)
        const manifest = await this.#headIn(store, log)
        if (manifest?.generation !== this.#deps.generation()) continue
        if (this.#validEnd(log, manifest) < end) continue
        return await (await rewinding()).producersAt({ ...this.#context, store }, manifest, end)
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        failure = error
      }
    }
    throw failure
  }

  /** The end of the archived records that no rewind has taken back. */
  #validEnd({ identity }: PartitionLog, manifest: Manifest): number {
    const rewinds = this.#deps.rewindsOf?.(identity) ?? []
    return Math.min(archiveEnd(manifest), voidFrom(rewinds, manifest.writerEpoch))
  }

  /**
   * Exclusive end of the tombstones that the archives of `log` allow it to purge. It only reads, so
   * a follower may ask too. Throws the errors of the stores.
   */
  async purgeLimitOf(log: PartitionLog): Promise<number> {
    const retentionMs = log.settings.compaction?.deleteRetentionMs ?? Infinity
    let limit = Infinity
    for await (const { manifest } of this.#headsOf(log)) {
      const at = { nowMs: this.#deps.clock.wallMs(), retentionMs }
      if (archiveEnd(manifest) > log.logStart) limit = Math.min(limit, purgeLimitOf(manifest, at))
    }
    return limit
  }

  /** Opens the primary archive of `log` for reading, or returns null. Throws like the stores. */
  async openCopy(log: PartitionLog): Promise<ArchiveCopy | null> {
    for await (const { store, manifest } of this.#headsOf(log)) {
      const isCurrent = !manifest.isCopy && manifest.generation === this.#deps.generation()
      if (isCurrent && this.#validEnd(log, manifest) === archiveEnd(manifest))
        return new ArchiveCopy({ ...this.#context, store }, manifest)
    }
    return null
  }

  /** Yields the manifests in the default store and in those that the topic lists. */
  async *#headsOf(
    log: PartitionLog,
  ): AsyncGenerator<{ readonly store: ObjectStore; readonly manifest: Manifest }> {
    const { identity, settings } = log
    for (const [at, claimed] of this.#stores.entries()) {
      if (at > 0 && !settings.stores.includes(claimed.name)) continue
      const store = claimed.storeOf(identity.topicId)
      const manifest = await this.#headIn(store, log)
      if (manifest !== null) yield { store, manifest }
    }
  }

  async #headIn(store: ObjectStore, { identity }: PartitionLog): Promise<Manifest | null> {
    const archive = { topicId: identity.topicId, partition: identity.index }
    const key = headKey(archive)
    const found = await store.get(key)
    return found && readHead(this.#deps.crypto, key, archive, found.bytes)
  }

  /** Starts polling. `partitions` is called on every poll. */
  start(partitions: () => Iterable<TieredPartition>): void {
    this.#partitions = partitions
    this.#poll()
  }

  /** The error that currently blocks archiving of the partition, or null. */
  errorOf(tier: PartitionTier): string | null {
    const messages = [...this.#stores, ...tier.work.tasks()].map(
      (subject) => this.#backoff.errorOf(subject)?.message ?? null,
    )
    const holds = tier.work.tasks().map(({ tierStore }) => tierStore.hold)
    const error = [...messages, ...holds, tier.damageText].find((text) => text !== null)
    return withStoresFault(tier, error)
  }

  /** The partition's gravest error that no retry ends, or null. */
  faultOf(tier: PartitionTier): ArchiveFault | null {
    const errors = tier.work.tasks().map((task) => this.#backoff.errorOf(task))
    const textOf = (kind: OperatingError['kind']): string | undefined =>
      errors.find((error) => error instanceof OperatingError && error.kind === kind)?.message
    const damage = textOf('corrupt') ?? tier.damageText
    const reason = withStoresFault(tier, damage ?? textOf('refused'))
    return reason === null ? null : { reason, isDamaged: damage !== null }
  }

  /** Stops polling, closes the stores and the cache, and waits for running tasks. */
  async close(): Promise<void> {
    this.#closed = true
    this.#cancel()
    this.#backoff.close()
    await Promise.all(this.#stores.map((store) => store.close()))
    await this.#deps.cache?.close()
    await Promise.allSettled(this.#running.values())
  }

  #poll(): void {
    if (this.#closed) return
    const { clock } = this.#deps
    for (const store of this.#stores) store.claim()
    if (this.#stores.some(({ claimed }) => claimed)) this.#scheduleTasks(clock.wallMs())
    if (this.#running.size === 0) this.#context.memory.clear()
    this.#cancel = clock.after(this.#options.checkMs, () => this.#poll())
  }

  #scheduleTasks(wallMs: number): void {
    this.#backoff.pruneGone()
    const waiting = new Map<TierStore, QueuedTask[]>()
    for (const partition of this.#partitions()) {
      const { tier } = partition
      if (tier.isGone) continue
      if (this.#deps.remote?.().mustRoll(tier.log) === true) tier.log.roll()
      this.#roller.visit(tier.log, wallMs)
      const limit = partition.limit()
      for (const task of tier.work.tasks()) {
        if (this.#running.has(task) || this.#backoff.isBackingOff(task)) continue
        if (!isDue(task, limit)) continue
        if (!task.isSerial) {
          void this.#run(task, partition)
          continue
        }
        const queue = waiting.get(task.tierStore) ?? []
        queue.push({ task, partition })
        waiting.set(task.tierStore, queue)
      }
    }
    this.#roller.endRound(this.#deps.clock.monotonicMs())
    for (const [store, queue] of waiting) {
      // If the store is still busy, a later poll finds these tasks again.
      if (!this.#busyStores.has(store))
        this.#deps.background('merge', this.#runSerially(store, queue))
    }
  }

  /** Runs one step of each task in order. A hung store blocks only its own tasks. */
  async #runSerially(store: TierStore, queue: readonly QueuedTask[]): Promise<void> {
    this.#busyStores.add(store)
    try {
      for (const { task, partition } of queue) {
        if (this.#closed) return
        if (this.#running.has(task) || !isDue(task, partition.limit())) continue
        await this.#run(task, partition)
      }
    } finally {
      this.#busyStores.delete(store)
    }
  }

  #run(task: TierTask, partition: TieredPartition): Promise<void> {
    const work = this.#runSteps(task, partition)
      .catch((error: unknown) => this.#handleError(task, asError(error)))
      .finally(() => this.#running.delete(task))
    this.#running.set(task, work)
    this.#deps.background('archive', work)
    return work
  }

  async #runSteps(task: TierTask, { limit }: TieredPartition): Promise<void> {
    const { tier } = task
    // Without a manifest, only the bucket's owner object can reveal a restore elsewhere.
    if (task.isUnwritten && !(await task.tierStore.confirm())) return
    do {
      const before = tier.manifest
      const { segments, bytes } = await task.step(limit())
      if (task.isPrimary) {
        this.#uploadedSegments.value += segments
        this.#uploadedBytes.value += bytes
      }
      this.#backoff.reset(task)
      // Repeating a step that made no progress would spin, so wait for the next poll.
      if (task.isSerial || (segments === 0 && tier.manifest === before)) return
    } while (!this.#closed && isDue(task, limit()))
  }

  /** Handles a failure. `fenced` may mean a restore elsewhere, so it rechecks bucket ownership. */
  async #handleError(task: TierTask, error: Error): Promise<void> {
    if (task.isGone) return
    const isFenced = error instanceof OperatingError && error.kind === 'fenced'
    const ownsBucket = !isFenced || (await task.tierStore.confirm().catch(() => true))
    if (!ownsBucket) return
    if (!isFenced || !this.#context.hasPeers()) {
      this.#recordFailure(task, error)
      return
    }
    // During a failover, the bucket often fences a leader before the metadata reaches it.
    this.#backoff.postpone(task, error)
    const fields = { ...logFields(task), reason: error.message }
    this.#deps.telemetry.log('info', 'archiving passed to a newer leader', fields)
  }

  #recordFailure(task: TierTask, error: Error): void {
    if (this.#closed || task.isGone) return
    this.#backoff.recordFailure(task, error, logFields(task))
  }

  #countFailingPartitions(): number {
    const failing = new Set<unknown>(this.#backoff.failing())
    let count = 0
    for (const { tier } of this.#partitions()) {
      const fails = (task: TierTask): boolean => failing.has(task) || task.tierStore.hold !== null
      if (tier.storesFault !== null || tier.work.tasks().some(fails)) count++
    }
    return count
  }

  *#secondaryLags(): Generator<readonly [{ readonly store: string }, number]> {
    const lags = new Map<string, number>()
    for (const { tier } of this.#partitions()) {
      for (const [store, lag] of tier.lags()) lags.set(store, (lags.get(store) ?? 0) + lag)
    }
    for (const [store, lag] of lags) yield [{ store }, lag]
  }
}

const isDue = (task: TierTask, limit: Offset): boolean =>
  !task.isGone && task.tierStore.hold === null && task.hasWork(limit)

const logFields = ({ tier: { owner }, tierStore }: TierTask): Record<string, unknown> => ({
  topic: owner.topicName,
  partition: owner.partition,
  store: tierStore.name,
})

function secondaryMetrics(telemetry: Telemetry): SecondaryMetrics {
  return {
    segments: telemetry.counter(
      'stratalog_tier_mirrored_segments_total',
      'Archived segments that were copied from one store to another.',
    ),
    bytes: telemetry.counter(
      'stratalog_tier_mirrored_bytes_total',
      'Bytes of segments that were copied from one store to another.',
    ),
    repaired: telemetry.counter(
      'stratalog_tier_repaired_objects_total',
      'Damaged or missing objects that were restored from another store.',
    ),
  }
}

/** A store that the broker lacks comes first, because it may have the objects that seem lost. */
function withStoresFault({ storesFault }: PartitionTier, error: string | undefined): string | null {
  return [storesFault, error].filter(Boolean).join('. ') || null
}
