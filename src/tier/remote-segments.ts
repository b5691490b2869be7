// The way from the tier to the records that a log's placeholders stand for (record/placeholder.ts).
// The archive holds only real batches, so its readers know nothing of placeholders.
import type { Offset } from '../base/units.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { SegmentSource } from '../log/segment/sealed-segment.ts'
import type { Segment } from '../log/segment/segment.ts'
import type { ObjectStore } from '../ports/object-store.ts'
import type { Manifest } from './manifest/manifest.ts'

/** The upload of a sealed segment with placeholders. */
export interface SegmentUpload {
  readonly log: PartitionLog
  readonly segment: Segment
  /** The first offset to upload, and whether the archive ends at or before it. */
  readonly from: Offset
  readonly isNew: boolean
}

/** The methods throw the errors of the stores, and `absent` or `corrupt` for lost records. */
export interface RemoteSegments {
  /** Presents the verified file of a segment as the ordinary segment that the archive gets. */
  expand(file: SegmentSource, upload: SegmentUpload): Promise<SegmentSource>
  /** Whether readers of the active segment wait until it is archived. */
  mustRoll(log: PartitionLog): boolean
  /** Archives the remote records beyond the end of a log that has lost its placeholders. */
  archiveTail(log: PartitionLog, manifest: Manifest, store: ObjectStore): Promise<void>
  /** The era below which remote records may be gone, so that only the archive has them. */
  floor(): number
}
