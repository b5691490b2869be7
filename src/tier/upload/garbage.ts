// Deferred deletion of objects that retention or a merge removed from the manifest. Readers may
// still hold an older manifest, so the objects stay for a grace period. The leader then rereads the
// manifest from the store before deleting them. The queue is in memory only. The next leader
// finds the remaining objects as orphans (audit/orphan-sweep.ts).
import type { Clock } from '../../ports/clock.ts'
import type { Offset } from '../../base/units.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { deleteKeys, nullIfLocked } from '../bucket/bulk-operations.ts'
import { pageKey, type ArchiveIdentity } from '../keys.ts'
import { trimmed, type Trimmed } from '../manifest/change.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { PageRef } from '../manifest/page.ts'
import { isReferenced, type LoadPage } from '../read/locate.ts'
import { unlessDamaged, type PageCache } from '../read/page-cache.ts'
import type { PartitionArchive } from './partition-archive.ts'

/** Dependencies of GarbageQueue. */
export interface GarbageDeps {
  readonly store: ObjectStore
  readonly pages: PageCache
  readonly clock: Clock
}

/** Maximum queue length. Excess objects are left to the scrubber. */
const KEYS_MAX = 100_000
/** The least time between two rewrites of the oldest page. Each is indexed and kept again. */
const PAGE_REST_MS = 86_400_000

/** The objects of one partition that await deletion. */
export class GarbageQueue {
  readonly #deps: GarbageDeps
  readonly #identity: ArchiveIdentity
  readonly #graceMs: number
  #queue: { readonly keys: readonly string[]; readonly dueMs: number }[] = []
  #count = 0
  /** The log start for which the oldest page was examined, and the wall time of its rewrite. */
  #pagedStart = 0
  #pagedMs = -Infinity
  /** Whether this leader has deleted garbage, as its predecessor has probably done. */
  hasCollected = false

  constructor(deps: GarbageDeps, identity: ArchiveIdentity, graceMs: number) {
    this.#deps = deps
    this.#identity = identity
    this.#graceMs = graceMs
  }

  /** Number of queued keys. */
  get size(): number {
    return this.#count
  }

  /** Whether any grace period has expired. */
  isDue(): boolean {
    const first = this.#queue[0]
    return first !== undefined && first.dueMs <= this.#deps.clock.monotonicMs()
  }

  /** Queues objects that the manifest no longer references. */
  add(keys: readonly string[]): void {
    if (keys.length === 0 || this.#count + keys.length > KEYS_MAX) return
    this.#count += keys.length
    this.#queue.push({ keys, dueMs: this.#deps.clock.monotonicMs() + this.#graceMs })
  }

  /** Queues segments that the manifest no longer references. */
  addEntries(entries: readonly SegmentEntry[]): void {
    this.add(entries.map(this.#entryKey))
  }

  /** Trims the manifest to `logStart`, and queues the freed objects. */
  async trim(archive: PartitionArchive, logStart: Offset): Promise<void> {
    const manifest = await archive.load()
    const removed = trimmed(manifest, logStart)
    if (removed.manifest === manifest) return
    const keys = await this.#keysOfAll(removed)
    let isSame = false
    await archive.change((current) => {
      isSame = current.nonce === manifest.nonce
      return isSame ? removed.manifest : null
    })
    // If an upload or merge changed the manifest concurrently, the next call trims it.
    if (isSame) this.add(keys)
  }

  /** Whether `trimPage` has work. */
  isPageDue({ pages: [ref], logStart, isCopy }: Manifest): boolean {
    if (isCopy || ref === undefined || logStart <= ref.base || logStart >= ref.end) return false
    const restedMs = Math.abs(this.#deps.clock.wallMs() - this.#pagedMs)
    return logStart !== this.#pagedStart && restedMs >= PAGE_REST_MS
  }

  /** Frees the deleted segments of the oldest page, whose other segments may stay for years. */
  async trimPage(archive: PartitionArchive): Promise<void> {
    const manifest = await archive.load()
    const [ref] = manifest.pages
    if (ref === undefined || !this.isPageDue(manifest)) return
    // The scrubber reports a damaged page. It is tried again after the rest.
    const entries = (await unlessDamaged(this.#loadPage(ref), null))?.entries() ?? []
    const count = entries.findIndex(({ end }) => end > manifest.logStart)
    if (count === 0) {
      this.#pagedStart = manifest.logStart
      return
    }
    if (count > 0) {
      const page = await archive.putPage(entries.slice(count))
      const { pages } = await archive.change((head) =>
        head.nonce === manifest.nonce ? { ...head, pages: head.pages.with(0, page) } : null,
      )
      if (pages[0]?.hash !== page.hash) {
        this.add([pageKey(manifest, page)])
        return
      }
      this.add([...entries.slice(0, count).map(this.#entryKey), pageKey(manifest, ref)])
    }
    this.#pagedMs = this.#deps.clock.wallMs()
  }

  /** Queues the objects that another manifest update trimmed. */
  async addTrimmed(removed: Trimmed): Promise<void> {
    this.add(await this.#keysOfAll(removed))
  }

  async #keysOfAll({ entries, pages }: Trimmed): Promise<string[]> {
    return [...entries.map(this.#entryKey), ...(await this.#keysOf(pages))]
  }

  /** Deletes the objects whose grace period has expired. */
  async collect(archive: PartitionArchive): Promise<void> {
    if (!this.isDue()) return
    // Only the current leader may delete. This throws if another leader has taken over.
    const manifest = await archive.confirm()
    const nowMs = this.#deps.clock.monotonicMs()
    const due = this.#queue.filter(({ dueMs }) => dueMs <= nowMs)
    const keys: string[] = []
    for (const key of due.flatMap((group) => group.keys)) {
      // A recovered manifest may reference the object again. If a damaged page prevents the check,
      // leave the object to the scrubber.
      const referenced = isReferenced(manifest, key, this.#loadPage)
      if (!(await unlessDamaged(referenced, true))) keys.push(key)
    }
    // The scrubber deletes a locked object once its lock has ended.
    await deleteKeys(this.#deps.store, keys).catch(nullIfLocked)
    this.hasCollected = true
    this.#queue = this.#queue.filter((group) => !due.includes(group))
    this.#count -= due.reduce((sum, group) => sum + group.keys.length, 0)
  }

  /** The keys of `pages` and of the segments listed in those that are readable. */
  async #keysOf(pages: readonly PageRef[]): Promise<string[]> {
    const keys: string[] = []
    for (const ref of pages) {
      const page = await unlessDamaged(this.#loadPage(ref), null)
      for (let i = 0; page !== null && i < page.length; i++) keys.push(this.#entryKey(page.at(i)))
      keys.push(pageKey(this.#identity, ref))
    }
    return keys
  }

  readonly #loadPage: LoadPage = (ref) =>
    this.#deps.pages.load(this.#deps.store, this.#identity, ref)

  readonly #entryKey = (entry: SegmentEntry): string => entryKey(this.#identity, entry)
}
