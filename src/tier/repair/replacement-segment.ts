// Builds the replacement for a damaged segment. It keeps every readable batch and inserts an empty
// batch for each lost range, as compaction and restore do.
//
//   batches │ lost offsets │ batches        ──▶        batches │ empty batch │ batches
//
// A read_committed consumer needs the abort marker to end an aborted transaction. Lost abort
// markers are therefore recreated from the trailer's list.
import { offset, type LeaderEpoch, type Offset } from '../../base/units.ts'
import { SegmentBuilder } from '../../log/segment/segment-builder.ts'
import { readRange, sealTrailer } from '../../log/segment/sealed-segment.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { Lineage, type EpochStart } from '../../log/state/lineage.ts'
import { setTransactions } from '../../log/state/producer-rollback.ts'
import { Producers } from '../../log/state/producers.ts'
import { buildBatch } from '../../record/builder.ts'
import { endTransactionMarker } from '../../record/control.ts'
import type { GapTools } from '../bucket/offset-gap.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { placeKey, type SegmentLocation } from '../read/block-reader.ts'
import { ObjectFile } from '../read/object-file.ts'
import { BatchStream } from '../upload/batch-stream.ts'
import { SplicedFile, type Splice } from '../upload/spliced-file.ts'
import { abortOpen } from './gaps.ts'
import type { KeptRange, OffsetRange, Survey } from './survey.ts'

const NO_PRODUCERS = { producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 }

/** State to use if the segment's own trailer is damaged. */
export interface TrailerFallback {
  /** Epochs of the whole archive. */
  readonly lineage: readonly EpochStart[]
  /** Producers at the end of the segment before; null when there is none. */
  readonly producersBefore: Producers | null
}

/** Returns the segment at `place` as a virtual file with gaps for the lost ranges of `survey`. */
export async function buildReplacementSegment(
  tools: GapTools,
  place: SegmentLocation,
  survey: Survey,
  fallback: TrailerFallback,
): Promise<SplicedFile> {
  const { entry } = place
  const { trailer } = survey
  const lineage = trailer?.lineage ?? lineageAt(fallback.lineage, entry.objectBase, entry)
  const aborted = trailer?.aborted ?? new AbortedList()
  const object = new ObjectFile(place.store, placeKey(place))
  const builder = new SegmentBuilder(entry.objectBase, tools.crypto, trailer?.footer.indexInterval)
  const batches = new BatchStream(tools.crypto, (headerView, length) => {
    builder.append(headerView, 0, length)
  })
  const splices: Splice[] = []
  const addGap = (range: OffsetRange): void => {
    for (const bytes of gapBatches(tools, range, { aborted, lineage, epoch: entry.epoch })) {
      splices.push(bytes)
      batches.push(bytes)
    }
  }
  for (const range of inOrder(survey)) {
    if (!('bytes' in range)) {
      addGap(range)
      continue
    }
    splices.push(range.bytes)
    for (let at = range.bytes.from; at < range.bytes.to; at += BLOCK_BYTES) {
      batches.push(await readRange(object, at, Math.min(BLOCK_BYTES, range.bytes.to - at)))
    }
  }
  const isCompacted = trailer?.footer.compacted === true
  if (!isCompacted && builder.endOffset < entry.end) {
    // Compaction removed the last batches, and only the damaged trailer recorded that.
    addGap({ from: builder.endOffset, to: entry.end })
  }
  batches.finish()
  const producers = trailer?.producers ?? fallback.producersBefore ?? new Producers(NO_PRODUCERS)
  // Without the trailer, only the entry tells how the earlier transactions may have ended.
  const listed = trailer === null && entry.hasAborted ? abortOpen(producers, entry.base) : aborted
  if (trailer === null && entry.stable === entry.end) setTransactions(producers, [])
  const sealed = sealTrailer(tools.crypto, {
    builder,
    aborted: listed,
    lineage,
    producers,
    ...(isCompacted && { compacted: trailer.footer }),
  })
  return new SplicedFile(object.path, [...splices, new Uint8Array(sealed)], object)
}

const inOrder = ({ kept, lost }: Survey): readonly (KeptRange | OffsetRange)[] =>
  [...kept, ...lost].sort((a, b) => a.from - b.from)

function lineageAt(
  known: readonly EpochStart[],
  from: Offset,
  { end, epoch }: SegmentLocation['entry'],
): Lineage {
  const all = new Lineage()
  for (const entry of known) all.append(entry.epoch, entry.start)
  const part = all.slice(from, end)
  if (part.length === 0) part.append(epoch, from)
  return part
}

/** State of the segment that contains a lost range. */
interface SegmentState {
  readonly aborted: AbortedList
  readonly lineage: Lineage
  /** Fallback for offsets that the lineage does not cover. */
  readonly epoch: LeaderEpoch
}

/** Yields the empty batches and abort markers that replace a lost range. */
function* gapBatches(
  tools: GapTools,
  { from, to }: OffsetRange,
  { aborted, lineage, epoch }: SegmentState,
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
        outcome: 'abort',
        coordinatorEpoch: 0,
        producerId,
        producerEpoch: 0,
        timestampMs: -1,
        baseOffset: lastOffset,
        leaderEpoch: epochAt(lastOffset),
      },
      tools,
    )
    at = offset(lastOffset + 1)
  }
  if (at < to) yield empty(at, to)
}
