// Selects the local segments to upload next. They must be sealed, fully committed and contiguous
// with the archive. This is a pure function of the log and the manifest.
import { must } from '../../base/assert.ts'
import type { Offset } from '../../base/units.ts'
import { offset } from '../../base/units.ts'

/** The segment fields that planning needs. */
export interface LocalSegment {
  readonly base: Offset
  readonly end: Offset
  readonly dataLength: number
  /** Non-null once the segment is sealed and its trailer is durable. */
  readonly sealed: object | null
}

/** The bounds within which uploads are planned. */
export interface UploadBounds {
  readonly logStart: Offset
  /** Exclusive end offset of the archive, or null if it is empty. */
  readonly archivedEnd: Offset | null
  /** Exclusive upload limit: the lower of high watermark and last stable offset. */
  readonly limit: Offset
  /** Maximum number of segments per plan. */
  readonly countMax: number
}

/** The segments to upload. */
export interface UploadPlan {
  /** Indexes `[from, to)` into the segment list. */
  readonly from: number
  readonly to: number
  /** The offset at which the first segment continues the archive. */
  readonly base: Offset
  /** Offsets `[from, to)` that neither the archive nor this disk has; null when there are none. */
  readonly hole: { readonly from: Offset; readonly to: Offset } | null
}

/** Plans the next uploads of a partition. */
export function planUpload(segments: readonly LocalSegment[], bounds: UploadBounds): UploadPlan {
  const { logStart, archivedEnd, limit, countMax } = bounds
  const next = archivedEnd === null ? logStart : offset(Math.max(archivedEnd, logStart))
  const first = segments.findIndex(({ end }) => end > next)
  const empty = { from: 0, to: 0, base: next, hole: null }
  // Until the limit rises, a new leader cannot adopt the archive's log start and may see a hole.
  if (first < 0 || limit <= next) return empty
  const { base: firstBase, sealed } = must(segments[first], 'A segment of the list')
  if (firstBase > next) return { ...empty, hole: { from: next, to: firstBase } }
  // A large segment may finish sealing after its successors. They must wait for it.
  if (sealed === null) return empty
  let to = first
  for (; to < segments.length && to - first < countMax; to++) {
    const segment = must(segments[to], 'A segment of the list')
    if (segment.sealed === null || segment.end > limit) break
  }
  return to > first ? { from: first, to, base: next, hole: null } : empty
}
