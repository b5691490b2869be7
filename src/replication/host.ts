// The services that a broker provides to its replicas, and what it tells them about a partition.
// Replication does not depend on the cluster metadata or the settings directly.
import type { LeaderEpoch, Offset } from '../base/units.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionIdentity } from '../log/store/log-host.ts'
import type { LogStore } from '../log/store/log-store.ts'
import type { Telemetry } from '../ports/telemetry.ts'
import type { RecordTools } from '../record/section.ts'
import type { ArchiveCopy } from '../tier/compacted/archive-copy.ts'
import type { PartitionTier } from '../tier/partition-tier.ts'
import type { Assignment } from './core/state.ts'
import type { IncompleteReplicas } from './incomplete.ts'
import type { ReplicationMetrics } from './metrics.ts'
import type { RemoteBatches } from './read/remote-batches.ts'
import type { Channels } from './transport/channels.ts'
import type { Pacing } from './transport/pacing.ts'

/** A partition's assignment and the state that the administrator wants it to reach. */
export interface Placement extends Assignment {
  /** The wanted copyset, preferred leader first. */
  readonly replicas: readonly number[]
  /** The broker that should lead once it has caught up, or -1. */
  readonly wantedLeader: number
  /**
   * Whether an offset gap leaves open transactions to their coordinators. It normally stands for a
   * power failure, which takes no transactional batch, and an abort would tear those that
   * committed.
   */
  readonly keepsTransactions?: boolean
  /** A copy of another log gets no gap and no marker after a loss. It is copied again. */
  readonly isCopy?: boolean
  /** The replicas that cannot reach the remote records. They lead if no other can. */
  readonly bucketless?: readonly number[]
}

/** The copyset and the leader of the next epoch. */
export interface Change {
  readonly copyset: readonly number[]
  readonly leader: number
}

/** A leader's requests to the controller. They may be lost, so the leader repeats them. */
export interface EpochRequests {
  settle(partition: PartitionIdentity, epoch: number): void
  change(partition: PartitionIdentity, epoch: number, change: Change): void
  /**
   * Records the end of a gap after the offset `reached`, or after an earlier gap that ends later.
   * Returns the larger of the two. Rejects unless the controller has done so in this epoch.
   */
  recordGap(partition: PartitionIdentity, epoch: number, reached: number): Promise<number>
}

/** A connected replica that does not respond to its leader. */
export interface Stall extends PartitionIdentity {
  readonly broker: number
  /** The message that the leader waits for. */
  readonly awaits: 'promised' | 'append' | 'at' | 'ack'
}

/** The broker as a replica sees it. */
export interface ReplicaHost {
  readonly selfId: number
  readonly store: LogStore
  readonly tools: RecordTools
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly metrics: ReplicationMetrics
  readonly channels: Channels
  readonly pacing: Pacing
  readonly incomplete: Pick<IncompleteReplicas, 'has' | 'markOf' | 'add' | 'delete' | 'lowerLevel'>
  /** The partitions for which no earlier process of this broker has acknowledged anything. */
  readonly fresh: { has(partition: PartitionIdentity): boolean }
  readonly remote: RemoteBatches
  readonly requests: EpochRequests
  /** The replicas that need periodic ticks. Idle ones leave the set, so they cost no CPU. */
  readonly ticking: Set<{ tick(nowMs: number, ticks: number): void }>
  /** Whether the controller has responded within the session timeout. */
  hasLease(): boolean
  /** Whether this broker should give its leadership away. */
  isUnfit(): boolean
  /** Whether this broker can read the cluster's bucket. */
  hasArchive(): boolean
  /** Reports a stall to the operator. */
  stalled(stall: Stall): void
  /** Opens the archive for reading. Returns null if there is none, or no store responds. */
  openCopy(log: PartitionLog): Promise<ArchiveCopy | null>
  /**
   * Reads the encoded producers at an archived offset. Returns null if no store responds. Throws
   * `closed` during a stop.
   */
  archivedProducers(log: PartitionLog, at: Offset): Promise<Uint8Array | null>
  /** Opens the archive for a leader. Returns null if the partition has none. */
  openTier(log: PartitionLog, epoch: LeaderEpoch): Promise<PartitionTier> | null
}
