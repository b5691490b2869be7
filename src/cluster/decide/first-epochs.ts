// Makes a topic start above the leader epochs of a deleted topic with its name. Clients remember
// epochs by topic name, and librdkafka ignores metadata whose epoch is lower than one it has seen.
//
// A deletion raises a floor that is stored as a property, which older versions ignore. Names share
// a fixed number of floors, so the metadata stays bounded and never forgets one.
import type { ClusterImage, TopicImage } from '../image.ts'
import { PROPERTY_OWNER } from '../image.ts'
import type { MetadataRecord } from '../records.ts'

const PREFIX = 'first-epoch/'
const FLOORS = 1024

function propertyOf(name: string): string {
  let hash = 0
  for (let at = 0; at < name.length; at++) hash = (31 * hash + name.charCodeAt(at)) % FLOORS
  return PREFIX + String(hash)
}

/** Whether a property is one of the floors. */
export const isFirstEpochProperty = (name: string): boolean => name.startsWith(PREFIX)

/** The leader epoch of a new partition of the topic `name`. */
export const firstEpoch = (image: ClusterImage, name: string): number =>
  Number(image.property(propertyOf(name)) ?? 0)

/** Returns the record that goes with a deletion. `raised` holds the floors of the same decision. */
export function raiseFirstEpoch(
  image: ClusterImage,
  topic: TopicImage,
  raised: Map<string, number>,
): MetadataRecord {
  const name = propertyOf(topic.name)
  let floor = raised.get(name) ?? firstEpoch(image, topic.name)
  for (const { leaderEpoch } of topic.partitions.values()) floor = Math.max(floor, leaderEpoch + 1)
  raised.set(name, floor)
  return { kind: 'config', owner: 'broker', ownerId: PROPERTY_OWNER, name, value: String(floor) }
}
