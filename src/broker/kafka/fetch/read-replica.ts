// Chooses the replica that serves a consumer with a `client.rack` (KIP-392). The leader redirects
// the consumer to a follower in its rack, which serves the records below the high watermark that it
// knows.
import type { ClusterImage } from '../../../cluster/image.ts'
import { heldBy } from '../../../replication/core/quorum.ts'
import type { Replica } from '../../../replication/replica.ts'

/** Returns the follower to which the leader redirects a fetch at `from`, or -1. */
export function preferredReplica(
  image: ClusterImage,
  replica: Replica,
  rack: string,
  from: number,
): number {
  const { monitor, placement, view, log, core, host } = replica
  const isInRack = (id: number): boolean => image.broker(id)?.rack === rack
  if (
    monitor === null ||
    !view.isOpen ||
    !replica.allowsFollowerReads ||
    isInRack(placement.leader)
  )
    return -1
  // Only followers with placeholders read the archive. A new one has only what was not archived.
  const archivedEnd = view.tier === null ? 0 : (view.tier.archivedEnd ?? log.active.base)
  if (from < Math.max(archivedEnd, log.localStart) && !log.settings.mayHavePlaceholders) return -1
  const canServe = (id: number): boolean =>
    monitor.hasCaughtUp(id) && heldBy(core, id) >= from && !placement.bucketless?.includes(id)
  // A follower with a full disk would send the consumer back.
  const isFit = (id: number): boolean => host.channels.to(id)?.isPeerUnfit !== true
  return placement.copyset.find((id) => isInRack(id) && canServe(id) && isFit(id)) ?? -1
}
