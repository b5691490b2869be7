// An open log, as the classes that keep its other files see it.
import type { Segment } from '../segment/segment.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'

/** The log that owns the files. */
export interface OwningLog {
  readonly identity: PartitionIdentity
  readonly host: LogHost
  readonly segments: readonly Segment[]
  readonly active: Segment
  readonly closed: boolean
  withSegmentLock(change: () => Promise<void>): Promise<void>
}
