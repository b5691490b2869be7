// The segment that takes the place of a damaged one: everything that can still be read, and an
// empty batch for each range that can not, as compaction leaves them and a restore declares them.
//
//   batches │ lost offsets │ batches        ──▶        batches │ empty batch │ batches
//
// A reader of committed records forgets an aborted transaction at its marker. Markers that are lost
// are therefore written again, from the trailer's list.
import { offset, type LeaderEpoch, type Offset } from '../../base/units.ts'
import { SegmentBuilder } from '../../log/segment/segment-builder.ts'
import { readRange, sealTrailer } from '../../log/segment/sealed-segment.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { Lineage, type EpochStart } from '../../log/state/lineage.ts'
import { Producers } from '../../log/state/producers.ts'
import { buildBatch } from '../../record/builder.ts'
import { endTransactionMarker } from '../../record/control.ts'
import type { GapTools } from '../bucket/offset-gap.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { placeKey, type SegmentPlace } from '../read/blocks.ts'
import { ObjectFile } from '../read/object-file.ts'
import { BatchStream } from '../upload/batch-stream.ts'
import { SplicedFile, type Splice } from '../upload/spliced-file.ts'
import type { KeptRange, OffsetRange, Survey } from './survey.ts'

const NO_PRODUCERS = { producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 }

/** What is known of a segment from elsewhere, for when its own trailer is damaged. */
export interface Surroundings {
  /** Epochs of the whole archive. */
  readonly lineage: readonly EpochStart[]
  /** Producers at the end of the segment before; null when there is none. */
  readonly producersBefore: Producers | null
}

/** The segment of `place` as a file in which the lost ranges of `survey` are declared. */
export async function withoutLost(
  tools: GapTools,
  place: SegmentPlace,
  survey: Survey,
  around: Surroundings,
): Promise<SplicedFile> {
  const { entry } = place
  const { trailer } = survey
  const lineage = trailer?.lineage ?? lineageAt(around.lineage, entry.objectBase, entry)
  const aborted = trailer?.aborted ?? new AbortedList()
  const object = new ObjectFile(place.store, placeKey(place))
  const builder = new SegmentBuilder(entry.objectBase, tools.crypto, trailer?.footer.indexInterval)
  const batches = new BatchStream(tools.crypto, (headerView, length) => {
    builder.append(headerView, 0, length)
  })
  const splices: Splice[] = []
  const declare = (range: OffsetRange): void => {
    for (const bytes of gapBatches(tools, range, { aborted, lineage, epoch: entry.epoch })) {
      splices.push(bytes)
      batches.push(bytes)
    }
  }
  for (const range of inOrder(survey)) {
    if (!('bytes' in range)) {
      declare(range)
      continue
    }
    splices.push(range.bytes)
    for (let at = range.bytes.from; at < range.bytes.to; at += BLOCK_BYTES) {
      batches.push(await readRange(object, at, Math.min(BLOCK_BYTES, range.bytes.to - at)))
    }
  }
  const isCompacted = trailer?.footer.compacted === true
  if (!isCompacted && builder.endOffset < entry.end) {
    // Compaction had removed the last batches, which only the damaged trailer said.
    declare({ from: builder.endOffset, to: entry.end })
  }
  batches.finish()
  const producers = trailer?.producers ?? around.producersBefore ?? new Producers(NO_PRODUCERS)
  const sealed = sealTrailer(tools.crypto, {
    ...{ builder, aborted, lineage, producers },
    ...(isCompacted && { compacted: trailer.footer }),
  })
  return new SplicedFile(object.path, [...splices, Uint8Array.from(sealed)], object)
}

const inOrder = ({ kept, lost }: Survey): readonly (KeptRange | OffsetRange)[] =>
  [...kept, ...lost].sort((a, b) => a.from - b.from)

function lineageAt(
  known: readonly EpochStart[],
  from: Offset,
  { end, epoch }: SegmentPlace['entry'],
): Lineage {
  const all = new Lineage()
  for (const one of known) all.append(one.epoch, one.start)
  const part = all.slice(from, end)
  if (part.length === 0) part.append(epoch, from)
  return part
}

/** What is known of the segment that a lost range is in. */
interface Known {
  readonly aborted: AbortedList
  readonly lineage: Lineage
  /** For offsets of which the lineage says nothing. */
  readonly epoch: LeaderEpoch
}

/** Batches that stand for a lost range: empty ones, and the abort markers that it had. */
function* gapBatches(
  tools: GapTools,
  { from, to }: OffsetRange,
  { aborted, lineage, epoch }: Known,
): Generator<Uint8Array, void, undefined> {
  const epochAt = (at: Offset): LeaderEpoch => lineage.epochAt(at) ?? epoch
  const empty = (baseOffset: Offset, end: Offset): Uint8Array => {
    const lastOffsetDelta = end - baseOffset - 1
    return buildBatch([], { baseOffset, leaderEpoch: epochAt(baseOffset), lastOffsetDelta }, tools)
  }
  let at = from
  for (const { producerId, lastOffset } of aborted.spans) {
    if (lastOffset < at || lastOffset >= to) continue
    if (lastOffset > at) yield empty(at, lastOffset)
    yield endTransactionMarker(
      {
        ...{ outcome: 'abort', coordinatorEpoch: 0, producerId, producerEpoch: 0, timestampMs: -1 },
        ...{ baseOffset: lastOffset, leaderEpoch: epochAt(lastOffset) },
      },
      tools,
    )
    at = offset(lastOffset + 1)
  }
  if (at < to) yield empty(at, to)
}
