// Finds the segments that may hold discarded placeholders (core/discarded.ts). Two facts must
// agree: the collector has passed the segment, and an election may have lost records since it was
// written. A pack that the store has lost meets neither, and is never skipped.
import { floorIn } from '../../../cluster/decide/storage-mode.ts'
import type { PartitionLog } from '../../../log/partition/partition-log.ts'
import type { Segment } from '../../../log/segment/segment.ts'
import { GAP_OFFSETS_MIN } from '../../../tier/bucket/offset-gap.ts'
import type { Revival } from '../core/pack.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'

/** Returns null unless an election may have brought back batches of an unarchived segment. */
export function revivalOf(broker: Shared, log: PartitionLog, segment: Segment): Revival | null {
  if (segment.packed === undefined) return null
  const floor = floorIn(broker.member.image())
  if (segment.packed.oldestEra >= floor) return null
  const { topicId, index: partition } = log.identity
  const isLaterGap = ({ base, end, recordCount }: Segment): boolean =>
    base >= segment.base && end - base - recordCount >= GAP_OFFSETS_MIN
  const isAvailable = broker.partitions.get(topicId, partition)?.mayLoseRecords === true
  if (!isAvailable && !log.segments.some(isLaterGap)) return null
  const { telemetry } = broker.ports
  const report: Revival['report'] = (found) =>
    telemetry.log('warn', 'discarded records stay lost', { topicId, partition, ...found })
  return { floor, report }
}
