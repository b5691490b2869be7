// The background work on a partition's archive: uploads, cleanup, merges, sweeps of orphans and the
// time index in the primary store, the copies to secondary stores, and the locks and classes in
// each store. tier.ts schedules these tasks.
//
// In a cluster the previous leader may still be running, so the first upload fences it.
import type { Offset } from '../../base/units.ts'
import { OperatingError } from '../../base/errors.ts'
import { lazy } from '../../flow/lazy.ts'
import type { ArchiveReplica } from '../archive-replica.ts'
import type { ScrubbedArchive } from '../audit/scrubber.ts'
import { saveLocalManifest } from '../bucket/local-manifest.ts'
import { OrphanSweeps } from '../audit/orphan-sweep.ts'
import type { Archived, Keeper } from '../keeping/keeper.ts'
import { departureText } from '../manifest/departure.ts'
import { archiveEnd } from '../manifest/manifest.ts'
import type { Secondary } from '../secondary/secondary.ts'
import type { Sweep } from '../secondary/sweep.ts'
import { copyIndex } from '../times/copy.ts'
import type { Uploaded } from '../upload/uploader.ts'
import { taskOf, type Task } from '../tier-task.ts'
import { runAllInOrder, type Retryable } from '../failure-backoff.ts'
import type { ArchiveState } from './state.ts'

/** Compaction waits at least this long for a tier that makes no progress. */
const UPLOAD_WAIT_MS_MIN = 60_000

const keeping = lazy(() => import('../keeping/keeper.ts'))

const NOTHING: Uploaded = { segments: 0, bytes: 0 }

const hasDueDamage = ({ damage, tierStore }: ArchiveReplica): boolean =>
  damage.isDue && tierStore.claimed

/** The tasks of one partition. Each names `Tier` as its owner. */
export class ArchiveWork<Tier extends ScrubbedArchive & Retryable> {
  readonly #state: ArchiveState
  readonly #tier: Tier
  /** The upload, cleanup, merge, orphan, index and damage tasks, in that order. */
  readonly #primaryTasks: readonly Task<Tier>[]
  readonly #secondaryTasks = new Map<Secondary | Sweep, Task<Tier>>()
  readonly #keepingTasks = new Map<ArchiveReplica, Task<Tier>>()
  /** The steps of the indexer that each secondary store has followed. */
  readonly #copiedSteps = new WeakMap<Secondary, number>()
  readonly #orphanSweeps: OrphanSweeps
  /** The manifest with which uploads began to delay compaction, and the monotonic time. */
  #delaying: { readonly nonce: string; readonly sinceMs: number } | null = null
  /** Nonce of the manifest that is cached on local disk. */
  #savedNonce: string | null
  #hasWarned = false
  /** Whether a step has found the archive foreign. It spares each append that test. */
  #wasForeign = false

