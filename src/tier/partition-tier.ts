// The leader's interface to one partition's archive. One object serves one leader epoch. It joins
// the knowledge of the archive, its reads and its background work (partition/), and tells the
// leader, retention and the scrubber what is archived.
import type { Offset } from '../base/units.ts'
import { OperatingError } from '../base/errors.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { ObjectStore } from '../ports/object-store.ts'
import type { AuditFinding, OnSegment } from './audit/audit-partition.ts'
import type { KnownDamage } from './audit/known-damage.ts'
import type { AuditedBytes, ScrubbedArchive } from './audit/scrubber.ts'
import { readLocalManifest } from './bucket/local-manifest.ts'
import { ArchiveCopy } from './compacted/archive-copy.ts'
import { supersedes } from './manifest/departure.ts'
import { archiveEnd, segmentsAfter, type Manifest } from './manifest/manifest.ts'
import { ArchiveReads } from './partition/reads.ts'
import { ArchiveState } from './partition/state.ts'
import { ArchiveWork } from './partition/work.ts'
import { readArchiveEnd, type ArchiveEnd } from './read/archive-end.ts'
import {
  missesRewind,
  type PartitionArchive,
  type ArchiveOwner,
} from './upload/partition-archive.ts'
import { endOf } from './upload/uploader.ts'
import type { TierContext, TierStore } from './tier-context.ts'
import type { Task } from './tier-task.ts'

/** Background work for one partition in one store. */
export type TierTask = Task<PartitionTier>

/** The archive of a partition that this broker leads. */
export class PartitionTier {
  readonly log: PartitionLog
  readonly owner: ArchiveOwner
  readonly reads: ArchiveReads
  readonly work: ArchiveWork<PartitionTier>
  readonly #state: ArchiveState

  private constructor(state: ArchiveState, savedNonce: string | null) {
    this.log = state.log
    this.owner = state.owner
    this.#state = state
    this.reads = new ArchiveReads(state)
    this.work = new ArchiveWork(state, this, savedNonce)
  }

  /** Opens the archive with the locally cached manifest. Sends no request to the store. */
  static async open(
    context: TierContext,
    owner: ArchiveOwner,
    log: PartitionLog,
  ): Promise<PartitionTier> {
    const stored = await readLocalManifest(context, owner)
    const cached = stored !== null && missesRewind(owner, stored) ? null : stored
    return new PartitionTier(new ArchiveState(context, owner, log, cached), cached?.nonce ?? null)
  }

  /**
   * Ends the leader epoch. Writes in flight are aborted, and this object no longer changes the
   * stores, the log or its directory. Reads in flight complete. Idempotent.
   */
  resign(): void {
    this.#state.permit.revoke()
  }

  /** Whether the epoch has ended or the log is closed. */
  get isGone(): boolean {
    return this.#state.isGone
  }

  /** Topic, partition and store, for log messages. */
  get name(): string {
    return this.#state.name
  }

  /** The primary store, as this leader may use it. */
  get store(): ObjectStore {
    return this.#state.primary.store
  }

  get storeName(): string {
    return this.#state.primary.storeName
  }

  /** The archive in the primary store. */
  get archive(): PartitionArchive {
    return this.#state.archive
  }

  /** The damage in the primary store. */
  get damage(): KnownDamage {
    return this.#state.primary.damage
  }

  /** Describes the known damage in any store, or is null. */
  get damageText(): string | null {
    return this.#state.replicas.active().flatMap(({ damage }) => damage.text ?? [])[0] ?? null
  }

  /** The last known manifest, or null if none has been read. */
  get manifest(): Manifest | null {
    return this.#state.manifest
  }

  /** See `ArchiveState.departure`. */
  get departure(): number {
    return this.#state.departure
  }

  /** See `ArchiveState.isForeign`. */
  get isForeign(): boolean {
    return this.#state.isForeign
  }

  /** See `ArchiveState.findHead`. */
  findHead(): Promise<Manifest> {
    return this.#state.findHead()
  }

