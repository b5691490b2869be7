// Computes where a group stands and where a reset moves it, for the command line and the console.
// A position is a committed offset, or the start offset of a queue group. The caller supplies the
// positions and the offsets of the partitions.
import type { Group, Member } from './description.ts'
import type { TopicPartition } from './offsets.ts'

/** A group's position. Only a queue group has a `lag`, because it settles records out of order. */
export interface Position extends TopicPartition {
  readonly offset: number
  readonly lag?: number
}

/** A partition that a group reads or has a position in. */
export interface Standing extends TopicPartition {
  readonly position: Position | undefined
  /** The member that has the partition to itself. */
  readonly owner: Member | undefined
}

/** Identifies a partition in a map. */
export const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`

/** Orders by topic, then by partition. */
export function compareByPartition(a: TopicPartition, b: TopicPartition): number {
  if (a.topic !== b.topic) return a.topic < b.topic ? -1 : 1
  return a.partition - b.partition
}

/** Returns the records that the group has yet to process in a partition that ends at `end`. */
export const lagOf = ({ offset, lag }: Position, end: number): number =>
  lag ?? Math.max(0, end - offset)

/** Lists a group's partitions in order. `sizeOf` counts the partitions of a queue group's topic. */
export function standingsOf(
  group: Group,
  positions: readonly Position[],
  sizeOf: (topic: string) => number,
): Standing[] {
  const byKey = new Map(positions.map((at) => [keyOf(at), at]))
  const held = group.members.flatMap((owner) => owner.partitions.map((at) => ({ ...at, owner })))
  const owners = new Map(held.map((at) => [keyOf(at), at]))
  const places = new Map<string, TopicPartition>([...byKey, ...owners])
  const isShared = group.type === 'share'
  // A queue group takes whole topics, but gets a position only at the first fetch of a partition.
  for (const topic of new Set(isShared ? positions.map((at) => at.topic) : [])) {
    for (let partition = sizeOf(topic) - 1; partition >= 0; partition--) {
      places.set(keyOf({ topic, partition }), { topic, partition })
    }
  }
  return Array.from(places, ([key, { topic, partition }]) => {
    const owner = isShared ? undefined : owners.get(key)?.owner
    return { topic, partition, position: byKey.get(key), owner }
  }).sort(compareByPartition)
}

/** Returns the offset that a reset commits: the nearest to `wanted` that the partition has. */
export const resetOffset = (
  wanted: number,
  { start, end }: { readonly start: number; readonly end: number },
): number => Math.min(Math.max(wanted, start), end)
