// Finds archived segments by offset, timestamp or key. Recent segments are listed in the manifest
// head. Older ones need a page, which the caller's loader fetches. No segment object is read.
import { must } from '../../base/assert.ts'
import { offset, type Offset } from '../../base/units.ts'
import { pageKey, parseKey } from '../keys.ts'
import { entryKey, floorEntry, type SegmentEntry } from '../manifest/entry.ts'
import { archiveBase, type Manifest } from '../manifest/manifest.ts'
import type { Page, PageRef } from '../manifest/page.ts'

/** Loads a page of the manifest being searched. */
export type LoadPage = (ref: PageRef) => Promise<Page>

/** Every segment in order. Loads all pages. */
export async function allEntries(manifest: Manifest, loadPage: LoadPage): Promise<SegmentEntry[]> {
  const paged: SegmentEntry[][] = []
  for (const ref of manifest.pages) paged.push((await loadPage(ref)).entries())
  return [...paged.flat(), ...manifest.entries]
}

/** The segment that holds `at`; null when the archive does not have it. */
export async function locateOffset(
  manifest: Manifest,
  at: Offset,
  loadPage: LoadPage,
): Promise<SegmentEntry | null> {
  const inHead = floorEntry(manifest.entries, at)
  if (inHead >= 0) {
    const entry = must(manifest.entries[inHead], 'An entry')
    return at < entry.end ? entry : null
  }
  const inPages = floorEntry(manifest.pages, at)
  const ref = manifest.pages[inPages]
  if (ref === undefined || at >= ref.end) return null
  const page = await loadPage(ref)
  const i = page.floor(at)
  return i < 0 ? null : page.at(i)
}

/**
 * Finds the first segment that ends after `from` and has a timestamp of at least `timestampMs`.
 * Returns null if there is none.
 */
export async function locateTime(
  manifest: Manifest,
  timestampMs: number,
  from: Offset,
  loadPage: LoadPage,
): Promise<SegmentEntry | null> {
  for (const ref of manifest.pages) {
    if (ref.end <= from || ref.maxTimestamp < timestampMs) continue
    const page = await loadPage(ref)
    // The directory stores a running maximum, which a segment below `from` may have set.
    for (let i = Math.max(page.firstReaching(timestampMs), 0); i < page.length; i++) {
      const entry = page.at(i)
      if (entry.end > from && entry.maxTimestamp >= timestampMs) return entry
    }
  }
  return (
    manifest.entries.find((entry) => entry.end > from && entry.maxTimestamp >= timestampMs) ?? null
  )
}

/** Whether `manifest` references the page or segment `key`. True for any other kind of key. */
export async function isReferenced(
  manifest: Manifest,
  key: string,
  loadPage: LoadPage,
): Promise<boolean> {
  const parsed = parseKey(key)
  if (parsed?.kind === 'page') {
    return manifest.pages.some((ref) => pageKey(manifest, ref) === key)
  }
  if (parsed?.kind !== 'segment') return true
  return (await locateKey(manifest, key, loadPage)) !== null
}

/** Finds the first entry that references the object `key`, or returns null. */
export async function locateKey(
  manifest: Manifest,
  key: string,
  loadPage: LoadPage,
): Promise<SegmentEntry | null> {
  const parsed = parseKey(key)
  if (parsed?.kind !== 'segment') return null
  // Both the entry and the archive itself may start after the object's base offset.
  for (let at = offset(Math.max(parsed.name.base, archiveBase(manifest))); ;) {
    const entry = await locateOffset(manifest, at, loadPage)
    if (entry === null || entry.objectBase > parsed.name.base) return null
    if (entryKey(manifest, entry) === key) return entry
    at = offset(Math.max(entry.end, at + 1))
  }
}
