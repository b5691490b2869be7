// The leader's side of `tier skip`. It finds the batches whose records no store has, and writes
// them off if the operator asks. The archive then gets an empty batch for each, and readers follow
// the archive wherever a pack fails them.
//
// Only the archive makes a skip durable. The command repeats its request until then, so a new
// leader learns of it too.
import { concatBytes } from '../../../base/bytes.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { KiB, offset, type Offset } from '../../../base/units.ts'
import * as header from '../../../record/header.ts'
import { PLACEHOLDER_BYTES, isPlaceholder, pointerOf } from '../../../record/placeholder.ts'
import type { Partition } from '../../../replication/partition.ts'
import { isLoss, positionsIn } from '../core/expand.ts'
import type { LossQuery, LossReport } from '../../../wire/cluster-admin.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import { leaderLookup } from '../../../broker/partitions/leader-lookup.ts'
import type { PackCache } from './pack-cache.ts'

/** A request starts no further step after this time. */
const SEARCH_MS = 2_000
/** The placeholders of one step. Their records are read at the same time. */
const STEP_BYTES = 2 * KiB

const notLeader = (code: number = ErrorCode.NOT_LEADER_OR_FOLLOWER): KafkaError =>
  new KafkaError(code, 'this broker does not serve the partition')

/** See `Diskless.findLosses`. */
export async function findLosses(
  { partitions, ports: { clock } }: Shared,
  packs: PackCache,
  query: LossQuery,
): Promise<LossReport> {
  const leader = await leaderLookup(partitions).byName(query.topic, query.index)
  if (typeof leader === 'number') throw notLeader(leader)
  const { log, tier } = leader
  const reader = partitions.byId(leader.topicId)?.replicas[query.index]?.reader
  if (reader === undefined || tier === null || !leader.isOpen) throw notLeader()
  const end = offset(Math.min(query.to, leader.offsets.highWatermark))
  const untilMs = clock.monotonicMs() + SEARCH_MS
  /** The packs of earlier offsets may have been collected. */
  const unarchived = (from: number): Offset =>
    offset(Math.max(from, log.localStart, tier.archivedEnd ?? 0))
  const found: Uint8Array[] = []
  let from = query.from
  try {
    // This loads the manifest.
    await tier.openCopy()
    while (unarchived(from) < end && (from === query.from || clock.monotonicMs() < untilMs)) {
      const limits = { end, maxBytes: STEP_BYTES, atLeastOne: true }
      const read = await reader.read(unarchived(from), limits)
      const stored = concatBytes(read.parts)
      read.release()
      from = stored.length > 0 ? read.nextOffset : end
      found.push(...(await lostIn(leader, stored)))
    }
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error
    throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, error.message)
  }
  if (tier.isGone) throw notLeader()
  const lost = found.flatMap((batch) => {
    const range = { from: header.baseOffset(batch, 0), to: header.nextOffset(batch, 0) }
    if (range.to <= unarchived(0)) return []
    if (query.skips) packs.writeOff(pointerOf(batch, 0))
    return range
  })
  if (query.skips && lost.some(({ to }) => to > tier.log.active.base)) tier.log.roll()
  return { lost, next: unarchived(from) < end ? from : -1 }
}

/** Returns the placeholders whose records are lost. Throws if a store does not respond. */
async function lostIn(leader: Partition, stored: Uint8Array): Promise<Uint8Array[]> {
  const checks = Array.from(positionsIn(stored), async (at) => {
    const batch = stored.subarray(at, at + PLACEHOLDER_BYTES)
    try {
      if (isPlaceholder(batch, 0)) await leader.expand(batch)
      return []
    } catch (error) {
      if (!isLoss(error)) throw error
      return [batch]
    }
  })
  return (await Promise.all(checks)).flat()
}
