// Moves groups that are stored in the wrong `__consumer_offsets` partition, because a different
// hash or partition count placed them. Each slice of groups is first made durable in the target
// partition and then tombstoned in the source.
//
// The groups are not served during the move. A crash between the two steps therefore leaves
// identical copies, and the next start moves the groups that have no tombstones yet.
import type { PartitionCoordinator } from './partition.ts'
import type { GroupRecord } from './records.ts'
import { recordsOf } from './shard.ts'
import type { GroupEntry } from './shard.ts'

/** Target number of records per slice. A group is never split across slices. */
const SLICE_RECORDS = 2_000

/** Groups to move from one partition to another. */
export interface Relocation {
  readonly from: PartitionCoordinator
  readonly to: PartitionCoordinator
  readonly groups: readonly GroupEntry[]
}

/**
 * Moves the groups. If both partitions have the same offset key, the later commit wins. Rejects
 * with an OperatingError if either partition is unloaded. Each group is then still complete in at
 * least one of them.
 */
export async function relocate({ from, to, groups }: Relocation): Promise<void> {
  for (let at = 0; at < groups.length;) {
    const slice: GroupEntry[] = []
    const copies: GroupRecord[] = []
    const tombstones: GroupRecord[] = []
    while (at < groups.length && tombstones.length < SLICE_RECORDS) {
      const entry = groups[at++] as GroupEntry
      slice.push(entry)
      for (const record of recordsOf(entry)) if (to.shard.adopt(record)) copies.push(record)
      for (const tombstone of from.shard.tombstones(entry)) tombstones.push(tombstone)
    }
    await to.persist(copies)
    for (const entry of slice) from.shard.removeStray(entry)
    await from.persist(tombstones)
  }
}
