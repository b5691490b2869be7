// Corrects the transactions of the active segment after a repair. Recovery could not tell which
// were open at the end of a damaged segment, so it tracked them only from their next batch on. An
// abort would then hide too few records.
import { OperatingError } from '../../base/errors.ts'
import * as header from '../../record/header.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { Segment } from '../segment/segment.ts'
import { AbortedList } from '../state/aborted.ts'
import { PartitionState } from '../state/partition-state.ts'
import { setTransactions } from '../state/producer-rollback.ts'
import type { Producers } from '../state/producers.ts'
import { salvage } from './salvage.ts'

/**
 * Replays the active `segment` onto `before`, the state at its base, and gives the log the result.
 * Returns false if the segment rolls meanwhile. Throws `closed` if it is damaged or removed.
 */
export async function correctActive(
  log: PartitionLog,
  segment: Segment,
  before: Producers,
): Promise<boolean> {
  const state = new PartitionState(before.limits.expirationMs)
  const aborted = new AbortedList()
  const nowMs = log.host.clock.wallMs()
  state.producers = before
  for (let from: number = segment.base; from < segment.end && segment === log.active;) {
    const { to, batches } = await salvage(log, segment, from)
    if (batches === null) {
      log.reportDamage(segment, 'read', `Offsets ${from} to ${to} are damaged`, from)
      log.roll()
      break
    }
    for (let at = 0; at < batches.length; at += header.batchLength(batches, at))
      state.apply(batches, at, header.batchLength(batches, at), nowMs, aborted)
    from = to
  }
  if (segment.removed || log.isTruncating || log.closed)
    throw new OperatingError('closed', `Cannot read ${segment.path}: it is gone`)
  if (segment !== log.active) return false
  segment.aborted = aborted
  setTransactions(log.state.producers, before.parts.open.spans)
  // The trailer replaces a sidecar that has the wrong transactions.
  log.roll()
  return true
}
