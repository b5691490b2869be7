// Pure functions that derive a new manifest from an old one. The head stays small for any length of
// history: old entries spill into pages, and pages are joined when there are too many.
import { assert, must } from '../../base/assert.ts'
import { KiB, type Offset } from '../../base/units.ts'
import type { EpochStart } from '../../log/state/lineage.ts'
import { entryBytesMax, type SegmentEntry } from './entry.ts'
import { archiveEnd, type Manifest } from './manifest.ts'
import type { PageRef } from './page.ts'

/** The head spills when its entries exceed either limit. */
const ENTRY_BYTES_HIGH: number = 128 * KiB
const ENTRIES_HIGH = 1_000
/** A spill reduces the head's entries to these limits. */
const ENTRY_BYTES_LOW: number = 32 * KiB
const ENTRIES_LOW = 250
/** Pages are joined when there are more than this. */
const PAGES_MAX = 1_000
/** How many neighbours are joined into one. */
const PAGES_PER_JOIN = 8
/** Maximum number of epochs in a manifest. The oldest are dropped. */
const LINEAGE_MAX = 4_096

/** Adds segments that continue the archive. */
export function withSegments(manifest: Manifest, added: readonly SegmentEntry[]): Manifest {
  const empty = manifest.pages.length === 0 && manifest.entries.length === 0
  let end = empty ? (added[0]?.base ?? manifest.logStart) : archiveEnd(manifest)
  for (const entry of added) {
    assert(entry.base === end, 'An archived segment continues the archive')
    end = entry.end
  }
  return { ...manifest, entries: [...manifest.entries, ...added] }
}

/** Replaces the head entries that cover the offsets of `merged` with `merged`. */
export function withMerged(manifest: Manifest, merged: SegmentEntry): Manifest {
  const { entries } = manifest
  const from = entries.findIndex((entry) => entry.base === merged.base)
  const to = entries.findIndex((entry) => entry.end === merged.end)
  assert(from >= 0, 'A merged segment begins where one did')
  assert(to >= from, 'A merged segment ends where one did')
  return { ...manifest, entries: [...entries.slice(0, from), merged, ...entries.slice(to + 1)] }
}

/** Merges the epochs in `known` into the manifest's lineage. */
export function withLineage(manifest: Manifest, known: readonly EpochStart[]): Manifest {
  return { ...manifest, lineage: lineageOf(manifest.lineage, known).slice(-LINEAGE_MAX) }
}

/**
 * Joins the older epochs in `archived` with the newer ones in `known`. The first epoch in `known`
 * may have a truncated start offset, so the archived start of that epoch takes precedence.
 */
export function lineageOf(
  archived: readonly EpochStart[],
  known: readonly EpochStart[],
): EpochStart[] {
  const first = known[0]
  if (first === undefined) return [...archived]
  const older = archived.filter((item) => item.epoch <= first.epoch && item.start <= first.start)
  return [...older, ...known.slice(older.at(-1)?.epoch === first.epoch ? 1 : 0)]
}

/** A trimmed manifest, with the pages and entries that were removed from it. */
export interface Trimmed {
  readonly manifest: Manifest
  readonly pages: readonly PageRef[]
  readonly entries: readonly SegmentEntry[]
}

/**
 * Raises the log start to `to` and removes pages and entries entirely below it. The log start never
 * decreases. The returned `entries` exclude the segments listed in removed pages.
 */
export function trimmed(manifest: Manifest, to: Offset): Trimmed {
  const logStart = to > manifest.logStart ? to : manifest.logStart
  const countExpired = <T extends { readonly end: Offset }>(list: readonly T[]): number => {
    const kept = list.findIndex((item) => item.end > logStart)
    return kept < 0 ? list.length : kept
  }
  const pages = countExpired(manifest.pages)
  const entries = pages < manifest.pages.length ? 0 : countExpired(manifest.entries)
  if (logStart === manifest.logStart && pages + entries === 0) {
    return { manifest, pages: [], entries: [] }
  }
  return {
    manifest: {
      ...manifest,
      logStart,
      pages: manifest.pages.slice(pages),
      entries: manifest.entries.slice(entries),
    },
    pages: manifest.pages.slice(0, pages),
    entries: manifest.entries.slice(0, entries),
  }
}

/** The number of oldest entries to spill into a page, or 0 if all fit in the head. */
export function entriesToSpill(manifest: Manifest): number {
  const { entries } = manifest
  const sizes = entries.map(entryBytesMax)
  let bytes = sizes.reduce((sum, size) => sum + size, 0)
  if (bytes <= ENTRY_BYTES_HIGH && entries.length <= ENTRIES_HIGH) return 0
  let count = 0
  while (
    count < entries.length - 1 &&
    (bytes > ENTRY_BYTES_LOW || entries.length - count > ENTRIES_LOW)
  ) {
    bytes -= must(sizes[count], 'A size for every entry')
    count++
  }
  return count
}

/** Replaces the first `count` entries with a reference to `page`. */
export function withSpilled(manifest: Manifest, count: number, page: PageRef): Manifest {
  assert(count > 0, 'A page takes some entries')
  assert(page.base === manifest.entries[0]?.base, 'A page begins with the oldest entry')
  assert(page.end === manifest.entries[count - 1]?.end, 'A page ends with the last one spilled')
  return {
    ...manifest,
    pages: [...manifest.pages, page],
    entries: manifest.entries.slice(count),
  }
}

/**
 * Selects adjacent pages `[from, to)` to join, or returns null if there are few enough. It prefers
 * the smallest run and then the oldest, so a page is rewritten once per eightfold growth of the
 * history.
 */
export function pagesToJoin(
  manifest: Manifest,
  pagesMax: number = PAGES_MAX,
): { readonly from: number; readonly to: number } | null {
  const { pages } = manifest
  assert(pagesMax >= PAGES_PER_JOIN, 'There are enough pages to be joined')
  if (pages.length <= pagesMax) return null
  let best = 0
  let least = Infinity
  for (let from = 0; from + PAGES_PER_JOIN <= pages.length; from++) {
    let bytes = 0
    for (let i = from; i < from + PAGES_PER_JOIN; i++) bytes += must(pages[i], 'A page').pageBytes
    if (bytes < least * 0.9) {
      least = bytes
      best = from
    }
  }
  return { from: best, to: best + PAGES_PER_JOIN }
}

/** Replaces pages `[from, to)` with `page`. */
export function withJoined(
  manifest: Manifest,
  { from, to }: { readonly from: number; readonly to: number },
  page: PageRef,
): Manifest {
  assert(page.base === manifest.pages[from]?.base, 'A joined page begins with the first')
  assert(page.end === manifest.pages[to - 1]?.end, 'A joined page ends with the last')
  const pages = [...manifest.pages.slice(0, from), page, ...manifest.pages.slice(to)]
  return { ...manifest, pages }
}
