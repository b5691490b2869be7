// Uploads gap segments, which stand in for offsets whose records are lost.
import { offset, type Offset } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import { SEGMENT_OFFSETS_MAX } from '../../log/segment/sparse-index.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { setTransactions } from '../../log/state/producer-rollback.ts'
import { Producers } from '../../log/state/producers.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { gapSegment, type GapTools } from '../bucket/offset-gap.ts'
import { newObjectId, segmentKey } from '../keys.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import { SplicedFile } from '../upload/spliced-file.ts'
import type { ArchiveOwner } from '../upload/partition-archive.ts'
import { putSegment } from '../upload/put-object.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import type { OffsetRange } from './survey.ts'

/** Dependencies of the archive repair commands. */
export interface RepairPorts extends GapTools {
  readonly store: ObjectStore
}

const NO_PRODUCERS = { producersMax: 1, expirationMs: 1 }

/**
 * Ends the open transactions of `producers`, whose markers may be among the lost offsets at `from`.
 * The returned list hides their earlier records. It needs no markers, because no read continues
 * from one segment into a gap.
 */
export function abortOpen(producers: Producers, from: Offset): AbortedList {
  const aborted = new AbortedList()
  for (const { producerId, firstOffset, markerOffset } of producers.parts.open.spans) {
    if (markerOffset >= 0) continue
    const lastOffset = offset(from + aborted.length)
    aborted.push({ producerId, firstOffset, lastOffset, lastStableOffset: firstOffset })
  }
  setTransactions(producers, [])
  return aborted
}

/**
 * Uploads gap segments that cover `[from, to)` and returns their manifest entries. `producers` is
 * the producer state before the gap. Its open transactions are aborted.
 */
export async function putGaps(
  ports: RepairPorts,
  owner: ArchiveOwner,
  { from, to }: OffsetRange,
  producers: Producers = new Producers(NO_PRODUCERS),
): Promise<SegmentEntry[]> {
  const { crypto, store } = ports
  const { epoch } = owner
  const slots = new Semaphore({ unitsMax: 1, waitersMax: 0 })
  const entries: SegmentEntry[] = []
  for (let base = from; base < to;) {
    const end = offset(Math.min(to, base + SEGMENT_OFFSETS_MAX))
    const bytes = gapSegment(
      ports,
      { from: base, to: end },
      epoch,
      producers,
      abortOpen(producers, base),
    )
    const object = await SegmentObject.open(crypto, new SplicedFile('a gap', [bytes]))
    const name = { base, epoch, ...newObjectId(crypto, store) }
    await putSegment({ store, crypto, slots }, { key: segmentKey(owner, name), object })
    entries.push(object.entry(name))
    base = end
  }
  return entries
}
