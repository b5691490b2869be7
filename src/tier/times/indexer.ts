// Keeps a partition's time index in step with its manifest. Uploads measure their own segments. A
// pass downloads the others, newest first: those of earlier releases, of repairs, and of a leader
// that died before it wrote their rows. The index is the progress, so any leader can resume.
//
// The pass goes past damaged and offline segments, and tries them again after a day.
import { equalBytes } from '../../base/bytes.ts'
import { isOffline } from '../../base/errors.ts'
import { KiB, MiB } from '../../base/units.ts'
import type { TimeRun } from '../../log/state/time-bounds.ts'
import type { Compression } from '../../ports/compression.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { classNamed } from '../../ports/storage-classes.ts'
import { deleteKeys, listAll } from '../bucket/bulk-operations.ts'
import { COLD_BYTES_MIN } from '../keeping/rules.ts'
import { timesKey } from '../keys.ts'
import { entryKey, type SegmentEntry } from '../manifest/entry.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { PageRef } from '../manifest/page.ts'
import { unlessDamaged } from '../read/page-cache.ts'
import { areValidBlocks } from '../read/verify-blocks.ts'
import { ALWAYS, covering } from './intervals.ts'
import { TimeMeter, type MeterDeps } from './meter.ts'
import type { Searched } from './span-search.ts'
import { encodeIndex, loadIndex, segmentId } from './time-index.ts'
import type { BlockTimes, PageTimes, TimeIndex } from './time-index.ts'

/** Rows are written once their segments cost a reader this much, or after `WAIT_MS`. */
const BACKLOG_BYTES: number = MiB
/** The longest time in ms for which rows wait for others. */
export const WAIT_MS: number = 30 * 60_000
/** A request counts as this many bytes. */
const REQUEST_BYTES = 16 * KiB
const DAY_MS = 86_400_000
/** A step of the pass downloads the bytes of this time. */
const STEP_MS = 10_000
const WINDOW_BYTES = 4 * MiB
const INTERVALS_PER_PAGE = 8
const MEASURED_MAX = 4_096

/** What all indexers of a broker share. */
export interface Indexing {
  readonly compression: Compression
  /** The rate of the pass. 0 turns it off. */
  readonly bytesPerSecond: number
  /** Whether the pass reads segments in cold classes. */
  readonly readsCold: boolean
  /** The monotonic time from which one partition may take a step of the pass. */
  freeMs: number
}

type Deps = Omit<MeterDeps, 'compression'> & { readonly crypto: Crypto }
type Rows = Map<string, BlockTimes>

/** The segments that no step has seen. */
interface Backlog {
  /** Their cost to a reader. */
  readonly bytes: number
  /** The first offset among them. */
  readonly from: number
  /** The earliest `maxTimestamp` of those that are large enough to go cold. */
  readonly oldestMs: number
}

/** Indexes one partition in one leader epoch. Steps must not overlap. */
export class Indexer {
  /** The segments without times, as of the last step. */
  unindexed = 0
  /** The number of steps that have ended. */
  steps = 0
  readonly #deps: Deps & MeterDeps
  readonly #shared: Indexing
  /** The rows of uploads, until the index has them or their segments have gone without a step. */
  readonly #measured = new Map<string, { readonly times: BlockTimes; readonly atMs: number }>()
  /** The manifests of the last step and of the last poll. */
  #indexed: Manifest | null = null
  #polled: Manifest | null = null
  #backlog: Backlog = { bytes: 0, from: 0, oldestMs: Infinity }
  #dueMs = Infinity
  /** The start of the daily round. In it, the segments from `#failedFrom` on have been tried. */
  #roundMs = -Infinity
  #failedFrom = Infinity
  /** The first offset that the pass has yet to try. Infinity if it is done or turned off. */
  #passFrom = Infinity
  /** The bytes that the current step may still download. */
  #leftBytes = 0

  constructor(deps: Deps, shared: Indexing) {
    this.#deps = { ...deps, compression: shared.compression }
    this.#shared = shared
  }

