// The state transitions of one partition's metadata.
//
//   openEpoch  names a leader and members. The last settled members stay in `unsettled` while the
//              new ones differ from them, because only they are known to hold every record.
//   settle     clears `unsettled`.
//   assign     changes the wanted placement and leaves the epoch alone.
//
// Each transition also clears a reassignment or a wanted leader that has been reached.
import type { PartitionImage } from './image.ts'
import { sameMembers } from './image.ts'
import type { Assignment, MetadataRecord, Quorum } from './records.ts'

/** The record that opens a leader epoch. */
export type OpenEpochRecord = Extract<MetadataRecord, { kind: 'openEpoch' }>

/** Whether two quorums have the same sizes. */
export const sameQuorum = (a: Quorum, b: Quorum): boolean =>
  a.write === b.write && a.seal === b.seal

/** A replica that was out of the copyset before the reassignment does not delay its end. */
const isReassigning = (partition: PartitionImage): boolean => {
  const { replicas, previousReplicas, copyset } = partition
  if (previousReplicas === null) return false
  return (
    partition.unsettled !== null ||
    copyset.some((id) => !replicas.includes(id)) ||
    replicas.some((id) => !copyset.includes(id) && !previousReplicas.includes(id))
  )
}

/** Copies the fields of a partition. All images are built here, so they share two shapes. */
export const partitionImage = (state: PartitionImage): PartitionImage => ({
  index: state.index,
  leader: state.leader,
  leaderEpoch: state.leaderEpoch,
  leaderBrokerEpoch: state.leaderBrokerEpoch,
  replicas: state.replicas,
  previousReplicas: isReassigning(state) ? state.previousReplicas : null,
  wantedLeader: state.wantedLeader === state.leader ? -1 : state.wantedLeader,
  copyset: state.copyset,
  quorum: state.quorum,
  unsettled: state.unsettled,
  acceptsLoss: state.acceptsLoss,
  ...(state.movable !== undefined && state.movable.length > 0 && { movable: state.movable }),
})

/** The partition in its next epoch. */
export const afterOpenEpoch = (
  before: PartitionImage,
  record: Omit<OpenEpochRecord, 'kind' | 'topicId' | 'index'>,
): PartitionImage => {
  const { leader, leaderEpoch, leaderBrokerEpoch, acceptsLoss } = record
  const copyset = record.copyset ?? before.copyset
  const quorum = record.quorum ?? before.quorum
  const settled = before.unsettled ?? { copyset: before.copyset, quorum: before.quorum }
  const isSame = sameMembers(settled.copyset, copyset) && sameQuorum(settled.quorum, quorum)
  return partitionImage({
    ...before,
    leader,
    leaderEpoch,
    leaderBrokerEpoch,
    copyset,
    quorum,
    unsettled: isSame ? null : settled,
    acceptsLoss,
  })
}

/** The partition with its copyset settled. */
export const afterSettle = (before: PartitionImage): PartitionImage =>
  partitionImage({ ...before, unsettled: null })

/** The partition with a new assignment. */
export const afterAssign = (
  before: PartitionImage,
  { replicas, previousReplicas, wantedLeader, movable = [] }: Assignment,
): PartitionImage =>
  partitionImage({ ...before, replicas, previousReplicas, wantedLeader, movable })
