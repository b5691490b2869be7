// Removes the void records from a log whose replica is closed. One ledger write commits that, so a
// crash leaves the log as it was or rewound, and the replica stays whole.
//
// The log keeps all its epochs, and the later ones start at its new end. Otherwise a stale replica
// with uncommitted records of an epoch in between would win the next seal.
import { OperatingError, isDamage } from '../../base/errors.ts'
import { offset, type Offset } from '../../base/units.ts'
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import { cappedAt } from '../../log/state/lineage.ts'
import type { ReplicationDeps } from './replication.ts'

/** Ends `log` at `end`. Throws the errors of the stores if that offset is only in the archive. */
export async function rewindLog(
  deps: ReplicationDeps,
  log: PartitionLog,
  { end, isSole }: { readonly end: Offset; readonly isSole: boolean },
): Promise<void> {
  const { identity, nextOffset: from } = log
  const fields = { topicId: identity.topicId, partition: identity.index }
  await log.repairing?.abort()
  await log.compacting?.abort()
  // A deletion in flight may still move the start offsets.
  await log.withSegmentLock(() => Promise.resolve())
  const { logStart, localStart } = log
  if (end < localStart) {
    const producers =
      logStart < end ? await deps.tier?.producersAt(log, end) : log.producersBelow(end)
    if (producers === undefined)
      throw new OperatingError('retry', `Cannot rewind to offset ${end}: give this broker --store`)
    const lineage = cappedAt(log.state.lineage.entries(), end)
    await log.reset({ logStart: offset(Math.min(logStart, end)), base: end, lineage, producers })
  } else {
    await truncate(log, end).catch(async (error: unknown) => {
      if (isSole || !isDamage(error)) throw error
      // A closed replica gets no repair, so it copies the log from the others.
      await deps.incomplete.add([identity], 'lost')
      deps.telemetry.log('error', 'a replica is incomplete', { ...fields, reason: error.message })
      await log.reset({ logStart: offset(0), base: offset(0), lineage: [], producers: null })
    })
  }
  deps.telemetry.log('info', 'a replica was rewound', { ...fields, from, to: log.nextOffset })
}

/**
 * Throws `corrupt` if void records may have cancelled others, or the segment cannot be truncated.
 */
async function truncate(log: PartitionLog, at: Offset): Promise<void> {
  const isRewritten =
    log.purgeOffset.cleanedTo > at ||
    log.segments.some(({ base, end, isCompacted }) => isCompacted && base < at && at < end)
  if (isRewritten)
    throw new OperatingError('corrupt', `Cannot rewind to offset ${at}: compaction has passed it`)
  await log.truncate(at, log.epoch, true)
}
