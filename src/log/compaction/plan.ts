// Plans compaction by the rules of Apache Kafka's LogCleanerManager. Pure functions of the segment
// metadata find the dirty range, decide whether compaction is due, and group segments into output
// files. The active segment, uncommitted records and records within the minimum lag are excluded.
import { assert, must } from '../../base/assert.ts'
import type { Offset } from '../../base/units.ts'
import { offset } from '../../base/units.ts'
import type { CompactionSettings } from '../store/log-host.ts'
import { SEGMENT_OFFSETS_MAX } from '../segment/sparse-index.ts'

/** Segment metadata for compaction. Lists are ascending and gapless, with the active one last. */
export interface CompactionSegment {
  readonly base: Offset
  /** Exclusive end offset. */
  readonly end: Offset
  /** Total size of the batches in bytes. */
  readonly dataLength: number
  readonly maxTimestamp: number
  /** Null while it is not sealed. */
  readonly footer: {
    readonly compacted: boolean
    readonly cleanedTo: Offset
    readonly minTimestamp: number
  } | null
}

/** The current time and bounds for a compaction decision. */
export interface CompactionContext {
  /** Trusted time in milliseconds since 1970. */
  readonly nowMs: number
  /** The last stable offset. Only offsets below it may be compacted. */
  readonly limit: Offset
}

/** The dirty range of a partition and its urgency. */
export interface CompactionPlan {
  /** The first uncompacted offset. It is inside a segment if the last round stopped there. */
  readonly firstDirty: Offset
  /** Exclusive end of the cleanable range. Always a segment boundary. */
  readonly end: Offset
  /** Fraction of the bytes below `end` that are dirty. */
  readonly dirtyRatio: number
  /** Whether a dirty record is older than `max.compaction.lag.ms`. */
  readonly overdue: boolean
  /** Whether the partition should be compacted now. */
  readonly due: boolean
}

/** Returns the first offset that has not been compacted. */
export function firstDirtyOf(segments: readonly CompactionSegment[]): Offset {
  for (const { base, end, footer } of segments) {
    if (footer === null || !footer.compacted) return base
    if (footer.cleanedTo < end) return offset(Math.max(base, footer.cleanedTo))
  }
  return must(segments.at(-1), 'A partition has an active segment').end
}

/** Plans the compaction of one partition. */
export function planCompaction(
  segments: readonly CompactionSegment[],
  settings: CompactionSettings,
  context: CompactionContext,
): CompactionPlan {
  assert(segments.length > 0, 'A partition has an active segment')
  const firstDirty = firstDirtyOf(segments)
  const { lagMinMs, lagMaxMs, dirtyRatioMin } = settings
  let end = must(segments[0], 'A first segment').base
  let cleanBytes = 0
  let dirtyBytes = 0
  let oldestMs = Infinity
  for (const segment of segments.slice(0, -1)) {
    const { footer } = segment
    if (footer === null || segment.end > context.limit) break
    const isDirty = segment.end > firstDirty
    if (isDirty && lagMinMs > 0 && segment.maxTimestamp > context.nowMs - lagMinMs) break
    if (isDirty) {
      dirtyBytes += segment.dataLength
      // In a copied segment, empty batches and delete horizons hide the first timestamp.
      for (const ms of [footer.minTimestamp, segment.maxTimestamp])
        if (ms > 0) oldestMs = Math.min(oldestMs, ms)
    } else cleanBytes += segment.dataLength
    end = segment.end
  }
  const bytes = cleanBytes + dirtyBytes
  const dirtyRatio = bytes === 0 ? 0 : dirtyBytes / bytes
  const overdue = dirtyBytes > 0 && oldestMs < context.nowMs - lagMaxMs
  const due = end > firstDirty && dirtyBytes > 0 && (overdue || dirtyRatio > dirtyRatioMin)
  return { firstDirty, end, dirtyRatio, overdue, due }
}

/**
 * Whether the active segment must roll to meet `max.compaction.lag.ms`. `firstMs` is the time of
 * its first append, or -1 if it is empty.
 */
export const mustRoll = (firstMs: number, settings: CompactionSettings, nowMs: number): boolean =>
  firstMs >= 0 && nowMs - firstMs >= settings.lagMaxMs

/** Size limit of one output file. */
export interface GroupLimits {
  /** Maximum total size of the batches: `segment.bytes`. */
  readonly bytesMax: number
}

/**
 * Splits `segments` into groups of adjacent segments, oldest first. Each group becomes one file. An
 * oversized segment forms its own group.
 */
export function groupSegments<T extends CompactionSegment>(
  segments: readonly T[],
  limits: GroupLimits,
): T[][] {
  const groups: T[][] = []
  let bytes = 0
  let base = 0
  for (const segment of segments) {
    const group = groups.at(-1)
    const fits =
      bytes + segment.dataLength <= limits.bytesMax && segment.end - base <= SEGMENT_OFFSETS_MAX
    if (group !== undefined && fits) {
      group.push(segment)
      bytes += segment.dataLength
    } else {
      groups.push([segment])
      bytes = segment.dataLength
      base = segment.base
    }
  }
  return groups
}
