// The migration of groups that are stored in the wrong `__consumer_offsets` partition, because a
// different hash or partition count placed them. The runtime runs it after it has loaded the
// partitions and before it opens them. Each slice of groups is first made durable in the target
// partition and then tombstoned in the source.
//
// A crash between the two steps leaves identical copies, and the next start moves the groups that
// have no tombstones yet.
//
// A transaction's marker arrives in the partition that has its pending offsets. Their group moves
// after the marker, and is not served until then.
import { ErrorCode } from '../../../base/error-codes.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { Migration } from '../../../coordinator/runtime.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import type { GroupPartition, PartitionDeps } from './partition.ts'
import type { GroupRecord } from './records.ts'
import { recordsOf } from './shard.ts'
import type { GroupEntry } from './shard.ts'

/** Target number of records per slice. A group is never split across slices. */
const SLICE_RECORDS = 2_000
/** Maximum concurrent moves. Bounds the memory for copied records. */
const MOVES_MAX = 8

/** Groups to move from one partition to another. */
interface Move {
  readonly from: GroupPartition
  readonly to: GroupPartition
  readonly groups: readonly GroupEntry[]
}

/** Returns the migration of the strays, or null if none can move. */
export function relocation(
  loaded: ReadonlyMap<number, GroupPartition>,
  { ports: { clock, telemetry }, partitionFor }: PartitionDeps,
): Migration | null {
  const moves: Move[] = []
  for (const from of loaded.values()) {
    const byTarget = Map.groupBy(from.shard.strays(), ({ groupId }) => partitionFor(groupId))
    for (const [target, strays] of byTarget) {
      // If the target is led elsewhere or failed to load, the group stays in its current log.
      const to = loaded.get(target)
      if (to === undefined) continue
      const groups: GroupEntry[] = []
      for (const entry of strays) {
        if (from.shard.pending.hasGroup(entry.groupId)) to.awaited.add(entry.groupId)
        else groups.push(entry)
      }
      if (groups.length > 0) moves.push({ from, to, groups })
    }
  }
  if (moves.length === 0) return null
  const groups = moves.reduce((sum, move) => sum + move.groups.length, 0)
  const run = async (): Promise<void> => {
    const startMs = clock.monotonicMs()
    await forEachConcurrent(moves, MOVES_MAX, relocate)
    const ms = Math.round(clock.monotonicMs() - startMs)
    telemetry.log('info', 'group.relocated', { groups, ms })
  }
  return {
    targets: new Set(moves.map(({ to }) => to.index)),
    run,
    onFailure: (cause) => telemetry.log('warn', 'group.relocation-failed', { groups, cause }),
  }
}

/**
 * Moves the groups. If both partitions have the same offset key, the later commit wins. Rejects if
 * either partition is unloaded. Each group is then still complete in at least one of them.
 */
async function relocate({ from, to, groups }: Move): Promise<void> {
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
    await persist(to, copies)
    for (const entry of slice) from.shard.removeStray(entry)
    await persist(from, tombstones)
  }
}

async function persist(partition: GroupPartition, records: GroupRecord[]): Promise<void> {
  if (!partition.writer.isClosed) partition.write(records)
  if ((await partition.writer.durable()) === ErrorCode.NONE) return
  const text = `Cannot write to __consumer_offsets-${partition.index}: the partition was unloaded`
  throw new OperatingError('closed', text)
}
