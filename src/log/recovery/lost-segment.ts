// Creates the stub for a segment that recovery cannot open although later ones exist. Their
// offsets prove where it ended, so the log keeps its end and its other segments. The stub
// has no index and no trailer. Reads salvage what its file still has, until a repair replaces it.
import { leaderEpoch, offset, type Offset } from '../../base/units.ts'
import { SegmentBytes } from '../cache/segment-bytes.ts'
import { SealedSegment } from '../segment/sealed-segment.ts'
import type { SegmentFooter } from '../segment/segment-format.ts'
import { Segment, segmentPath } from '../segment/segment.ts'
import { INDEX_INTERVAL_BYTES } from '../segment/sparse-index.ts'
import { AbortedList } from '../state/aborted.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'

/** What is known about the offsets `[base, end)`. */
export interface LostRange {
  readonly base: Offset
  readonly end: Offset
  /** The valid batches at the start of the file, in bytes. The file may be missing. */
  readonly dataLength: number
  /** An estimate for retention. It should not be too early. */
  readonly maxTimestamp: number
}

/** Whether `lostSegment` has created a segment. */
export const isStub = ({ sealed }: Segment): boolean => sealed?.footer.trailerLength === 0

/** Returns a sealed segment whose sections all throw `corrupt`. */
export function lostSegment(host: LogHost, identity: PartitionIdentity, range: LostRange): Segment {
  const { base, end, dataLength, maxTimestamp } = range
  const bytes = new SegmentBytes(
    host,
    { directory: partitionDirectory(identity), path: segmentPath(identity, base) },
    { length: dataLength, synced: dataLength, exists: true, stub: null },
  )
  const footer: SegmentFooter = {
    baseOffset: base,
    endOffset: end,
    dataLength,
    batchCount: 1,
    recordCount: end - base,
    minTimestamp: maxTimestamp,
    maxTimestamp,
    maxEpoch: leaderEpoch(-1),
    compacted: false,
    cleanedTo: offset(0),
    purgeLimit: -1,
    indexInterval: INDEX_INTERVAL_BYTES,
    trailerLength: 0,
    trailerCrc: 0,
    sections: [],
  }
  const sealed = new SealedSegment(host.crypto, bytes.source(dataLength), host.indexes, footer)
  const aborted = new AbortedList()
  const segment = new Segment(host, { base, bytes, aborted, sealed, builder: null, tail: null })
  segment.doubtFrom = base
  return segment
}