  /** Returns a meter for an upload. */
  meter(runs: readonly TimeRun[] = []): TimeMeter {
    return new TimeMeter(this.#deps, runs)
  }

  /** Takes the result of an upload's meter. */
  add(entry: SegmentEntry, meter: TimeMeter): void {
    const times = meter.finish(entry.dataLength)
    if (times === null || this.#measured.size >= MEASURED_MAX) return
    this.#measured.set(segmentId(entry), { times, atMs: this.#deps.clock.monotonicMs() })
  }

  /**
   * Whether `step` has work. It is cheap enough for every poll. A row does not wait for others if
   * its segment is due for a move, as are those up to the timestamp `coldMs`.
   */
  isDue(manifest: Manifest, coldMs = -Infinity): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    const { bytes, oldestMs } = this.#backlogOf(manifest)
    const waitMs = bytes < BACKLOG_BYTES && oldestMs > coldMs ? WAIT_MS : 0
    if (bytes > 0) this.#dueMs = Math.min(this.#dueMs, nowMs + waitMs)
    return nowMs >= this.#dueMs || this.#mayPass(nowMs)
  }

  /** The offset below which the store has every row that the indexer can get. */
  storedEnd(manifest: Manifest): number {
    return Math.min(this.#backlogOf(manifest).from, this.#passFrom)
  }

  #backlogOf(manifest: Manifest): Backlog {
    if (manifest !== this.#polled) this.#backlog = backlogOf(manifest, this.#indexed)
    this.#polled = manifest
    return this.#backlog
  }

  #mayPass(nowMs: number): boolean {
    return this.#passFrom < Infinity && nowMs >= this.#shared.freeMs
  }

  /** Writes the rows that it has, and takes a step of the pass if it may. Throws like the store. */
  async step(archive: Searched): Promise<void> {
    if (!this.isDue(archive.manifest)) return
    const shared = this.#shared
    const startMs = this.#deps.clock.monotonicMs()
    const isPassing = this.#mayPass(startMs)
    const bytes = (this.#leftBytes = isPassing ? (shared.bytesPerSecond * STEP_MS) / 1000 : 0)
    if (isPassing) shared.freeMs = Infinity
    try {
      await this.#update(archive, startMs >= this.#roundMs + DAY_MS)
    } finally {
      if (isPassing) shared.freeMs = startMs + (1 - this.#leftBytes / bytes) * STEP_MS
    }
    // Retention and compaction can remove a segment before its step. A young row may yet be listed.
    for (const [id, { atMs }] of this.#measured)
      if (atMs < startMs - WAIT_MS) this.#measured.delete(id)
    if (startMs >= this.#roundMs + DAY_MS) this.#roundMs = startMs
    this.#indexed = archive.manifest
    this.#polled = null
    this.#dueMs = this.#roundMs + DAY_MS
    this.steps++
  }

  async #update(archive: Searched, isNewRound: boolean): Promise<void> {
    const { manifest, store } = archive
    const { crypto } = this.#deps
    if (isNewRound) this.#failedFrom = Infinity
    const old = await loadIndex({ crypto, store }, timesKey(manifest))
    const hashes = new Set(manifest.pages.map(({ hash }) => hash))
    const hasLostPage = [...old.pages.keys()].some((hash) => !hashes.has(hash))
    const isListed = hasLostPage || (isNewRound && hashes.size > 0)
    const stored = isListed ? await pageObjects(store, manifest) : null
    const written: string[] = []
    const segments = await this.#rowsOf(archive, manifest.entries, [old])
    const pages = new Map<string, PageTimes>()
    for (const ref of manifest.pages.toReversed()) {
      let summary = old.pages.get(ref.hash)
      const isLost = stored?.has(ref.hash) === false && summary?.unread !== ref.count
      if (summary === undefined || isLost || (this.#leftBytes > 0 && this.#wantsPage(summary)))
        summary = await this.#indexPage(archive, ref, old, written)
      if (summary !== undefined) pages.set(ref.hash, summary)
    }
    const bytes = encodeIndex(crypto, { segments, pages })
    if (!old.bytes || !equalBytes(bytes, old.bytes)) await store.put(timesKey(manifest), bytes)
    const spare = [...(stored ?? [])].filter((hash) => !hashes.has(hash))
    await deleteKeys(
      store,
      spare.map((hash) => timesKey(manifest, hash)),
    )
    for (const id of [...segments.keys(), ...written]) this.#measured.delete(id)
    const summaries = [...pages.values(), summaryOf(manifest.entries, segments)]
    this.unindexed = summaries.reduce((sum, { unread, cold }) => sum + unread + cold, 0)
    const wanted = summaries.filter(
      (one) => this.#shared.bytesPerSecond > 0 && this.#wantsPage(one),
    )
    this.#passFrom = Math.min(...wanted.map(({ base }) => base))
  }

  #wantsPage({ base, unread, cold }: PageTimes): boolean {
    return base < this.#failedFrom && (unread > 0 || (cold > 0 && this.#shared.readsCold))
  }

  /** Writes a page's rows. They may come from the head, and from the pages that it has replaced. */
  async #indexPage(
    archive: Searched,
    ref: PageRef,
    old: TimeIndex,
    written: string[],
  ): Promise<PageTimes | undefined> {
    const { manifest, store, loadPage } = archive
    const ports = { crypto: this.#deps.crypto, store }
    const entries = (await unlessDamaged(loadPage(ref), null))?.entries()
    if (entries === undefined) return undefined
    const own = await loadIndex(ports, timesKey(manifest, ref.hash))
    const sources = [own, old]
    for (const [hash, { base, end }] of old.pages) {
      if (hash !== ref.hash && base < ref.end && end > ref.base)
        sources.push(await loadIndex(ports, timesKey(manifest, hash)))
    }
    const segments = await this.#rowsOf(archive, entries, sources)
    const bytes = encodeIndex(ports.crypto, { segments, pages: new Map() })
    if (own.bytes ? !equalBytes(bytes, own.bytes) : segments.size > 0)
      await store.put(timesKey(manifest, ref.hash), bytes)
    written.push(...segments.keys())
    return summaryOf(entries, segments)
  }

  /** Gathers the rows of adjacent segments, and downloads for missing ones while the step may. */
  async #rowsOf(
    archive: Searched,
    entries: readonly SegmentEntry[],
    sources: readonly TimeIndex[],
  ): Promise<Rows> {
    const rows: Rows = new Map()
    let hasTriedAll = true
    for (const entry of entries.toReversed()) {
      const id = segmentId(entry)
      let row = entry.dataLength === 0 ? [] : this.#measured.get(id)?.times
      for (const { segments } of sources) row ??= segments.get(id)
      if (row === undefined || (this.#shared.readsCold && row.length < entry.blocks.length)) {
        const isUntried = entry.base < this.#failedFrom
        hasTriedAll &&= !isUntried || this.#leftBytes > 0
        if (isUntried && this.#leftBytes > 0) row = (await this.#download(archive, entry)) ?? row
      }
      if (row !== undefined) rows.set(id, row)
    }
    const summary = summaryOf(entries, rows)
    if (hasTriedAll && this.#wantsPage(summary)) this.#failedFrom = summary.base
    return rows
  }

  /** Measures an archived segment. Returns null if it is missing, damaged or offline. */
  async #download({ manifest, store }: Searched, entry: SegmentEntry): Promise<BlockTimes | null> {
    const key = entryKey(manifest, entry)
    const measure = async (): Promise<BlockTimes | null> => {
      this.#leftBytes -= REQUEST_BYTES
      const info = this.#shared.readsCold ? null : await store.head(key)
      if (classNamed(store.traits.kind, info?.storageClass) !== undefined) return []
      const meter = this.meter()
      for (let from = 0; from < entry.dataLength; from += WINDOW_BYTES) {
        await this.#deps.pace?.turn()
        const range = { from, to: Math.min(from + WINDOW_BYTES, entry.dataLength) }
        const bytes = (await store.get(key, { range }))?.bytes
        this.#leftBytes -= bytes?.length ?? 0
        if (bytes?.length !== range.to - from) return null
        if (!(await areValidBlocks(this.#deps.crypto, entry, from, bytes))) return null
        for (let at = 0; at < bytes.length; at += MiB)
          await meter.push(bytes.subarray(at, at + MiB))
      }
      return meter.finish(entry.dataLength)
    }
    const times = await unlessDamaged(measure(), null).catch((error: unknown) => {
      if (isOffline(error)) return null
      throw error
    })
    if (times === null) this.#failedFrom = entry.base
    return times
  }
}

/** The segments that `indexed` lacks. After a change of the pages, any segment may be one. */
function backlogOf({ pages, entries }: Manifest, indexed: Manifest | null): Backlog {
  const before = indexed?.pages ?? []
  if (pages.length !== before.length || pages.some(({ hash }, i) => hash !== before[i]?.hash))
    return { bytes: Infinity, from: 0, oldestMs: Infinity }
  const known = new Set(indexed?.entries.map(({ nonce }) => nonce))
  const added = entries.filter(({ nonce }) => !known.has(nonce))
  const large = added.filter(({ objectBytes }) => objectBytes >= COLD_BYTES_MIN)
  return {
    bytes: added.reduce((sum, { dataLength }) => sum + dataLength + REQUEST_BYTES, 0),
    from: added[0]?.base ?? Infinity,
    oldestMs: Math.min(...large.map(({ maxTimestamp }) => maxTimestamp)),
  }
}

function summaryOf(entries: readonly SegmentEntry[], rows: Rows): PageTimes {
  const own = entries.map((entry) => rows.get(segmentId(entry)))
  const unread = own.filter((row) => row === undefined).length
  const cold = entries.filter(({ blocks }, i) => own[i]?.length === 0 && blocks.length > 0).length
  const all = unread + cold > 0 ? [ALWAYS] : own.flatMap((row) => row?.flat() ?? [])
  const [base, end] = [entries[0]?.base ?? 0, entries.at(-1)?.end ?? 0]
  return { base, end, unread, cold, intervals: covering(all, INTERVALS_PER_PAGE) }
}

/** The hashes of the pages that have an object in the index. */
async function pageObjects(store: ObjectStore, manifest: Manifest): Promise<Set<string>> {
  const prefix = timesKey(manifest, '')
  const hashes = new Set<string>()
  for await (const { key } of listAll(store, prefix)) {
    if (key !== timesKey(manifest)) hashes.add(key.substring(prefix.length))
  }
  return hashes
}