  constructor(state: ArchiveState, tier: Tier, savedNonce: string | null) {
    this.#state = state
    this.#tier = tier
    this.#savedNonce = savedNonce
    this.#orphanSweeps = new OrphanSweeps(state.context)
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
        hasWork: () => this.#state.isWritable && this.#state.uploader.mergeable,
        step: () => done(this.#merge()),
      }),
      this.#primaryTask({
        isSerial: false,
        hasWork: () => this.#state.isWritable && this.#hasOrphans(tier),
        step: () => done(this.#sweep(tier)),
      }),
      this.#primaryTask({
        isSerial: false,
        hasWork: () => {
          const { isWritable, manifest, indexer, context, log } = state
          const coldMs = context.clock.wallMs() - (log.settings.cold?.afterMs ?? Infinity)
          return isWritable && manifest !== null && indexer?.isDue(manifest, coldMs) === true
        },
        step: () => done(this.#index()),
      }),
      this.#primaryTask({
        isSerial: false,
        hasWork: () => !state.isForeign && state.replicas.active().some(hasDueDamage),
        step: () => done(this.#checkDamage()),
      }),
    ]
  }

  #primaryTask(work: Pick<Task<Tier>, 'isSerial' | 'hasWork' | 'step'>): Task<Tier> {
    const target = {
      store: () => this.#state.primary.tierStore,
      manifest: () => this.#state.manifest,
    }
    return taskOf(this.#tier, target, { ...work, isPrimary: true })
  }

  /** Why the leader must take no records, or null. They would get the offsets of archived ones. */
  get refusal(): string | null {
    const state = this.#state
    return this.#wasForeign && state.isForeign ? departureText(state.name, state.departure) : null
  }

  /**
   * All tasks of this partition, for the primary, the secondary stores and the stores being
   * emptied.
   */
  tasks(): Task<Tier>[] {
    if (this.#state.permit.isRevoked) return []
    const all = [...this.#primaryTasks]
    if (this.#state.isForeign) return all
    for (const secondary of this.#state.replicas.secondaries()) {
      all.push(
        this.#secondaryTask(
          secondary,
          () =>
            secondary.hasWork() ||
            this.#lacksIndex(secondary) ||
            (secondary.isCurrent && this.#hasOrphans(secondary)),
          () => this.#copy(secondary),
        ),
      )
    }
    const { cold, lockMode } = this.#state.log.settings
    // A task outlasts its settings, so that its last failure is cleared.
    if (cold !== undefined || lockMode !== undefined || this.#keepingTasks.size > 0)
      all.push(...this.#state.replicas.active().map((replica) => this.#keepingTask(replica)))
    for (const sweep of this.#state.replicas.sweeps()) {
      const step = async (): Promise<Uploaded> => {
        await sweep.step()
        return NOTHING
      }
      all.push(this.#secondaryTask(sweep, () => sweep.hasWork(), step))
    }
    return all
  }

  #keepingTask(replica: ArchiveReplica): Task<Tier> {
    const known = this.#keepingTasks.get(replica)
    if (known !== undefined) return known
    let keeper: Keeper | null = null
    const target = { store: () => replica.tierStore, manifest: () => replica.archive.manifest }
    const task = taskOf(this.#tier, target, {
      isPrimary: false,
      isSerial: false,
      hasWork: () => {
        const archived = this.#archivedIn(replica)
        return archived !== null && (keeper?.isDue(archived) ?? true)
      },
      step: async () => {
        keeper ??= new (await keeping()).Keeper(this.#state.context, replica)
        const archived = this.#archivedIn(replica)
        if (archived !== null) await keeper.step(archived)
        return NOTHING
      },
    })
    this.#keepingTasks.set(replica, task)
    return task
  }

  /** Returns null while the store's manifest may be that of another leader or an earlier life. */
  #archivedIn({ archive, tierStore }: ArchiveReplica): Archived | null {
    const { manifest } = archive
    const state = this.#state
    if (manifest === null || manifest.generation !== state.manifest?.generation) return null
    if (manifest.sequence === 0 || !state.isWritable || !tierStore.claimed) return null
    const ends = state.replicas.secondaries().map((one) => one.copiedEnd)
    // A store that this broker lacks has no known copy, and may come back for one.
    if (state.replicas.unknown.length > 0) ends.push(0)
    // The index's pass reads no cold segment, so a move waits until the row is in the store.
    const indexedEnd = state.indexer?.storedEnd(state.manifest) ?? Infinity
    const copiedEnd = Math.min(archiveEnd(state.manifest), indexedEnd, ...ends)
    const { settings, logStart } = state.log
    return { settings, manifest, logStart, copiedEnd, offlineEnd: state.uploader.offlineEnd }
  }

  async #copy(secondary: Secondary): Promise<Uploaded> {
    const copied = await secondary.step()
    if (this.#lacksIndex(secondary)) {
      const { context, primary, owner, indexer } = this.#state
      const steps = indexer?.steps ?? 0
      await copyIndex({ ...context, from: primary.store, to: secondary.replica.store }, owner)
      this.#copiedSteps.set(secondary, steps)
    }
    if (secondary.isCurrent && this.#hasOrphans(secondary)) await this.#sweep(secondary)
    return copied
  }

  #lacksIndex(secondary: Secondary): boolean {
    const steps = this.#state.indexer?.steps ?? 0
    return steps > (this.#copiedSteps.get(secondary) ?? 0) && secondary.isCurrent
  }

  async #index(): Promise<void> {
    const { archive, store, loadPage } = this.#state.primary
    await this.#state.indexer?.step({ manifest: await archive.load(), store, loadPage })
  }

  async #checkDamage(): Promise<void> {
    const due = this.#state.replicas.active().filter(hasDueDamage)
    await Promise.all(due.map(({ damage }) => damage.check()))
  }

  /** The archived segments whose times the index lacks. */
  get unindexed(): number {
    return this.#state.indexer?.unindexed ?? 0
  }

  get #isCompacted(): boolean {
    return (
      this.#state.log.settings.compaction !== null || this.#state.manifest?.compacted !== undefined
    )
  }

  /** Whether the archive has garbage at all, and a scan for its orphans is due. */
  #hasOrphans(archive: ScrubbedArchive): boolean {
    const { sequence = 0, logStart = 0 } = this.#state.manifest ?? {}
    const isTrimmed = logStart > 0 && this.#orphanSweeps.isSettled
    const hasGarbage = this.#isCompacted || this.#state.primary.garbage.hasCollected || isTrimmed
    return hasGarbage && sequence > 0 && this.#orphanSweeps.of(archive).isDue
  }

  #sweep(archive: ScrubbedArchive): Promise<void> {
    const scope = { isCompacted: this.#isCompacted, logStart: this.#state.manifest?.logStart ?? 0 }
    return this.#orphanSweeps.of(archive).run(archive, scope)
  }

  /**
   * The offset below which the log may be compacted now. Compaction waits for uploads, because one
   * that overtakes them forces a replacement. It does not wait long for a failing store.
   */
  compactionLimit(limit: Offset): number {
    const { manifest } = this.#state
    const { archive } = this.#state.log.settings
    const { claimed, hold } = this.#state.primary.tierStore
    if (manifest === null || archive === null || !claimed || hold !== null) return Infinity
    const isReplacing = this.#state.uploader.replacer.isDue(manifest)
    if (!isReplacing && !this.#state.uploader.hasWork(limit)) {
      this.#delaying = null
      return Infinity
    }
    const nowMs = this.#state.context.clock.monotonicMs()
    const { nonce } = manifest
    if (this.#delaying?.nonce !== nonce) this.#delaying = { nonce, sinceMs: nowMs }
    const waitMs = Math.max(archive.lagMaxMs, UPLOAD_WAIT_MS_MIN)
    if (nowMs - this.#delaying.sinceMs >= waitMs) return Infinity
    return isReplacing ? 0 : archiveEnd(manifest)
  }

  #secondaryTask(
    worker: Secondary | Sweep,
    hasWork: Task<Tier>['hasWork'],
    step: () => Promise<Uploaded>,
  ): Task<Tier> {
    const known = this.#secondaryTasks.get(worker)
    if (known !== undefined) return known
    const { tierStore, archive } = worker.replica
    const target = { store: () => tierStore, manifest: () => archive.manifest }
    const task = taskOf(this.#tier, target, { isPrimary: false, isSerial: false, hasWork, step })
    this.#secondaryTasks.set(worker, task)
    return task
  }

  /** Whether `step` has something to do. */
  hasWork(limit: Offset): boolean {
    if (this.#state.archive.fenced !== null || !this.#state.primary.tierStore.claimed) return false
    if (this.#state.archive.isSuperseded || this.#state.isForeign || this.#mustFence(limit))
      return true
    if (!this.#state.isLoaded || this.#state.startFor(limit) > this.#state.log.logStart) return true
    return this.#state.replicas.canMove || this.#hasUploads(limit)
  }

  #hasUploads(limit: Offset): boolean {
    const { manifest } = this.#state.archive
    if (this.#state.uploader.hasWork(limit)) return true
    return manifest !== null && this.#state.uploader.replacer.isDue(manifest)
  }

  /** Whether an earlier leader could still replace the head. An idle partition needs no head. */
  #mustFence(limit: Offset): boolean {
    const { manifest } = this.#state.archive
    if (manifest === null || !this.#state.hasPredecessor) return false
    if (manifest.sequence === 0) return this.#state.isRewound || this.#hasUploads(limit)
    return manifest.writerEpoch < this.#state.owner.epoch
  }

  /** Whether `cleanUp` has work. */
  get #needsCleanup(): boolean {
    if (!this.#state.isWritable) return false
    const isDue = this.#state.replicas.repair.isDue || this.#state.primary.garbage.isDue()
    return isDue || this.#isTrimmable || this.#isUnsaved
  }

  /** Whether the manifest cached on local disk is out of date. */
  get #isUnsaved(): boolean {
    const { manifest } = this.#state.archive
    return manifest !== null && manifest.sequence > 0 && manifest.nonce !== this.#savedNonce
  }

  /** Whether the manifest has records below the log start, which a restore would bring back. */
  get #isTrimmable(): boolean {
    const { manifest } = this.#state
    const oldest = manifest?.pages[0] ?? manifest?.entries[0]
    if (manifest === null || oldest === undefined) return false
    if (this.#state.primary.garbage.isPageDue(manifest)) return true
    return oldest.end <= this.#state.log.logStart || manifest.logStart < this.#state.log.logStart
  }

  /** Uploads segments below `limit`. Cleanup and merging run separately and cannot delay it. */
  async step(limit: Offset): Promise<Uploaded> {
    const loaded = await this.#state.load()
    const { archive, garbage } = this.#state.primary
    // A deposed leader must get the `fenced` error even if it has nothing to upload.
    if (archive.isSuperseded) await archive.confirm()
    if (this.#mustFence(limit) && !this.#state.isForeign) await archive.fencePredecessors()
    this.#wasForeign = this.#state.isForeign
    if (this.refusal !== null) throw new OperatingError('refused', this.refusal)
    if (limit > archiveEnd(loaded) && this.#state.log.settings.archive !== null) {
      await this.#state.context.barrier?.(this.#state.primary.tierStore, this.#state.owner.topicId)
    }
    this.#state.permit.check()
    await this.#state.log.advanceLogStart(this.#state.startFor(limit))
    this.#warnOfEvicted()
    // Move the primary only if the target is current. Until then its copy task catches it up.
    const { canMove } = this.#state.replicas
    const uploader = this.#state.uploader
    let uploaded: Uploaded
    try {
      uploaded = await uploader.step(limit)
      for (const trimmed of uploader.takeTrimmed()) await garbage.addTrimmed(trimmed)
      uploaded = await this.#replace(limit, uploaded)
    } catch (error) {
      this.#orphanSweeps.request()
      throw error
    }
    if (canMove) await this.#state.replicas.move()
    this.#state.updatePrimary()
    return uploaded
  }

  /** Compaction reads only the disk, so the bucket keeps deleted values below the local start. */
  #warnOfEvicted(): void {
    const { logStart, localStart, settings } = this.#state.log
    if (this.#hasWarned || settings.compaction === null || localStart <= logStart) return
    this.#hasWarned = true
    this.#state.context.log('warn', 'archived records are not compacted', {
      topic: this.#state.owner.topicName,
      partition: this.#state.owner.partition,
      below: localStart,
      fix: 'to erase deleted values, copy the topic or delete the records below that offset',
    })
  }

  /** Replaces the archive of a compacted log if that is due. Adds its uploads to `uploaded`. */
  async #replace(limit: Offset, uploaded: Uploaded): Promise<Uploaded> {
    const { replacer } = this.#state.uploader
    const { manifest } = this.#state.archive
    this.#state.permit.check()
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
    const { archive, garbage } = this.#state.primary
    const replicas = [
      this.#state.primary,
      ...this.#state.replicas.secondaries().map(({ replica }) => replica),
    ]
    await runAllInOrder([
      () => this.#state.replicas.repair.run(replicas),
      () => garbage.trim(archive, this.#state.log.logStart),
      () => garbage.trimPage(archive),
      () => this.#save(),
      () => garbage.collect(archive),
    ])
  }

  async #save(): Promise<void> {
    const { manifest } = this.#state.archive
    // A closed log may belong to a deleted topic whose directory is being removed.
    if (manifest === null || !this.#isUnsaved || this.#state.isGone) return
    await saveLocalManifest(this.#state.context, manifest)
    this.#savedNonce = manifest.nonce
  }

  async #merge(): Promise<void> {
    const { garbage } = this.#state.primary
    garbage.addEntries(await this.#state.uploader.mergeOnce())
  }
}
