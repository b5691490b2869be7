// Translates a partition's metadata and settings into the terms of the replication protocol.
import { isBucketless } from '../../cluster/decide/bucketless.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../cluster/decide/features.ts'
import type { BrokerIdentity } from '../../cluster/decision.ts'
import type { ClusterImage, PartitionImage } from '../../cluster/image.ts'
import { holdersOf, sameMembers } from '../../cluster/image.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import type { Placement } from '../../replication/host.ts'

const NO_LEARNERS: readonly number[] = []

/** Whether the metadata names this process as the leader. An earlier process does not count. */
export const isLedBy = (partition: PartitionImage, self: BrokerIdentity): boolean =>
  partition.leader === self.id && partition.leaderBrokerEpoch === self.epoch

/** Whether broker `id` is the only one that is known to hold the partition's records. */
export function isSoleReplica(partition: PartitionImage, id: number): boolean {
  const { copyset } = partition.unsettled ?? partition
  return copyset.length === 1 && copyset[0] === id
}

/** The placement of a partition as the broker `self` sees it. */
export function placementOf(
  image: ClusterImage,
  partition: PartitionImage,
  values: TopicSettings,
  self: BrokerIdentity,
): Placement {
  const { copyset, replicas, quorum, unsettled, wantedLeader } = partition
  const settled = unsettled ?? partition
  const isAvailable = quorum.write + quorum.seal <= copyset.length
  const isUnclean = partition.acceptsLoss || values.allowsUncleanElection || isAvailable
  // Weaker levels lose records in an ordinary power failure. With fsync, disks must have been
  // destroyed.
  const ordinaryLoss = values.ackAfter === 'fsync' ? 'never' : 'all-responded'
  return {
    epoch: partition.leaderEpoch,
    leader: partition.leader === self.id && !isLedBy(partition, self) ? -1 : partition.leader,
    copyset,
    write: quorum.write,
    learners: sameMembers(replicas, copyset)
      ? NO_LEARNERS
      : replicas.filter((id) => !copyset.includes(id)),
    live: holdersOf(partition).filter((id) => image.isLive(id)),
    sealing: { copyset: settled.copyset, quorum: settled.quorum.seal },
    isSettled: unsettled === null,
    isAvailable,
    acceptsLoss: isUnclean ? 'always' : ordinaryLoss,
    keepsTransactions:
      !isUnclean &&
      values.ackAfter !== 'fsync' &&
      copyset.length > 1 &&
      hasLevel(image, CONSISTENCY_LEVEL),
    replicas,
    wantedLeader,
    ...(values.packing && {
      bucketless: holdersOf(partition).filter((id) => isBucketless(image, id)),
    }),
  }
}
