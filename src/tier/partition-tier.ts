// The leader's interface to one partition's archive. It uploads sealed segments, serves reads below
// the local log start, and reports to retention how much is archived.
//
// The manifest is cached on local disk so that a broker that starts during a store outage knows
// which offsets exist. That copy serves only reads. Local segments may be deleted only after this
// process has loaded the manifest from the store.
//
// One object serves one leader epoch. In a cluster the previous leader may still be running, so the
// new one fences it in the manifest before it uploads.
import type { Offset } from '../base/units.ts'
import { OperatingError } from '../base/errors.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import { abortedIn } from '../log/partition/transactions.ts'
import type { AbortedSpan } from '../log/state/aborted.ts'
import { Lineage } from '../log/state/lineage.ts'
import type { LogRead } from '../log/cache/log-read.ts'
import type { FoundRecord } from '../log/partition/timestamp-search.ts'
import type { RecordTools } from '../record/section.ts'
import type { AuditFinding } from './audit/audit-partition.ts'
import type { AuditedBytes, ScrubbedArchive } from './audit/scrubber.ts'
import { readLocalManifest, saveLocalManifest } from './bucket/local-manifest.ts'
import { ArchiveCopy } from './compacted/archive-copy.ts'
import { OrphanSweeps } from './audit/orphan-sweep.ts'
import { lineageOf } from './manifest/change.ts'
import { departureOf, departureText, supersedes } from './manifest/departure.ts'
import type { SegmentEntry } from './manifest/entry.ts'
import { archiveEnd, hasRecordsFrom, segmentsAfter, type Manifest } from './manifest/manifest.ts'
import type { Mirror } from './mirror/mirror.ts'
import { promoteCopy } from './mirror/promote-copy.ts'
import { ArchiveReplicaSet } from './mirror/replica-set.ts'
import type { Sweep } from './mirror/sweep.ts'
import { AbortedLists } from './read/aborted.ts'
import { readArchiveEnd, type ArchiveEnd } from './read/archive-end.ts'
import { ColdReader, type ColdLimits } from './read/cold-reader.ts'
import { findArchivedTime, newestArchivedMs } from './read/time-search.ts'
import { WritePermit } from './store/write-permit.ts'
import { expiredTo } from './upload/expiry.ts'
import type { ArchiveReplica } from './archive-replica.ts'
import {
  missesRewind,
  type PartitionArchive,
  type ArchiveOwner,
} from './upload/partition-archive.ts'
import { Uploader, endOf, type Uploaded } from './upload/uploader.ts'
import type { TierContext, TierStore } from './tier-context.ts'
import { taskOf, type Task } from './tier-task.ts'
import { runAllInOrder } from './failure-backoff.ts'

/** Background work for one partition in one store. */
export type TierTask = Task<PartitionTier>

/** Minimum interval between manifest reloads triggered by damaged objects. */
const RELOAD_INTERVAL_MS = 1_000

/** Compaction waits at least this long for a tier that makes no progress. */
const UPLOAD_WAIT_MS_MIN = 60_000

const NOTHING: Uploaded = { segments: 0, bytes: 0 }

/** The archive of a partition that this broker leads. */
export class PartitionTier {
  readonly log: PartitionLog
  readonly owner: ArchiveOwner
  readonly #context: TierContext
  readonly #permit = new WritePermit()
  readonly #replicas: ArchiveReplicaSet
  readonly #reader: ColdReader
  readonly #aborted: AbortedLists
  /** The upload, cleanup, merge and orphan tasks, in that order. */
  readonly #primaryTasks: readonly TierTask[]
  readonly #mirrorTasks = new Map<Mirror | Sweep, TierTask>()
  readonly #orphanSweeps: OrphanSweeps
  /** The manifest with which uploads began to delay compaction, and the monotonic time. */
  #delaying: { readonly nonce: string; readonly sinceMs: number } | null = null
  /** Uploads to `#primary`. */
  #uploader: Uploader
  #primary: ArchiveReplica
  /** Read-only fallback manifest, from local disk or from a mirror. */
  #fallbackManifest: Manifest | null = null
  /** Monotonic time of the last manifest reload triggered by a damaged object. */
  #lastReloadMs = -Infinity
  /** Whether this process has loaded the manifest from the primary. */
  #isLoaded = false
  /** Nonce of the manifest that is cached on local disk. */
  #savedNonce: string | null = null
  #hasWarned = false
  /** Whether a step has found the archive foreign. It spares each append that test. */
  #wasForeign = false

