// The parameters of a fetch and the state of each of its partitions, with the checks of a position
// that precede the read.
import { ErrorCode } from '../../../base/error-codes.ts'
import { leaderEpoch } from '../../../base/units.ts'
import type { PartitionView } from '../../../replication/read/partition-view.ts'
import type { Isolation, ReadOutcome } from '../../../replication/partition.ts'
import type { FetchPartition } from '../../../wire/messages/01-fetch.ts'
import type { Client } from '../../policies/routes.ts'

/** First version that names topics by their ids. */
export const FIRST_TOPIC_ID = 13

/** Request-wide fetch parameters. */
export interface FetchLimits {
  readonly version: number
  readonly isolation: Isolation
  readonly minBytes: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /** The client's rack, or ''. */
  readonly rack: string
  readonly client: Client
  /** Takes the time of reads in later turns, if the client has a quota. */
  readonly meter: { chargeThread(busyMs: number): void } | null
  /** The request has a replica id. As in Kafka, it then needs ClusterAction instead of Read. */
  readonly isReplica: boolean
  /** The client inspects this replica, whether or not it leads. It needs Read, like a consumer. */
  readonly isDebugging: boolean
}

/** A partition and the position that the client asks for. */
export interface FetchTarget extends FetchPartition {
  readonly topic: string
  readonly topicId: string
}

/** The state of one partition during a fetch. */
export interface PartitionFetch {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly offset: number
  readonly bytesMax: number
  readonly view: PartitionView | null
  /** An error that was found before reading. */
  readonly code: number
  readonly diverging: { readonly epoch: number; readonly endOffset: number } | null
  /** The current leader, set if the client's metadata is stale. */
  readonly currentLeader: { readonly leaderId: number; readonly leaderEpoch: number } | null
  /** The follower that the client should fetch from instead, or -1. */
  readonly readReplica: number
  /** Whether a session may skip the partition while it has no records. */
  mayIdle: boolean
  read: ReadOutcome | null
}

/** Creates the state of a partition that has not been read. */
export const partOf = (
  target: FetchTarget,
  view: PartitionView | null,
  code: number,
  diverging: PartitionFetch['diverging'] = null,
  currentLeader: PartitionFetch['currentLeader'] = null,
): PartitionFetch => ({
  topic: target.topic,
  topicId: target.topicId,
  index: target.partition,
  offset: target.fetchOffset,
  bytesMax: target.partitionMaxBytes,
  view,
  code,
  diverging,
  currentLeader,
  readReplica: -1,
  mayIdle: false,
  read: null,
})

/** Returns true if the last visible record is in a later segment than `from`. */
export const isSegmentBehind = (
  view: PartitionView,
  from: number,
  isolation: Isolation,
): boolean => {
  const { log } = view
  if (from >= log.active.base) return false
  const { offsets } = view
  const end = isolation === 1 ? offsets.lastStable : offsets.highWatermark
  const last = log.segments.findLast(({ base }) => base < end)
  return last !== undefined && from < last.base
}

/** Returns true if the records at the fetch offset are not on this disk. */
export const isArchived = ({ view, offset: at, code, diverging }: PartitionFetch): boolean =>
  view !== null &&
  code === 0 &&
  diverging === null &&
  (at < view.log.localStart || view.isRemote(at))

/** Returns true if the partition's response needs no read. */
export const isDecided = ({ code, diverging, readReplica }: PartitionFetch): boolean =>
  code !== 0 || diverging !== null || readReplica >= 0

/** Checks the client's position against the log. */
export function checkedPart(target: FetchTarget, view: PartitionView): PartitionFetch {
  const { fetchOffset, lastFetchedEpoch } = target
  const { logStart, logEnd } = view.offsets
  if (!view.isOpen) {
    // This log may still lack what the client has seen. OFFSET_OUT_OF_RANGE would make it reset.
    if (fetchOffset < logStart) return partOf(target, view, ErrorCode.OFFSET_OUT_OF_RANGE)
    // Only the leader can judge such an offset. After OFFSET_NOT_AVAILABLE, librdkafka stays here.
    const isAhead = view.isFollowing && fetchOffset > logEnd
    return partOf(target, view, isAhead ? ErrorCode.NOT_LEADER_OR_FOLLOWER : 0)
  }
  if (lastFetchedEpoch >= 0) {
    const known = view.endOfEpoch(leaderEpoch(lastFetchedEpoch))
    // The epoch is unknown, so there is no divergence point to return.
    if (known === null) return partOf(target, view, ErrorCode.OFFSET_OUT_OF_RANGE)
    if (known.epoch < lastFetchedEpoch || known.end < fetchOffset) {
      return partOf(target, view, 0, { epoch: known.epoch, endOffset: known.end })
    }
  }
  const isOutside = fetchOffset < logStart || fetchOffset > logEnd
  return partOf(target, view, isOutside ? ErrorCode.OFFSET_OUT_OF_RANGE : 0)
}
