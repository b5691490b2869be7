// Uploads one partition's sealed segments, data first and manifest second. Several uploads run
// concurrently and one manifest write commits them all, so a store's limit of one write per key per
// second does not cap throughput. A segment is archived only once the manifest references it. The
// scrubber deletes uncommitted uploads as orphans. A compacted log may also replace its archive.
import { must } from '../../base/assert.ts'
import { OperatingError, asError, isDamage, isOffline } from '../../base/errors.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { type Offset, offset } from '../../base/units.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { Segment } from '../../log/segment/segment.ts'
import type { Disk } from '../../ports/disk.ts'
import type { ObjectMemory } from '../../ports/object-store.ts'
import { keepPast } from '../compacted/past.ts'
import { Replacer } from '../compacted/replacer.ts'
import { newObjectId, segmentKey } from '../keys.ts'
import { trimmed, withLineage, withMerged, withSegments, type Trimmed } from '../manifest/change.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveBase, archiveEnd, type Manifest } from '../manifest/manifest.ts'
import type { PageCache } from '../read/page-cache.ts'
import type { WritePermit } from '../store/write-permit.ts'
import type { Indexer } from '../times/indexer.ts'
import type { PartMemory } from './part-memory.ts'
import type { PartitionArchive } from './partition-archive.ts'
import { mergeSegments, planMerge, type MergePlan, isMerged } from './merger.ts'
import { planUpload, type UploadPlan } from './plan.ts'
import { putSegment, type PutDeps } from './put-object.ts'
import { SegmentObject } from './segment-object.ts'
import type { TierContext } from '../tier-context.ts'
import type { SegmentSource } from '../../log/segment/sealed-segment.ts'

/** Dependencies of Uploader. */
export interface UploaderDeps extends PutDeps, Pick<TierContext, 'remote'> {
  readonly disk: Disk
  readonly pages: PageCache
  /** Upload buffer pool, shared by all partitions. */
  readonly memory: PartMemory
  /** Buffer pool for merge inputs. Without it each read allocates. */
  readonly readMemory?: ObjectMemory
  /** Once it is revoked, the log belongs to a follower and must not be read. */
  readonly permit?: WritePermit
  /** Gets the times of each upload. */
  readonly indexer?: Indexer | null
}

/** The amount uploaded by one step. */
export interface Uploaded {
  readonly segments: number
  readonly bytes: number
}

/** Maximum concurrent uploads per partition. */
const CONCURRENCY = 4
/** Maximum number of segments per step. */
const SEGMENTS_PER_STEP = 16

type Use<T> = (object: SegmentObject) => Promise<T>

/** Archives one partition. */
export class Uploader {
  readonly replacer: Replacer
  readonly #deps: UploaderDeps
  readonly #log: PartitionLog
  readonly #archive: PartitionArchive
  /** Keys of uploads, finished or in flight, that are not yet in the manifest. */
  readonly #uploading = new Set<string>()
  /** Like `#uploading`, for merges. A merge can run concurrently with uploads. */
  readonly #merging = new Set<string>()
  /** Objects that commits have trimmed since the last `takeTrimmed`. */
  #trimmed: Trimmed[] = []
  /** The manifest for which `#mergePlan` was computed. */
  #planned: Manifest | null = null
  #mergePlan: MergePlan | null = null
  /** Merges leave out the segments below this offset, because one of them is offline. */
  offlineEnd = 0

  constructor(deps: UploaderDeps, log: PartitionLog, archive: PartitionArchive) {
    this.#deps = deps
    this.#log = log
    this.#archive = archive
    this.replacer = new Replacer(
      {
        crypto: deps.crypto,
        store: deps.store,
        loadPage: (ref) => deps.pages.load(deps.store, archive.owner, ref),
        check: () => deps.permit?.check(),
        open: (segment, use) => this.#open(segment, segment.base, use),
        keep: (manifest) => keepPast(deps, manifest),
        put: (object, base, pending) => this.#put(object, base, pending),
      },
      log,
      archive,
    )
  }

  /** Whether `key` is an upload that is about to be committed to the manifest. */
  isPending(key: string): boolean {
    return this.#uploading.has(key) || this.#merging.has(key) || this.replacer.pending.has(key)
  }

  /** Returns and clears the objects that commits trimmed because the log start advanced. */
  takeTrimmed(): readonly Trimmed[] {
    return this.#trimmed.splice(0)
  }

