// Truncates an archived segment, so that a leader's log can continue it. The rest of the object
// may begin a transaction whose records that log never had, and which it cannot list as aborted.
import { OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { offset, type Offset } from '../../base/units.ts'
import { readRange, sealTrailer } from '../../log/segment/sealed-segment.ts'
import { SegmentBuilder } from '../../log/segment/segment-builder.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { snapshotBelow } from '../../log/state/producer-rollback.ts'
import { decodeProducers } from '../../log/state/producer-snapshot.ts'
import type { Crypto } from '../../ports/crypto.ts'
import * as header from '../../record/header.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { placeKey, type SegmentLocation } from '../read/block-reader.ts'
import { ObjectFile } from '../read/object-file.ts'
import { isValidBlock } from '../read/verify-blocks.ts'
import { readTrailer } from '../repair/survey.ts'
import { BatchStream } from '../upload/batch-stream.ts'
import { SegmentObject } from '../upload/segment-object.ts'
import { SplicedFile } from '../upload/spliced-file.ts'

/** Returns a segment with the offsets of `place` below `end`. Throws `corrupt` if it is damaged. */
export async function objectPrefix(
  crypto: Crypto,
  place: SegmentLocation,
  end: Offset,
): Promise<SegmentObject> {
  const { entry } = place
  const file = new ObjectFile(place.store, placeKey(place))
  const damaged = new OperatingError('corrupt', `Cannot use ${file.path}: it is damaged`)
  const trailer = await readTrailer(crypto, place)
  if (trailer === null) throw damaged
  const { footer, producers } = trailer
  const builder = new SegmentBuilder(entry.objectBase, crypto, footer.indexInterval)
  const batches = new BatchStream(crypto, (headerView, length) => {
    if (header.uncheckedNextOffset(headerView, 0) <= end) builder.append(headerView, 0, length)
  })
  for (let at = 0; at < entry.dataLength && batches.position === builder.dataLength;) {
    const block = await readRange(file, at, Math.min(BLOCK_BYTES, entry.dataLength - at))
    if (!(await isValidBlock(crypto, entry, at / BLOCK_BYTES, block))) throw damaged
    batches.push(block)
    at += block.length
  }
  const aborted = new AbortedList()
  const open = producers.parts.open.spans.filter(({ markerOffset }) => markerOffset < 0)
  for (const span of trailer.aborted.spans) {
    if (span.lastOffset < end) aborted.push(span)
    else open.push({ ...span, markerOffset: span.lastOffset })
  }
  const spanning = open
    .filter(({ firstOffset }) => firstOffset < end)
    .sort((a, b) => a.firstOffset - b.firstOffset)
  const snapshot = new Reader(snapshotBelow(producers, { end, spanning }))
  const cleanedTo = offset(Math.min(Math.max(footer.cleanedTo, entry.objectBase), end))
  const compacted = { endOffset: end, cleanedTo, maxEpoch: footer.maxEpoch }
  const hasHoles = footer.compacted || builder.endOffset < end
  const lineage = trailer.lineage.slice(entry.objectBase, end)
  const below = decodeProducers(snapshot, producers.limits)
  const input = { builder, aborted, lineage, producers: below, ...(hasHoles && { compacted }) }
  const parts = [{ from: 0, to: builder.dataLength }, new Uint8Array(sealTrailer(crypto, input))]
  return SegmentObject.open(crypto, new SplicedFile(file.path, parts, file))
}