  /**
   * Returns the state at the archive's end, or null if no offset was ever archived. It first
   * fences earlier leaders and archives the remote records that the log lacks. Throws `retry`
   * while the store is unusable, `fenced` if a newer leader has written,
   * and `closed` after `resign`.
   */
  async loadEnd(): Promise<(ArchiveEnd & { readonly isLater: boolean }) | null> {
    await this.#state.load()
    // Brokers that share no bucket never claim one, and their partitions must still open.
    const { log } = this
    const { tierStore, archive } = this.#state.primary
    const isClaimed = await tierStore.confirm()
    const isRemote = log.settings.mayHavePlaceholders === true
    if (!isClaimed && (isRemote || tierStore.fault !== null)) {
      const reason = tierStore.fault ?? 'the bucket is not claimed'
      throw new OperatingError('retry', `Cannot open ${this.name} yet: ${reason}`)
    }
    let manifest = await (isClaimed ? archive.fencePredecessors() : archive.refresh())
    if (isRemote && !archive.isSuperseded) {
      await this.#state.context.remote
        ?.segments()
        .archiveTail(log, manifest, this.#state.primary.store)
      manifest = await archive.refresh()
    }
    if (archive.isSuperseded) await archive.confirm()
    this.#state.permit.check()
    if (archiveEnd(manifest) === 0) return null
    const store = this.#state.replicas.readStore
    const end = await readArchiveEnd({ ...this.#state.context, store }, manifest)
    const isLater = end.end > log.nextOffset || supersedes(manifest, log)
    if (isLater && end.isOffline === true) {
      const fields = { archive: this.name, reason: 'the last archived segment is offline' }
      this.#state.context.log('warn', 'earlier batches may be appended again', fields)
    }
    return { ...end, isLater }
  }

  /**
   * Gives the archive and the log the same start, and rewrites the head. No earlier write of any
   * leader can take effect afterwards. Offsets below `limit` are committed. Throws like `loadEnd`.
   */
  async settle(limit: Offset): Promise<void> {
    const { sequence } = await this.#state.load()
    const { tierStore, archive, garbage } = this.#state.primary
    // Brokers that share no bucket never claim one, and have no archive.
    if (!(await tierStore.confirm()) && sequence === 0) return
    if (!this.#state.isOwn)
      throw new OperatingError('retry', `Cannot write ${this.name}: it is not this cluster's yet`)
    await archive.change((head) => head)
    this.#state.permit.check()
    await this.log.advanceLogStart(this.#state.startFor(limit))
    await garbage.trim(archive, this.log.logStart)
  }

  /** Opens the current version of the archive for reading. Throws like `loadEnd`. */
  async openCopy(): Promise<ArchiveCopy> {
    const manifest = await this.#state.load()
    return new ArchiveCopy(
      { ...this.#state.context, store: this.#state.replicas.readStore },
      manifest,
    )
  }

  get primaryStore(): TierStore {
    return this.#state.primary.tierStore
  }

  /**
   * Exclusive end of the offsets that at least `tier.ack.stores` stores have confirmed. Null if too
   * few stores have confirmed any.
   */
  get archivedEnd(): Offset | null {
    const { manifest, isSuperseded } = this.archive
    if (!this.#state.isOwn || manifest === null || isSuperseded || this.isGone) return null
    if (this.#state.uploader.replacer.isRequired(manifest)) return null
    const required = this.#storesRequired
    const ends = [endOf(manifest)]
    for (const { replica } of required > 1 ? this.#state.replicas.secondaries() : []) {
      const copy = replica.archive.manifest
      ends.push(copy === null ? null : endOf(copy))
    }
    const known = ends.filter((end) => end !== null).sort((a, b) => b - a)
    return known[required - 1] ?? null
  }

  /** A listed store counts even if this broker lacks it. */
  get #storesRequired(): number {
    const { ackStores, stores } = this.log.settings
    return Math.min(ackStores, Math.max(stores.length, 1))
  }

  /** Says that this broker lacks a listed store, or is null. */
  get storesFault(): string | null {
    const { listed, unknown } = this.#state.replicas
    const [name] = unknown
    if (name === undefined) return null
    const effect =
      this.#storesRequired > Math.max(listed.length, 1) ? ', and records stay on disk' : ''
    return (
      `The store ${name} gets no copies${effect}: start this broker with --mirror ${name}=URL, ` +
      `or remove ${name} from tier.stores`
    )
  }

  /** See `ArchiveReads.expiredTo`. */
  expiredTo(nowMs: number): Promise<Offset> {
    return this.reads.expiredTo(nowMs)
  }

  /** Yields each secondary store's name and lag in segments. */
  *lags(): Generator<readonly [string, number]> {
    const { manifest } = this.archive
    for (const { replica } of this.#state.replicas.secondaries()) {
      const copy = replica.archive.manifest
      // Merges and retention change the number of segments, so only offsets are comparable.
      const copiedEnd = copy === null ? 0 : archiveEnd(copy)
      yield [replica.tierStore.name, manifest === null ? 0 : segmentsAfter(manifest, copiedEnd)]
    }
  }

  /** Yields the last known manifest of each store. */
  *manifests(): Generator<{ readonly store: string; readonly manifest: Manifest }> {
    const { manifest } = this
    if (manifest !== null) yield { store: this.#state.primary.tierStore.name, manifest }
    for (const { replica } of this.#state.replicas.secondaries()) {
      const copy = replica.archive.manifest
      if (copy !== null) yield { store: replica.tierStore.name, manifest: copy }
    }
  }

  /** The replicas to scrub: the primary and the secondary stores whose buckets are claimed. */
  get scrubbed(): readonly ScrubbedArchive[] {
    if (this.isForeign) return []
    const primary = this.#state.primary.tierStore.claimed ? [this] : []
    return [
      ...primary,
      ...this.#state.replicas.secondaries().filter(({ replica }) => replica.tierStore.claimed),
    ]
  }

  /** Checks that every referenced object exists with the right size, and reports orphans. */
  async *audit(segment: OnSegment): AsyncGenerator<AuditFinding, void, undefined> {
    await this.#state.load()
    yield* this.#state.primary.audit(segment)
  }

  /** Verifies every byte of the segment that contains `at`. Returns null if there is none. */
  auditBytes(at: Offset): Promise<AuditedBytes | null> {
    return this.#state.primary.auditBytes(at)
  }

  /** Collects orphans in the primary, unless its head lacks records that have left this disk. */
  collectOrphans(keys: readonly string[]): Promise<number> {
    const { logStart, localStart } = this.log
    // A head from before a merge names the deleted parts, and their only copy is an orphan.
    const manifest = this.#state.primary.hasMissing ? null : this.manifest
    const end = Math.max(manifest === null ? 0 : archiveEnd(manifest), logStart)
    return this.#state.primary.collectOrphans(end < localStart ? [] : keys)
  }

  /** Queues a damaged object for repair from a secondary store, or from a compacted log. */
  reportDamage(key: string): void {
    if (this.#state.replicas.secondaries().length > 0) this.#state.replicas.repair.add(key)
    else this.#state.uploader.replacer.reportDamage(key)
  }
}
