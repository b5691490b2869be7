// The facts from which verdict.ts judges a cluster. The command line gathers them over the Kafka
// listener, and a broker gathers them from its peers. Both ask every broker directly, so a survey
// also works while the metadata quorum is down and the fencing flags are stale.
import type {
  DescribeReplicasResponse,
  DiskReport,
  Notices,
  OverdueReport,
  ReplicaReport,
  TopicReport,
} from '../../wire/cluster-admin.ts'
import type { ClusterImage } from '../image.ts'

/** The state of one replica. */
export interface ReplicaCondition extends Pick<ReplicaReport, 'stage' | 'isWhole'> {
  /** The followers that do not keep up with this leader. */
  readonly lagging: readonly number[]
  readonly blockage?: string | null
  readonly unarchivedBytes?: number
}

/** The response of one broker. */
export interface BrokerReport {
  readonly disk: DiskReport
  readonly overdue?: OverdueReport | null
  readonly stuck?: OverdueReport | null
  readonly notices?: Notices | null
  /** Looks a replica up by `replicaKey`. Returns undefined if it is not open. */
  replica(key: string): ReplicaCondition | undefined
}

/** The metadata quorum. */
export interface QuorumState {
  readonly leader: number
  readonly voters: readonly number[]
  /** The voters that hold the committed log on the disk to which their vote is bound. */
  readonly caughtUp: readonly number[]
}

/** One broker's view of the metadata. */
export interface ClusterMetadata {
  readonly image: ClusterImage
  /** By topic id. */
  readonly topics: ReadonlyMap<string, TopicReport>
}

/** The observed state of a cluster. */
export interface Survey extends ClusterMetadata {
  /** The live brokers that responded, by id. */
  readonly reports: ReadonlyMap<number, BrokerReport>
  /** Null if the quorum has no leader. */
  readonly quorum: QuorumState | null
}

/** Stands in for the disk of an older broker, which reports none. */
export const SOUND_DISK: DiskReport = { isFull: false, damaged: [] }

/** Identifies a partition in a `BrokerReport`. */
export const replicaKey = (topicId: string, index: number): string => `${topicId}/${index}`

const byKey = (replicas: readonly ReplicaReport[]): Map<string, ReplicaReport> =>
  new Map(replicas.map((one) => [replicaKey(one.topicId, one.index), one]))

/**
 * Builds a report from two responses to DescribeReplicas. Under load every follower is a moment
 * behind, so a follower lags only if it has not reached the high watermark of the earlier one.
 */
export function brokerReportOf(
  earlier: readonly ReplicaReport[],
  {
    replicas,
    disk,
    overdue = null,
    stuck = null,
    notices = null,
  }: Pick<DescribeReplicasResponse, 'replicas' | 'disk'> &
    Pick<BrokerReport, 'overdue' | 'stuck' | 'notices'>,
): BrokerReport {
  const [before, after] = [byKey(earlier), byKey(replicas)]
  return {
    disk: disk ?? SOUND_DISK,
    overdue,
    stuck,
    notices,
    replica: (key) => {
      const report = after.get(key)
      if (report === undefined) return undefined
      const { highWatermark } = before.get(key) ?? report
      const lagging = report.followers.filter(({ end }) => end < highWatermark).map(({ id }) => id)
      return { ...report, lagging }
    },
  }
}