  /** Whether the topic has stopped uploading. Retention still applies to its archive. */
  get #isStopped(): boolean {
    return this.#log.settings.archive === null
  }

  /** Whether a sealed segment below `limit` may need uploading. Sends no request. */
  hasWork(limit: Offset): boolean {
    // A step gives up an unfinished replacement.
    if (this.#isStopped) return this.replacer.pending.size > 0
    const known = this.#archive.manifest
    const end = known === null ? this.#log.logStart : endOf(known)
    const next = this.#log.segments.find((segment) => segment.end > (end ?? this.#log.logStart))
    return next?.sealed !== null && next !== undefined && next.end <= limit
  }

  /**
   * Uploads a bounded number of segments below `limit`. Throws `fenced` if a newer leader has
   * written. Throws `corrupt` if a local segment or the archive is damaged, or if offsets are
   * missing. Store errors propagate.
   */
  async step(limit: Offset): Promise<Uploaded> {
    let plan = this.#plan(await this.#archive.load(), limit)
    // An operator may have declared the offsets lost since the manifest was read.
    if (plan.hole !== null) plan = this.#plan(await this.#archive.confirm(), limit)
    if (plan.hole !== null) throw this.#missingOffsetsError(plan.hole)
    const segments = this.#log.segments.slice(plan.from, plan.to)
    if (segments.length === 0) return { segments: 0, bytes: 0 }
    // Uploads still uncommitted at the end of the step become orphans.
    return this.#uploadAndCommit(segments, plan.base).finally(() => this.#uploading.clear())
  }

  #plan(manifest: Manifest, limit: Offset): UploadPlan {
    this.#deps.permit?.check()
    const { logStart } = this.#log
    const segments = this.#isStopped || this.replacer.isRequired(manifest) ? [] : this.#log.segments
    const archivedEnd = endOf(trimmed(manifest, logStart).manifest)
    return planUpload(segments, { logStart, archivedEnd, limit, countMax: SEGMENTS_PER_STEP })
  }

  async #uploadAndCommit(segments: readonly Segment[], base: Offset): Promise<Uploaded> {
    const entries: (SegmentEntry | null)[] = segments.map(() => null)
    const failures: Error[] = []
    await forEachConcurrent(segments.entries(), CONCURRENCY, async ([i, segment]) => {
      const from = i === 0 ? base : segment.base
      entries[i] = await this.#open(segment, from, (object) =>
        this.#put(object, from, this.#uploading),
      )
    }).catch((error: unknown) => {
      failures.push(asError(error))
    })
    const uploaded: SegmentEntry[] = []
    for (const entry of entries) {
      if (entry === null) break
      uploaded.push(entry)
    }
    if (uploaded.length > 0) await this.#commit(uploaded)
    for (const failure of failures) {
      // A successor may have archived these records, and their remote copy is then gone.
      if (failure instanceof OperatingError && failure.kind === 'absent')
        await this.#archive.confirm()
      throw failure
    }
    return {
      segments: uploaded.length,
      bytes: uploaded.reduce((sum, { dataLength }) => sum + dataLength, 0),
    }
  }

  #missingOffsetsError({
    from,
    to,
  }: {
    readonly from: Offset
    readonly to: Offset
  }): OperatingError {
    const { topicName, partition } = this.#archive.owner
    return new OperatingError(
      'corrupt',
      `Cannot archive ${topicName}-${partition}: offsets ${from} to ${to} are neither archived ` +
        'nor on this disk; restore their objects, or skip them: ' +
        `"stratalog tier skip ${topicName} --partition ${partition} --store URL ` +
        '--bootstrap HOST:PORT --dry-run" lists the range to give to --offsets',
    )
  }

  /** Returns null if retention or compaction has overtaken the plan. The next step makes one. */
  async #open<T>(segment: Segment, from: Offset, use: Use<T>): Promise<T | null> {
    try {
      if (segment.packed === undefined) return await this.#use(segment, use)
      return await this.#useExpanded(segment, from, use)
    } catch (error) {
      const isAbsent = error instanceof OperatingError && error.kind === 'absent'
      if (isAbsent && (segment.end <= this.#log.logStart || segment.removed)) return null
      throw error
    }
  }

  /** Verifies the placeholders first, so that damage of the file is told from remote damage. */
  #useExpanded<T>(segment: Segment, from: Offset, use: Use<T>): Promise<T | null> {
    const { crypto, memory, pace } = this.#deps
    const remote = must(this.#deps.remote, 'Placeholders have remote records')
    const useReal = async (stored: SegmentObject, file: SegmentSource): Promise<T> => {
      await stored.complete()
      const { manifest } = this.#archive
      const isNew = manifest !== null && from >= archiveEnd(manifest)
      const real = await remote.segments().expand(file, { log: this.#log, segment, from, isNew })
      return use(await SegmentObject.open(crypto, real, { memory, pace }))
    }
    return remote.slots.with(1, () => {
      this.#deps.permit?.check()
      return this.#use(segment, useReal)
    })
  }

  async #use<T>(
    segment: Segment,
    use: (object: SegmentObject, file: SegmentSource) => Promise<T>,
  ): Promise<T | null> {
    const { crypto, disk, memory, pace } = this.#deps
    const log = this.#log
    const onDamage = (reason: string): void => log.reportDamage(segment, 'upload', reason)
    const opening = disk.open(segment.path, { mode: 'read', direct: true })
    const file = await opening.catch((error: unknown) => {
      const isAbsent = error instanceof OperatingError && error.kind === 'absent'
      if (isAbsent || isDamage(error)) onDamage(error.message)
      throw error
    })
    try {
      // Compaction may have given the path to another file.
      if (log.compacting !== null) await log.withSegmentLock(() => Promise.resolve())
      if (segment.removed) return null
      const reading = SegmentObject.open(crypto, file, { memory, pace, onDamage })
      const object = await log.reading(segment, 'upload', reading)
      const { baseOffset, endOffset } = object.footer
      if (baseOffset !== segment.base || endOffset !== segment.end) {
        const message = `Cannot archive ${segment.path}: it holds another segment`
        onDamage(message)
        throw new OperatingError('corrupt', message)
      }
      return await use(object, file)
    } finally {
      await file.close()
    }
  }

  /** Uploads a segment under a new key, which is added to `pending`. Returns its entry. */
  async #put(object: SegmentObject, base: Offset, pending: Set<string>): Promise<SegmentEntry> {
    const { crypto } = this.#deps
    const { epoch } = this.#archive.owner
    const id = newObjectId(crypto, this.#deps.store)
    const { baseOffset } = object.footer
    const key = segmentKey(this.#archive.owner, { base: baseOffset, epoch, ...id })
    const { indexer } = this.#deps
    // Compaction can change the base timestamp of a batch.
    const isOriginal = !object.footer.compacted && this.#log.settings.compaction === null
    const runs = isOriginal ? this.#log.timeBounds.within(baseOffset, object.footer.endOffset) : []
    const meter = indexer?.meter(runs)
    if (meter) object.observe((block) => meter.push(block))
    pending.add(key)
    await putSegment(this.#deps, { key, object })
    const entry = object.entry({ epoch, ...id, base })
    if (meter) indexer?.add(entry, meter)
    return entry
  }

  /** Whether the manifest has a run of small segments worth merging. */
  get mergeable(): boolean {
    const { manifest } = this.#archive
    if (!isMerged(this.#log.settings)) return false
    if (manifest !== this.#planned) {
      this.#planned = manifest
      this.#mergePlan = manifest && this.#planMerge(manifest)
    }
    return this.#mergePlan !== null
  }

  #planMerge({ entries, compacted }: Manifest): MergePlan | null {
    return planMerge(entries, this.#log.settings, Math.max(compacted?.end ?? 0, this.offlineEnd))
  }

  /**
   * Merges one run of small segments and returns the replaced entries. Calls must not overlap, but
   * uploads may run concurrently.
   */
  async mergeOnce(): Promise<readonly SegmentEntry[]> {
    const { crypto, store, memory: sending, readMemory: reading } = this.#deps
    const manifest = await this.#archive.load()
    // The settings may have changed since `mergeable` made its plan.
    const plan = (this.#mergePlan = this.#planMerge(manifest))
    if (plan === null) return []
    const merged = manifest.entries.slice(plan.from, plan.to)
    const identity = this.#archive.owner
    const places = merged.map((entry) => ({ store, identity, entry }))
    const memory = { sending, ...(reading && { reading }) }
    const built = await mergeSegments(crypto, places, memory).catch((error: unknown) => {
      if (!isOffline(error)) throw error
      this.offlineEnd = must(merged[0], 'A first segment').end
      return null
    })
    if (built === null) return []
    const { object, release } = built
    try {
      const entry = await this.#put(object, object.footer.baseOffset, this.#merging)
      const after = await this.#archive.change((current) => {
        const hasAllInputs = merged.every((input) =>
          current.entries.some(({ nonce }) => nonce === input.nonce),
        )
        // If the primary has moved to another store, this manifest must not change.
        return hasAllInputs && !current.isCopy ? withMerged(current, entry) : null
      })
      return after.entries.some(({ nonce }) => nonce === entry.nonce) ? merged : []
    } finally {
      release()
      this.#merging.clear()
    }
  }

  /** Adds uploaded segments to the manifest and trims it to the log start. */
  async #commit(uploaded: readonly SegmentEntry[]): Promise<Manifest> {
    const last = must(uploaded.at(-1), 'A last segment')
    let removed: Trimmed | null = null
    const after = await this.#archive.change((manifest) => {
      this.#deps.permit?.check()
      // Reset on each attempt, because only the successful write trims anything.
      removed = null
      const start = trimmed(manifest, this.#log.logStart)
      const { manifest: kept } = start
      const end = endOf(kept)
      const retained = uploaded.filter((entry) => entry.end > kept.logStart)
      const first = retained[0]
      if (first === undefined) return null
      // A late write from a previous process of this broker has archived the same offsets.
      if (end !== null && end !== first.base) return null
      const from = archiveBase(end === null ? { ...kept, logStart: first.base } : kept)
      const lineage = this.#log.state.lineage.slice(from, last.end).entries()
      removed = start
      return withLineage(withSegments(kept, retained), lineage)
    })
    if (removed !== null) this.#trimmed.push(removed)
    // These fell below the log start during their upload, and no manifest has listed them.
    const entries = uploaded.filter(
      ({ end, nonce }) =>
        end <= this.#log.logStart && !after.entries.some((listed) => listed.nonce === nonce),
    )
    if (entries.length > 0) this.#trimmed.push({ manifest: after, pages: [], entries })
    return after
  }
}

/** The exclusive end offset of the archive, or null if it is empty. */
export const endOf = (manifest: Manifest): Offset | null =>
  manifest.pages.length + manifest.entries.length === 0 ? null : offset(archiveEnd(manifest))
