// Equal offsets do not prove equal records. A copy of a disk and an accepted loss both go on from
// an earlier offset, while the bucket keeps what the former leader wrote there.
//
//   Records in the bucket are those of a log only where both have the same leader epoch.
//
// Each epoch has one leader, and bucket/history-mark.ts keeps a copy from archiving an epoch twice.
import type { PartitionLog } from '../../log/partition/partition-log.ts'
import { GAP_OFFSETS_MIN } from '../bucket/offset-gap.ts'
import { archiveBase, archiveEnd, type Manifest } from './manifest.ts'

type Log = Pick<PartitionLog, 'logStart' | 'localStart' | 'nextOffset' | 'state' | 'segments'>

/** Leader epochs with their first offsets, ascending. */
export type Epochs = readonly { readonly epoch: number; readonly start: number }[]

/** The epoch of offset `at`, or null if it precedes all. */
export const epochAt = (epochs: Epochs, at: number): number | null =>
  epochs.findLast(({ start }) => start <= at)?.epoch ?? null

/** The first offset at which an archive has something else than the log, or Infinity. */
export function departureOf(log: Log, manifest: Manifest): number {
  const from = Math.max(log.logStart, log.localStart, archiveBase(manifest))
  const end = archiveEnd(manifest)
  const shared = Math.min(end, log.nextOffset)
  const differs = (at: number): boolean => {
    const own = log.state.lineage.epochAt(at as typeof end)
    return own !== null && own !== (epochAt(manifest.lineage, at) ?? own)
  }
  if (from >= end) return Infinity
  // As between replicas, two logs that agree at one offset agree at all earlier ones.
  if (from >= shared || !differs(shared - 1)) return end > shared ? shared : Infinity
  const starts = [...log.state.lineage.entries(), ...manifest.lineage].map(({ start }) => start)
  const first = Math.min(...[from, ...starts].filter((at) => at >= from && differs(at)))
  return isGap(log, first) ? Infinity : first
}

/** A deposed leader may archive records that its successor has skipped. Those replace nothing. */
const isGap = ({ segments }: Log, at: number): boolean =>
  segments.some(
    ({ base, end, recordCount }) =>
      base + recordCount <= at && at < end && end - base - recordCount >= GAP_OFFSETS_MIN,
  )

/** Whether an archive has a later version of a log that may have lost records. */
export function supersedes(manifest: Manifest, log: PartitionLog): boolean {
  const at = departureOf(log, manifest)
  if (at >= log.nextOffset) return at < Infinity
  return (epochAt(manifest.lineage, at) ?? -1) > (epochAt(log.state.lineage.entries(), at) ?? -1)
}

/** Tells the operator of an archive that departs from its log at offset `at`. */
export const departureText = (archive: string, at: number): string =>
  `Cannot use ${archive}: from offset ${at} on, the bucket has records that this disk lacks, as ` +
  'after a start from a backup. The partition takes no records, and nothing is deleted. See ' +
  '"stratalog tier adopt --bootstrap HOST:PORT --dry-run"'
