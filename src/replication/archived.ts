// Reads of what is archived, as the leader of a partition answers them: the same outcomes as for
// what is on disk, so that nobody who fetches notices the seam.
import { ErrorCode } from '../base/error-codes.ts'
import type { Offset } from '../base/units.ts'
import type { PartitionLog } from '../log/partition/partition-log.ts'
import type { PartitionTier } from '../tier/partition-tier.ts'
import type { ColdLimits } from '../tier/read/cold-reader.ts'
import type { Isolation, ReadOutcome, TimestampHit } from './partition.ts'

/** Limits of a read from the archive. */
export interface ArchivedLimits extends ColdLimits {
  readonly isolation: Isolation
}

/** Reads archived batches, starting with the one that contains `from`. Throws archive errors. */
export async function readArchived(
  tier: PartitionTier,
  from: Offset,
  limits: ArchivedLimits,
): Promise<ReadOutcome> {
  const read = await tier.read(from, limits)
  // The records are neither on disk nor archived. An empty result would look like the log end.
  if (read.nextOffset === from && limits.maxBytes > 0 && limits.atLeastOne) {
    return failedRead(ErrorCode.KAFKA_STORAGE_ERROR, from)
  }
  const aborted = limits.isolation === 1 ? await tier.aborted(from, read.nextOffset) : null
  return { ...read, code: 0, aborted, release: () => read.release() }
}

/**
 * Searches the archive, then the local disk, and returns the first hit. Restarts if a segment is
 * evicted from disk meanwhile, because both searches could miss that segment.
 */
export async function findAcross(
  log: Pick<PartitionLog, 'localStart'>,
  archived: () => Promise<TimestampHit | null> | null,
  local: () => Promise<TimestampHit | null>,
): Promise<TimestampHit | null> {
  for (;;) {
    const { localStart } = log
    const archivedHit = await archived()
    if (archivedHit !== null) return archivedHit
    if (log.localStart > localStart) continue
    const localHit = await local()
    if (log.localStart === localStart) return localHit
  }
}

/** An empty read result with an error code and an optional reason. */
export const failedRead = (code: number, from: Offset, why?: string): ReadOutcome => ({
  code,
  ...(why !== undefined && { why }),
  parts: [],
  bytes: 0,
  nextOffset: from,
  aborted: null,
  release: () => undefined,
})

/** The hit with the later timestamp. A tie goes to `first`, which has the lower offset. */
export function newerOf(
  first: TimestampHit | null,
  second: TimestampHit | null,
): TimestampHit | null {
  if (first === null || second === null) return first ?? second
  return second.timestampMs > first.timestampMs ? second : first
}
