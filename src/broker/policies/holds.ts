// What holds back deletion. partitions/maintenance.ts asks every hold before it lets compaction
// remove records, on leaders and followers alike, and obeys the lowest offset. No service holds
// back retention or DeleteRecords, so they ask nothing. Both move the log start through the leader.
import type { Replica } from '../../replication/replica.ts'

/** A service's claim on records. Each method returns an offset, or Infinity for no claim. */
export interface Hold {
  /** Records from this offset on must not cancel older ones, because they may yet be taken back. */
  compactionLimit?(replica: Replica): number
  /** Tombstones from this offset on must stay, because a reader has yet to see them. */
  purgeLimit?(replica: Replica): number
}
