// Reads the transactions that were open at an offset. Memory forgets a committed one, but a rewind
// can take its marker back. A log that starts inside it must then know where it began.
import { OperatingError, isClosed, isDamage } from '../../base/errors.ts'
import type { Offset } from '../../base/units.ts'
import type { TransactionalLog } from '../partition/transactions.ts'
import type { TransactionSpan } from '../state/open-transactions.ts'
import type { Producers } from '../state/producers.ts'
import { isTransient } from '../store/free-space.ts'
import type { LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'
import { segmentPrefix } from './segment-prefix.ts'
import { seededProducers } from './truncation.ts'

/** The log that is read. */
export interface SpannedLog extends TransactionalLog {
  readonly host: LogHost
  readonly identity: PartitionIdentity
  readonly settings: LogSettings
}

/** Whether a copy of the log that starts at `at` needs `readSpanning`. */
export const maySpan = ({ logStart, settings, state }: SpannedLog, at: Offset): boolean =>
  logStart < at && settings.compaction === null && state.producers.hasMarkers

/**
 * Returns the transactions that span the local offset `at`, or none if a file is unreadable. Throws
 * transient errors, and `closed` if a segment goes meanwhile, because callers store the answer.
 */
export async function readSpanning(log: SpannedLog, at: Offset): Promise<TransactionSpan[]> {
  const { host, state, segments } = log
  const { limits } = state.producers
  const index = segments.findLastIndex(({ base }) => base <= at)
  const [previous, segment] = [segments[index - 1], segments[index]]
  if (segment === undefined) return []
  const load = async (): Promise<Producers> =>
    (await previous?.sealed?.producers(limits)) ??
    seededProducers(state, host.ledger.get(log.identity).seed, segment.base)
  try {
    if (previous?.sealed === null) await previous.seal()
    const producers =
      at === segment.base
        ? await load()
        : (await segmentPrefix({ host, lineage: state.lineage }, segment, at, { limits, load }))
            .producers
    return producers.parts.open.spans.filter(({ markerOffset }) => markerOffset < 0)
  } catch (error) {
    if (isTransient(error) || isClosed(error)) throw error
    if (error instanceof OperatingError || isDamage(error)) return []
    throw error
  }
}
