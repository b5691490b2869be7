// The way from a replica to the records that its placeholders stand for (record/placeholder.ts).
// Replication copies placeholders like any batch, and needs their records only for a reader.
import type { Offset } from '../../base/units.ts'
import type { LogRead, ReadLimits } from '../../log/cache/log-read.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import type { PartitionReader } from '../../log/partition/partition-reader.ts'
import type { PartitionTier } from '../../tier/partition-tier.ts'

/** The log and the archive of one replica. */
export interface RecordPlaces {
  readonly log: PartitionLog
  readonly reader: PartitionReader
  archive(): Promise<PartitionTier | null>
}

/** Both methods throw the errors of the stores, and `absent` or `corrupt` for lost records. */
export interface RemoteBatches {
  /** Like `PartitionReader.read`, with real batches for placeholders. It never skips a batch. */
  read(places: RecordPlaces, from: Offset, limits: ReadLimits): Promise<LogRead>
  /** Returns the batch that a placeholder stands for. */
  expand(placeholder: Uint8Array, topicId: string): Promise<Uint8Array>
}