  private constructor(context: TierContext, owner: ArchiveOwner, log: PartitionLog) {
    this.log = log
    this.owner = owner
    this.#context = { ...context, permit: this.#permit }
    this.#orphanSweeps = new OrphanSweeps(context)
    this.#replicas = new ArchiveReplicaSet(this.#context, owner, log)
    this.#primary = this.#replicas.primary
    this.#uploader = this.#uploaderTo(this.#primary)
    this.#replicas.isUploading = (key) => this.#uploader.isPending(key)
    this.#reader = new ColdReader(
      {
        store: this.#replicas.readStore,
        blocks: context.blocks,
        pages: context.pages,
        ...(context.pace === undefined ? {} : { pace: context.pace }),
        manifest: () => this.#manifest(),
        refresh: () => this.#refresh(),
      },
      owner,
    )
    this.#aborted = new AbortedLists(context.crypto, this.#reader)
    const done = (work: Promise<void>): Promise<Uploaded> => work.then(() => NOTHING)
    this.#primaryTasks = [
      this.#primaryTask({
        isSerial: false,
        hasWork: (limit) => this.hasWork(limit),
        step: (limit) => this.step(limit),
      }),
      this.#primaryTask({
        isSerial: false,
        hasWork: () => this.#needsCleanup,
        step: () => done(this.cleanUp()),
      }),
      this.#primaryTask({
        isSerial: true,
        hasWork: () => this.#isWritable && this.#uploader.mergeable,
        step: () => done(this.#merge()),
      }),
      this.#primaryTask({
        isSerial: false,
        hasWork: () => this.#isWritable && this.#hasOrphans(this),
        step: () => done(this.#sweep(this)),
      }),
    ]
  }

  #primaryTask(work: Pick<TierTask, 'isSerial' | 'hasWork' | 'step'>): TierTask {
    const target = { store: () => this.#primary.tierStore, manifest: () => this.manifest }
    return taskOf(this, target, { ...work, isPrimary: true })
  }

  /** Opens the archive with the locally cached manifest. Sends no request to the store. */
  static async open(
    context: TierContext,
    owner: ArchiveOwner,
    log: PartitionLog,
  ): Promise<PartitionTier> {
    const tier = new PartitionTier(context, owner, log)
    const cached = await readLocalManifest(context, owner)
    tier.#fallbackManifest = cached !== null && missesRewind(owner, cached) ? null : cached
    tier.#savedNonce = tier.#fallbackManifest?.nonce ?? null
    return tier
  }

  /**
   * Ends the leader epoch. Writes in flight are aborted, and this object no longer changes the
   * stores, the log or its directory. Reads in flight complete. Idempotent.
   */
  resign(): void {
    this.#permit.revoke()
  }

  /** Whether the epoch has ended or the log is closed. */
  get isGone(): boolean {
    return this.#permit.isRevoked || this.log.closed
  }

  /**
   * Returns the state at the archive's end, or null if no offset was ever archived. It first
   * fences earlier leaders and archives the remote records that the log lacks. Throws `retry`
   * while the store is unusable, `fenced` if a newer leader has written,
   * and `closed` after `resign`.
   */
  async loadEnd(): Promise<(ArchiveEnd & { readonly isLater: boolean }) | null> {
    await this.#loadPrimary()
    // Brokers that share no bucket never claim one, and their partitions must still open.
    const { log } = this
    const { tierStore, archive } = this.#primary
    const isClaimed = await tierStore.confirm()
    const isRemote = log.settings.mayHavePlaceholders === true
    if (!isClaimed && (isRemote || tierStore.fault !== null))
      throw new OperatingError('retry', `Cannot open ${this.name} yet: the bucket is not claimed`)
    let manifest = await (isClaimed ? archive.fencePredecessors() : archive.refresh())
    if (isRemote && !archive.isSuperseded) {
      await this.#context.remote?.segments().archiveTail(log, manifest, this.#primary.store)
      manifest = await archive.refresh()
    }
    if (archive.isSuperseded) await archive.confirm()
    this.#permit.check()
    if (archiveEnd(manifest) === 0) return null
    const store = this.#replicas.readStore
    const end = await readArchiveEnd({ ...this.#context, store }, manifest)
    return { ...end, isLater: end.end > log.nextOffset || supersedes(manifest, log) }
  }

  /** Opens the current version of the archive for reading. Throws like `loadEnd`. */
  async openCopy(): Promise<ArchiveCopy> {
    const manifest = await this.#loadPrimary()
    return new ArchiveCopy({ ...this.#context, store: this.#replicas.readStore }, manifest)
  }

  get primaryStore(): TierStore {
    return this.#primary.tierStore
  }

  /** The archive in the primary store. */
  get archive(): PartitionArchive {
    return this.#primary.archive
  }

  /** The first offset at which the archive has records of another history, or Infinity. */
  get departure(): number {
    return this.manifest === null ? Infinity : departureOf(this.log, this.manifest)
  }

  /** Whether the archive is not this log's, although no later leader has written it. */
  get isForeign(): boolean {
    return this.#isLoaded && !this.archive.isSuperseded && this.departure < Infinity
  }

  /** Why the leader must take no records, or null. They would get the offsets of archived ones. */
  get refusal(): string | null {
    return this.#wasForeign && this.isForeign ? departureText(this.name, this.departure) : null
  }

  /** Whether the loaded manifest may decide on deletions. */
  get #isOwn(): boolean {
    return this.#isLoaded && this.#primary.tierStore.claimed && !this.isForeign
  }

  /**
   * Exclusive end of the offsets that at least `tier.ack.stores` stores have confirmed. Null if too
   * few stores have confirmed any.
   */
  get archivedEnd(): Offset | null {
    const { manifest, isSuperseded } = this.archive
    if (!this.#isOwn || manifest === null || isSuperseded || this.isGone) return null
    if (this.#uploader.replacer.isRequired(manifest)) return null
    const { listed } = this.#replicas
    const required = Math.min(this.log.settings.ackStores, Math.max(listed.length, 1))
    const ends = [endOf(manifest)]
    for (const { replica } of required > 1 ? this.#replicas.mirrors() : []) {
      const copy = replica.archive.manifest
      ends.push(copy === null ? null : endOf(copy))
    }
    const known = ends.filter((end) => end !== null).sort((a, b) => b - a)
    return known[required - 1] ?? null
  }

  /** The last known manifest, or null if none has been read. */
  get manifest(): Manifest | null {
    return this.archive.manifest ?? this.#fallbackManifest
  }

  /** All tasks of this partition, for the primary, the mirrors and the stores being emptied. */
  tasks(): TierTask[] {
    if (this.#permit.isRevoked) return []
    const all = [...this.#primaryTasks]
    if (this.isForeign) return all
    for (const mirror of this.#replicas.mirrors()) {
      all.push(
        this.#mirrorTask(
          mirror,
          () => mirror.hasWork() || (mirror.isCurrent && this.#hasOrphans(mirror)),
          () => this.#mirror(mirror),
        ),
      )
    }
    for (const sweep of this.#replicas.sweeps()) {
      const step = async (): Promise<Uploaded> => {
        await sweep.step()
        return NOTHING
      }
      all.push(this.#mirrorTask(sweep, () => sweep.hasWork(), step))
    }
    return all
  }

  async #mirror(mirror: Mirror): Promise<Uploaded> {
    const copied = await mirror.step()
    if (mirror.isCurrent && this.#hasOrphans(mirror)) await this.#sweep(mirror)
    return copied
  }

  get #isCompacted(): boolean {
    return this.log.settings.compaction !== null || this.manifest?.compacted !== undefined
  }

  /** Whether the archive has garbage at all, and a scan for its orphans is due. */
  #hasOrphans(archive: ScrubbedArchive): boolean {
    const { sequence = 0, logStart = 0 } = this.manifest ?? {}
    const isTrimmed = logStart > 0 && this.#orphanSweeps.isSettled
    const hasGarbage = this.#isCompacted || this.#primary.garbage.hasCollected || isTrimmed
    return hasGarbage && sequence > 0 && this.#orphanSweeps.of(archive).isDue
  }

  #sweep(archive: ScrubbedArchive): Promise<void> {
    const scope = { isCompacted: this.#isCompacted, logStart: this.manifest?.logStart ?? 0 }
    return this.#orphanSweeps.of(archive).run(archive, scope)
  }

  /**
   * The offset below which the log may be compacted now. Compaction waits for uploads, because one
   * that overtakes them forces a replacement. It does not wait long for a failing store.
   */
  compactionLimit(limit: Offset): number {
    const { manifest } = this
    const { archive } = this.log.settings
    const { claimed, hold } = this.#primary.tierStore
    if (manifest === null || archive === null || !claimed || hold !== null) return Infinity
    const isReplacing = this.#uploader.replacer.isDue(manifest)
    if (!isReplacing && !this.#uploader.hasWork(limit)) {
      this.#delaying = null
      return Infinity
    }
    const nowMs = this.#context.clock.monotonicMs()
    const { nonce } = manifest
    if (this.#delaying?.nonce !== nonce) this.#delaying = { nonce, sinceMs: nowMs }
    const waitMs = Math.max(archive.lagMaxMs, UPLOAD_WAIT_MS_MIN)
    if (nowMs - this.#delaying.sinceMs >= waitMs) return Infinity
    return isReplacing ? 0 : archiveEnd(manifest)
  }

  /** Yields each mirror's store name and lag in segments. */
  *lags(): Generator<readonly [string, number]> {
    const { manifest } = this.archive
    for (const { replica } of this.#replicas.mirrors()) {
      const copy = replica.archive.manifest
      // Merges and retention change the number of segments, so only offsets are comparable.
      const mirroredEnd = copy === null ? 0 : archiveEnd(copy)
      yield [replica.tierStore.name, manifest === null ? 0 : segmentsAfter(manifest, mirroredEnd)]
    }
  }

  /** Yields the last known manifest of each store. */
  *manifests(): Generator<{ readonly store: string; readonly manifest: Manifest }> {
    const { manifest } = this
    if (manifest !== null) yield { store: this.#primary.tierStore.name, manifest }
    for (const { replica } of this.#replicas.mirrors()) {
      const copy = replica.archive.manifest
      if (copy !== null) yield { store: replica.tierStore.name, manifest: copy }
    }
  }

  /** The replicas to scrub: the primary and the mirrors whose buckets are claimed. */
  get scrubbed(): readonly ScrubbedArchive[] {
    if (this.isForeign) return []
    const primary = this.#primary.tierStore.claimed ? [this] : []
    return [
      ...primary,
      ...this.#replicas.mirrors().filter(({ replica }) => replica.tierStore.claimed),
    ]
  }

  #mirrorTask(
    worker: Mirror | Sweep,
    hasWork: TierTask['hasWork'],
    step: () => Promise<Uploaded>,
  ): TierTask {
    const known = this.#mirrorTasks.get(worker)
    if (known !== undefined) return known
    const { tierStore, archive } = worker.replica
    const target = { store: () => tierStore, manifest: () => archive.manifest }
    const task = taskOf(this, target, { isPrimary: false, isSerial: false, hasWork, step })
    this.#mirrorTasks.set(worker, task)
    return task
  }

  #uploaderTo({ store, archive }: ArchiveReplica): Uploader {
    return new Uploader({ ...this.#context, store }, this.log, archive)
  }

  /** Whether `step` has something to do. */
  hasWork(limit: Offset): boolean {
    if (this.archive.fenced !== null || !this.#primary.tierStore.claimed) return false
    if (this.archive.isSuperseded || this.isForeign || this.#mustFence(limit)) return true
    if (!this.#isLoaded || this.#startFor(limit) > this.log.logStart) return true
    return this.#replicas.canMove || this.#hasUploads(limit)
  }

  #hasUploads(limit: Offset): boolean {
    const { manifest } = this.archive
    if (this.#uploader.hasWork(limit)) return true
    return manifest !== null && this.#uploader.replacer.isDue(manifest)
  }

  /** Whether an earlier leader could still replace the head. An idle partition needs no head. */
  #mustFence(limit: Offset): boolean {
    const { manifest } = this.archive
    if (manifest === null || !this.#hasPredecessor) return false
    if (manifest.sequence === 0) return this.#isRewound || this.#hasUploads(limit)
    return manifest.writerEpoch < this.owner.epoch
  }

  /** Whether another broker may have led the partition, or an upload of void records be late. */
  get #hasPredecessor(): boolean {
    return this.#isRewound || (this.owner.epoch > 0 && this.#context.hasPeers())
  }

  get #isRewound(): boolean {
    return (this.owner.rewinds?.length ?? 0) > 0
  }

  /** Whether this leader may change the archive, according to the last known manifest. */
  get #isWritable(): boolean {
    const { fenced, isSuperseded } = this.archive
    return this.#isOwn && fenced === null && !isSuperseded
  }

  /** Whether `cleanUp` has work. */
  get #needsCleanup(): boolean {
    if (!this.#isWritable) return false
    const isDue = this.#replicas.repair.isDue || this.#primary.garbage.isDue()
    return isDue || this.#isTrimmable || this.#isUnsaved
  }

  /** Whether the manifest cached on local disk is out of date. */
  get #isUnsaved(): boolean {
    const { manifest } = this.archive
    return manifest !== null && manifest.sequence > 0 && manifest.nonce !== this.#savedNonce
  }

  /** The archive's log start, capped at `limit`. A previous leader may have advanced it. */
  #startFor(limit: Offset): Offset {
    const start = this.manifest?.logStart ?? this.log.logStart
    return start < limit ? start : limit
  }

  /** Whether the manifest has records below the log start, which a restore would bring back. */
  get #isTrimmable(): boolean {
    const { manifest } = this
    const oldest = manifest?.pages[0] ?? manifest?.entries[0]
    if (manifest === null || oldest === undefined) return false
    return oldest.end <= this.log.logStart || manifest.logStart < this.log.logStart
  }

  /** Uploads segments below `limit`. Cleanup and merging run separately and cannot delay it. */
  async step(limit: Offset): Promise<Uploaded> {
    const loaded = await this.#loadPrimary()
    const { archive, garbage } = this.#primary
    // A deposed leader must get the `fenced` error even if it has nothing to upload.
    if (archive.isSuperseded) await archive.confirm()
    if (this.#mustFence(limit) && !this.isForeign) await archive.fencePredecessors()
    this.#wasForeign = this.isForeign
    if (this.refusal !== null) throw new OperatingError('refused', this.refusal)
    if (limit > archiveEnd(loaded) && this.log.settings.archive !== null) {
      await this.#context.barrier?.(this.#primary.tierStore, this.owner.topicId)
    }
    this.#permit.check()
    await this.log.advanceLogStart(this.#startFor(limit))
    this.#warnOfEvicted()
    // Move the primary only if the target is current. Until then its mirror task catches it up.
    const { canMove } = this.#replicas
    const uploader = this.#uploader
    let uploaded: Uploaded
    try {
      uploaded = await uploader.step(limit)
      for (const trimmed of uploader.takeTrimmed()) await garbage.addTrimmed(trimmed)
      uploaded = await this.#replace(limit, uploaded)
    } catch (error) {
      this.#orphanSweeps.request()
      throw error
    }
    if (canMove) await this.#replicas.move()
    this.#updatePrimary()
    return uploaded
  }

  /** Compaction reads only the disk, so the bucket keeps deleted values below the local start. */
  #warnOfEvicted(): void {
    const { logStart, localStart, settings } = this.log
    if (this.#hasWarned || settings.compaction === null || localStart <= logStart) return
    this.#hasWarned = true
    this.#context.log('warn', 'archived records are not compacted', {
      topic: this.owner.topicName,
      partition: this.owner.partition,
      below: localStart,
      fix: 'to erase deleted values, copy the topic or delete the records below that offset',
    })
  }

  /** Replaces the archive of a compacted log if that is due. Adds its uploads to `uploaded`. */
  async #replace(limit: Offset, uploaded: Uploaded): Promise<Uploaded> {
    const { replacer } = this.#uploader
    const { manifest } = this.archive
    this.#permit.check()
    if (manifest === null || !replacer.isDue(manifest)) {
      if (replacer.pending.size > 0) this.#orphanSweeps.request()
      replacer.forget()
      return uploaded
    }
    const added = await replacer.step(manifest, limit)
    if (added === null) return uploaded
    this.#orphanSweeps.request()
    const bytes = added.reduce((sum, { dataLength }) => sum + dataLength, uploaded.bytes)
    return { segments: uploaded.segments + added.length, bytes }
  }

  /** Repairs objects, trims the manifest, caches it on disk and deletes expired garbage. */
  async cleanUp(): Promise<void> {
    const { archive, garbage } = this.#primary
    const replicas = [this.#primary, ...this.#replicas.mirrors().map(({ replica }) => replica)]
    await runAllInOrder([
      () => this.#replicas.repair.run(replicas),
      () => garbage.trim(archive, this.log.logStart),
      () => this.#save(),
      () => garbage.collect(archive),
    ])
  }

  async #save(): Promise<void> {
    const { manifest } = this.archive
    // A closed log may belong to a deleted topic whose directory is being removed.
    if (manifest === null || !this.#isUnsaved || this.isGone) return
    await saveLocalManifest(this.#context, manifest)
    this.#savedNonce = manifest.nonce
  }

  async #merge(): Promise<void> {
    const { garbage } = this.#primary
    garbage.addEntries(await this.#uploader.mergeOnce())
  }

  /** Finds the primary store and returns its head. It leaves a copy as it is. */
  async findHead(): Promise<Manifest> {
    await this.#replicas.resolvePrimary(this.#fallbackManifest !== null || this.#hasPredecessor)
    this.#updatePrimary()
    const { archive } = this.#primary
    if (this.#fallbackManifest !== null) archive.seed(this.#fallbackManifest)
    return archive.load()
  }

  /** Finds the primary store and loads its manifest. */
  async #loadPrimary(): Promise<Manifest> {
    const head = await this.findHead()
    const own = { log: this.log, known: this.#fallbackManifest }
    const manifest = head.isCopy ? await promoteCopy(this.#context, this.#primary, own) : head
    this.#isLoaded = true
    return manifest
  }

  #updatePrimary(): void {
    const { primary } = this.#replicas
    if (primary === this.#primary) return
    this.#primary = primary
    this.#uploader = this.#uploaderTo(primary)
  }

  /** Topic, partition and store, for log messages. */
  get name(): string {
    return this.#primary.name
  }

  /** Checks that every referenced object exists with the right size, and reports orphans. */
  async *audit(
    segment: (entry: SegmentEntry) => void,
  ): AsyncGenerator<AuditFinding, void, undefined> {
    await this.#loadPrimary()
    yield* this.#primary.audit(segment)
  }

  /** Verifies every byte of the segment that contains `at`. Returns null if there is none. */
  auditBytes(at: Offset): Promise<AuditedBytes | null> {
    return this.#primary.auditBytes(at)
  }

  /** Collects orphans in the primary, unless its head lacks records that have left this disk. */
  collectOrphans(keys: readonly string[]): Promise<number> {
    const { logStart, localStart } = this.log
    // A head from before a merge names the deleted parts, and their only copy is an orphan.
    const manifest = this.#primary.hasMissing ? null : this.manifest
    const end = Math.max(manifest === null ? 0 : archiveEnd(manifest), logStart)
    return this.#primary.collectOrphans(end < localStart ? [] : keys)
  }

  /** Queues a damaged object for repair from a mirror, or from a compacted log. */
  reportDamage(key: string): void {
    if (this.#replicas.mirrors().length > 0) this.#replicas.repair.add(key)
    else this.#uploader.replacer.reportDamage(key)
  }

  /** Whether the archive may contain records at or after `from`. Offset gaps do not count. */
  hasRecords(from: Offset): boolean {
    const { manifest } = this
    return manifest === null || this.#isStale(manifest) || hasRecordsFrom(manifest, from)
  }

  /** Reads whole batches, starting with the one that contains `from`. See ColdReader.read(). */
  async read(from: Offset, limits: ColdLimits): Promise<LogRead> {
    try {
      return await this.#reader.read(from, limits)
    } catch (error) {
      const hasChanged = await this.#reloadAfterDamage(error)
      // A previous leader may have deleted the records after it was cut off from this broker.
      const start = this.#startFor(this.log.localStart)
      if (from < start && this.#isWritable && !this.isGone) await this.log.advanceLogStart(start)
      if (!hasChanged) throw error
      return this.#reader.read(from, limits)
    }
  }

  /**
   * Reloads the manifest if `error` reports a missing or corrupt object, because an operator may
   * have repaired the archive. Returns whether the manifest changed.
   */
  async #reloadAfterDamage(error: unknown): Promise<boolean> {
    const isDamage =
      error instanceof OperatingError && (error.kind === 'corrupt' || error.kind === 'absent')
    const nowMs = this.#context.clock.monotonicMs()
    // Consumers retry constantly, so reloads are rate-limited per partition.
    if (!isDamage || nowMs - this.#lastReloadMs < RELOAD_INTERVAL_MS) return false
    this.#lastReloadMs = nowMs
    const before = this.manifest?.nonce
    const after = await this.#refresh().catch(() => null)
    return after !== null && after.nonce !== before
  }

  /** Aborted transactions among the archived batches of `[from, to)`. */
  async aborted(from: Offset, to: Offset): Promise<AbortedSpan[]> {
    const manifest = await this.#manifest()
    // Archived transactions are complete, but their abort markers may still be only on local disk.
    const local = abortedIn(this.log, archiveEnd(manifest), to)
    return [...(await this.#aborted.collect(manifest, from, to)), ...local]
  }

  /** Finds the first archived record at or after `timestampMs`, or returns null. */
  async findTimestamp(tools: RecordTools, timestampMs: number): Promise<FoundRecord | null> {
    const range = { from: this.log.logStart, to: this.log.localStart }
    return findArchivedTime(this.#reader, await this.#manifest(), tools, timestampMs, range)
  }

  /** Finds the first archived record with the largest timestamp. Null if none has a timestamp. */
  async findMaxTimestamp(tools: RecordTools): Promise<FoundRecord | null> {
    const newest = newestArchivedMs(await this.#manifest(), this.log.logStart)
    return newest < 0 ? null : this.findTimestamp(tools, newest)
  }

  /** The combined leader epoch history of the archive and the local log. */
  lineage(): Lineage {
    const archived = this.manifest?.lineage ?? []
    const all = new Lineage()
    for (const { epoch, start } of lineageOf(archived, this.log.state.lineage.entries())) {
      all.append(epoch, start)
    }
    return all
  }

  /** The log start that total retention requires. Unchanged if the manifest is unavailable. */
  async expiredTo(nowMs: number): Promise<Offset> {
    const { log } = this
    const { manifest } = this
    if (manifest === null || !log.settings.deletes) return log.logStart
    if (this.#isLoaded && !this.#isOwn) return log.logStart
    // An old local copy, or the manifest of another bucket, omits segments of unknown age.
    const isTrusted = this.#isLoaded && this.#primary.tierStore.hold === null
    if (!isTrusted && this.#isStale(manifest)) return log.logStart
    const { loadPage } = this.#reader
    try {
      return await expiredTo(manifest, log.segments, log.settings, nowMs, log.logStart, loadPage)
    } catch (error) {
      // A page is unreadable. Keep expired segments until it can be read.
      if (error instanceof OperatingError) return log.logStart
      throw error
    }
  }

  /** Whether `manifest` ends before the local log starts. */
  #isStale(manifest: Manifest): boolean {
    const { logStart, localStart } = this.log
    return logStart < localStart && archiveEnd(manifest) < localStart
  }

  /** Returns the manifest, and reloads it if it is stale. */
  async #manifest(): Promise<Manifest> {
    const { manifest } = this
    if (manifest !== null && !this.#isStale(manifest)) return manifest
    const loaded = await this.#refresh()
    const { hold } = this.#primary.tierStore
    if (hold === null || !this.#isStale(loaded)) return loaded
    // A search by time in another bucket would silently skip the archived records.
    throw new OperatingError(
      'refused',
      `Cannot read ${this.name}: the archived records are in another store; give all brokers ` +
        'the same --store',
    )
  }

  async #refresh(): Promise<Manifest> {
    try {
      await this.#loadPrimary()
      return await this.archive.refresh()
    } catch (error) {
      if (!(error instanceof OperatingError) || error.kind === 'closed') throw error
      // Fall back to another store's manifest. It serves reads but never allows local deletion.
      const other = this.#context.stores.length > 1 ? await this.#replicas.anyManifest() : null
      if (other === null || archiveEnd(other) < this.log.localStart) throw error
      this.#fallbackManifest ??= other
      return other
    }
  }
}
