// The manifest is an immutable value that lists a partition's archived segments in order and
// without gaps. It holds recent segments as entries and refers to pages for older ones. It is
// stored as the `head`, a partition's only mutable object. See change.ts for updates and head.ts
// for the encoding.
import { offset, type LeaderEpoch, type Offset } from '../../base/units.ts'
import type { EpochStart } from '../../log/state/lineage.ts'
import type { ArchiveIdentity } from '../keys.ts'
import { keptBytesMin, type SegmentEntry } from './entry.ts'
import type { PageRef } from './page.ts'

/** Since `atMs`, the archive has no record that a later one below `cleanedTo` cancels. */
export interface CleanMark {
  readonly cleanedTo: number
  /** Unix milliseconds. */
  readonly atMs: number
}

/** The last replacement of an archive by a compacted log. See compacted/rules.ts. */
export interface Compacted {
  /** The archive's end after the replacement. A shorter part of it may lack keys. */
  readonly end: number
  /** The purge offset of a copy of the archive. */
  readonly purgedTo: number
  /** Oldest first. The last one belongs to this replacement. */
  readonly marks: readonly CleanMark[]
}

/** The contents of a partition's archive. */
export interface Manifest extends ArchiveIdentity {
  /** The topic's name at the last write, for messages and restore. */
  readonly topicName: string
  /**
   * Whether this manifest belongs to a secondary store. One store per partition is the primary, and
   * new segments are added only there.
   */
  readonly isCopy: boolean
  /**
   * The cluster's restore count at the last write. After a restore, a lower generation in another
   * store marks a divergent history.
   */
  readonly generation: number
  /** Epoch of the leader that wrote this last. Older leaders must not replace it. */
  readonly writerEpoch: LeaderEpoch
  /** 32 random hex digits per write. After a lost response they show whose write succeeded. */
  readonly nonce: string
  /** Increases with every write. */
  readonly sequence: number
  /** The log start offset. Only the first page can still list segments entirely below it. */
  readonly logStart: Offset
  /** Older segments, ascending. */
  readonly pages: readonly PageRef[]
  /** Newer segments, ascending; the first begins where the last page ends. */
  readonly entries: readonly SegmentEntry[]
  /** The known leader epoch history, ascending. */
  readonly lineage: readonly EpochStart[]
  /** Absent unless a compacted log has replaced the archive. */
  readonly compacted?: Compacted | undefined
}

/** The first archived offset, or the log start if the archive is empty. */
export const archiveBase = (manifest: Manifest): Offset =>
  manifest.pages[0]?.base ?? manifest.entries[0]?.base ?? manifest.logStart

/** The exclusive end offset of the archive, or the log start if it is empty. */
export const archiveEnd = (manifest: Manifest): Offset =>
  manifest.entries.at(-1)?.end ?? manifest.pages.at(-1)?.end ?? manifest.logStart

/** Identifies the object of a page or a segment, in any store. */
export const partId = (part: PageRef | SegmentEntry): string =>
  'hash' in part ? part.hash : part.nonce

/** Totals over all segments of a manifest. */
export interface ArchiveSize {
  readonly segments: number
  /** Bytes of batches, each offset counted once. */
  readonly dataBytes: number
  /** Bytes of the segments' objects. */
  readonly objectBytes: number
  readonly records: number
}

/** Computes the totals without loading pages. */
export function archiveSize({ pages, entries }: Manifest): ArchiveSize {
  let segments = entries.length
  let dataBytes = 0
  let objectBytes = 0
  let records = 0
  for (const page of pages) {
    segments += page.count
    dataBytes += page.dataBytes
    objectBytes += page.objectBytes
    records += page.recordCount
  }
  for (const entry of entries) {
    dataBytes += keptBytesMin(entry)
    objectBytes += entry.objectBytes
    records += entry.recordCount
  }
  return { segments, dataBytes, objectBytes, records }
}

/** The manifest of a partition that has archived nothing; sequence 0 is never written. */
export const emptyManifest = (
  identity: ArchiveIdentity,
  topicName: string,
  logStart: Offset = offset(0),
): Omit<Manifest, 'writerEpoch' | 'nonce'> => ({
  topicId: identity.topicId,
  partition: identity.partition,
  topicName,
  isCopy: false,
  generation: 0,
  sequence: 0,
  logStart,
  pages: [],
  entries: [],
  lineage: [],
})

/** The number of segments that end after `at`. A page that contains `at` counts in full. */
export function segmentsAfter({ pages, entries }: Manifest, at: number): number {
  const paged = pages.reduce((sum, { end, count }) => (end > at ? sum + count : sum), 0)
  return paged + entries.filter(({ end }) => end > at).length
}

/** Whether an archive may have records at or after `from`. Offset gaps do not count. */
export function hasRecordsFrom({ pages, entries }: Manifest, from: number): boolean {
  const last = entries.findLast(({ end, recordCount }) => end <= from || recordCount > 0)
  return last === undefined ? pages.some(({ end }) => end > from) : last.end > from
}
