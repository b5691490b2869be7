// The rules for the archive of a compacted log. Replicas compact independently, so segments of two
// leaders may not fit together: one can hold a value, and the next can lack its tombstone. The
// archive is therefore one replica's whole log at one moment, followed by uncompacted segments.
//
//   append     uncompacted segments continue the archive
//   replace    one head write swaps all segments for the leader's (replacer.ts)
//   purge      a tombstone goes only after its value has been out of the archive for a while
//
// A leader appends only if it has every record after the archive's end, and a new one also those
// of the transactions that are open there. A secondary store shows a replacement only when it has
// all of it. The purge waits for `delete.retention.ms`, so that a reader misses no deletion across
// replacements. All functions are pure.
import type { Offset } from '../../base/units.ts'
import { GAP_OFFSETS_MIN } from '../bucket/offset-gap.ts'
import { trimmed } from '../manifest/change.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { archiveEnd, archiveSize, type CleanMark, type Manifest } from '../manifest/manifest.ts'

/** The segment fields that the rules need. */
export interface RuledSegment {
  readonly base: Offset
  readonly end: Offset
  readonly dataLength: number
  readonly recordCount: number
  readonly isCompacted: boolean
}

/** The leader's log. */
export interface RuledLog {
  readonly segments: readonly RuledSegment[]
  readonly logStart: Offset
  readonly localStart: Offset
  readonly epoch: number
  readonly purgeOffset: { readonly value: number }
}

/** A replacement is due once the archive is this many times as large as the log. */
const GROWTH_MAX = 2

/** A copy of a compacted segment has empty batches for its holes. An offset gap is no hole. */
export function mayHaveHoles({ base, end, recordCount, isCompacted }: RuledSegment): boolean {
  const missing = end - base - recordCount
  return isCompacted || (missing > 0 && missing < GAP_OFFSETS_MIN)
}

/** The start of the oldest transaction that an earlier leader has left open in the archive. */
export function inheritedFrom({ epoch }: RuledLog, { entries }: Manifest): Offset | null {
  const last = entries.at(-1)
  return last !== undefined && last.epoch !== epoch && last.stable < last.end ? last.stable : null
}

/** Whether `log` has every record that follows the archive, so that it may continue it. */
export function mayAppend(log: RuledLog, manifest: Manifest): boolean {
  const end = Math.max(archiveEnd(manifest), log.logStart)
  if (log.purgeOffset.value > end) return false
  // A log that never had the records of an open transaction does not list it as aborted.
  const from = Math.max(inheritedFrom(log, manifest) ?? end, log.logStart)
  const before = log.segments.findLast((segment) => segment.end <= from || mayHaveHoles(segment))
  return before === undefined || before.end <= from
}

/**
 * The entries that a replacement keeps, because local retention has removed their records. They
 * must end at the local start or outside all transactions, so the log knows those that are open
 * there. If no entry does, the last one spans the local start, and the caller truncates it.
 */
export function evictedOf(
  { logStart, localStart }: RuledLog,
  entries: readonly SegmentEntry[],
): readonly SegmentEntry[] {
  if (localStart <= logStart) return []
  const last = entries.findIndex(
    ({ end, stable }) => end === localStart || (end > localStart && stable === end),
  )
  return last < 0 ? entries.filter(({ base }) => base < localStart) : entries.slice(0, last + 1)
}

/** The offset below which the archive has no record that a later one below it cancels. */
export const cleanedToOf = ({ compacted }: Manifest): number =>
  compacted?.marks.at(-1)?.cleanedTo ?? 0

/**
 * Whether to replace an archive that the log could also continue. `cleanedTo` is the end of the
 * log's compaction. Each replacement halves the archive or comes `lagMaxMs` after the last one.
 */
export function isWorthReplacing(
  { segments, localStart }: RuledLog,
  manifest: Manifest,
  at: { readonly cleanedTo: number; readonly nowMs: number; readonly lagMaxMs: number },
): boolean {
  if (at.cleanedTo <= cleanedToOf(manifest)) return false
  const replacedMs = manifest.compacted?.marks.at(-1)?.atMs ?? -Infinity
  // A mark from the future would postpone the deadline.
  if (Math.abs(at.nowMs - replacedMs) >= at.lagMaxMs) return true
  const end = archiveEnd(manifest)
  let bytes = 0
  for (const { base, dataLength } of segments) if (base < end) bytes += dataLength
  return archiveSize(trimmed(manifest, localStart).manifest).dataBytes >= GROWTH_MAX * bytes
}

/**
 * The marks after a replacement. They keep the newest one that allows a purge and the next one to
 * do so, or frequent replacements would postpone every purge.
 */
export function withMark(
  marks: readonly CleanMark[],
  added: CleanMark,
  retentionMs: number,
): CleanMark[] {
  const due = marks.findLastIndex(({ atMs }) => added.atMs - atMs >= retentionMs)
  const kept = marks.slice(Math.max(due, 0), due + 2)
  // A leader that has compacted less brings values back, with their tombstones.
  const capped = kept.map(({ cleanedTo, atMs }) => {
    return { cleanedTo: Math.min(cleanedTo, added.cleanedTo), atMs }
  })
  return [...capped, added]
}

/**
 * Exclusive end of the tombstones whose values have been out of the archive for `retentionMs`. A
 * reader of the bucket thus has as long as a consumer to get from a value to its tombstone.
 */
export function purgeLimitOf(
  { compacted }: Manifest,
  { nowMs, retentionMs }: { readonly nowMs: number; readonly retentionMs: number },
): number {
  return compacted?.marks.findLast(({ atMs }) => nowMs - atMs >= retentionMs)?.cleanedTo ?? 0
}

/** Gives the marks of a secondary store the times at which the values left that store. */
export function withOwnMarks(next: Manifest, before: Manifest, nowMs: number): Manifest {
  if (next.compacted === undefined) return next
  const marks = next.compacted.marks.map(({ cleanedTo }) => {
    const reached = before.compacted?.marks.find((mark) => mark.cleanedTo >= cleanedTo)
    return { cleanedTo, atMs: reached?.atMs ?? nowMs }
  })
  return { ...next, compacted: { ...next.compacted, marks } }
}
