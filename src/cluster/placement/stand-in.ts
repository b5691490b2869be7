// Chooses the stand-in of a partition: the broker that a zone's clients take for its leader. Kafka
// clients and gateways get the same one.
import { isBucketless } from '../decide/bucketless.ts'
import type { ClusterImage, PartitionImage } from '../image.ts'

/** Prefers a replica in the zone. Without a broker there, it returns the leader. */
export function standInOf(
  image: ClusterImage,
  zone: string,
  partition: PartitionImage,
  canReach: (id: number) => boolean,
): number {
  const { leader, copyset, index } = partition
  const isNear = (id: number): boolean =>
    image.broker(id)?.rack === zone && !isBucketless(image, id) && canReach(id)
  const replica = [leader, ...copyset].find(isNear)
  if (replica !== undefined) return replica
  const others = image.brokers().filter(({ id }) => isNear(id))
  return others[index % others.length]?.id ?? leader
}
