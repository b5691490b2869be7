// The ends of the offset gaps that follow a loss. A second loss can take a gap together with the
// records after it, and the log then does not show which offsets were used. So a leader appends a
// gap only after the controller has recorded its end, and every later gap ends beyond that.
import type { BrokerIdentity, Decision } from '../decision.ts'
import { chunked } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { valueRecord } from '../json-values.ts'
import { roleOf } from '../links/state.ts'
import type { MetadataRecord } from '../records.ts'
import { currentItems, type EpochReference } from './epochs.ts'
import { allowsHistory } from './features.ts'

const GAPS = 'gaps/'

/** A leader's request to append a gap up to `end` in its epoch. */
export interface Gap extends EpochReference {
  readonly end: number
}

/** Whether every controller of the cluster can record gaps. */
export const recordsGaps = (image: ClusterImage, finalizesFeatures: boolean): boolean =>
  allowsHistory(image, finalizesFeatures)

/** The offset at which a partition has continued after its last loss or promotion, or 0. */
export const lastGapEndOf = (image: ClusterImage, topicId: string, index: number): number =>
  Math.max(
    Number(image.brokerConfigs(GAPS + topicId).get(String(index)) ?? 0),
    roleOf(image, topicId)?.parting?.nexts[index] ?? 0,
  )

/** Whether the leaders of all later epochs know of this gap. */
export const isRecorded = (image: ClusterImage, { topicId, index, epoch, end }: Gap): boolean =>
  image.partition(topicId, index)?.leaderEpoch === epoch &&
  lastGapEndOf(image, topicId, index) >= end

/** Records the gaps of current leaders. Ignores stale items. */
export function recordGaps(
  image: ClusterImage,
  broker: BrokerIdentity,
  items: readonly Gap[],
): Decision<null> {
  const records = [...currentItems(image, broker, items)].flatMap(([gap]) =>
    isRecorded(image, gap) ? [] : valueRecord(GAPS + gap.topicId, String(gap.index), gap.end),
  )
  return { entries: chunked(records), result: null }
}

/** Removes the gaps of a deleted topic. */
export const gapRemovalRecords = (image: ClusterImage, topicId: string): MetadataRecord[] =>
  Array.from(image.brokerConfigs(GAPS + topicId).keys(), (name) =>
    valueRecord(GAPS + topicId, name, null),
  )
