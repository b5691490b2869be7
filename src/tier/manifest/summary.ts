// What an archive holds, as `tier ls` and the console list it: one partition from its manifest, and
// the totals of several. It needs no manifest page.
import { archiveBase, archiveEnd, archiveSize } from './manifest.ts'
import type { ArchiveSize, Manifest } from './manifest.ts'

/** The size and the time span of archived records. */
export interface ArchiveTotals extends ArchiveSize {
  /** The oldest and the newest timestamp in ms, or null if no record has one. */
  readonly fromMs: number | null
  readonly toMs: number | null
}

/** A partition's archive, which has the offsets `[start, end)`. */
export interface ArchiveSummary extends ArchiveTotals {
  readonly start: number
  readonly end: number
}

/** Summarises a manifest. */
export function summaryOf(manifest: Manifest): ArchiveSummary {
  const spans = [...manifest.pages, ...manifest.entries].map((part) => ({
    fromMs: part.minTimestamp < 0 ? null : part.minTimestamp,
    toMs: part.maxTimestamp < 0 ? null : part.maxTimestamp,
  }))
  const start = Math.max(manifest.logStart, archiveBase(manifest))
  return { start, end: archiveEnd(manifest), ...archiveSize(manifest), ...spanOf(spans) }
}

/** Adds up archives. */
export function totalsOf(parts: readonly ArchiveTotals[]): ArchiveTotals {
  const sum = (name: keyof ArchiveSize): number =>
    parts.reduce((total, part) => total + part[name], 0)
  return {
    segments: sum('segments'),
    dataBytes: sum('dataBytes'),
    objectBytes: sum('objectBytes'),
    records: sum('records'),
    ...spanOf(parts),
  }
}

type Span = Pick<ArchiveTotals, 'fromMs' | 'toMs'>

function spanOf(spans: readonly Span[]): Span {
  let fromMs: number | null = null
  let toMs: number | null = null
  for (const span of spans) {
    if (span.fromMs !== null) fromMs = Math.min(fromMs ?? Infinity, span.fromMs)
    if (span.toMs !== null) toMs = Math.max(toMs ?? 0, span.toMs)
  }
  return { fromMs, toMs }
}
