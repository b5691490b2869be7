// What is left of an archived segment that is damaged: which of its batches can still be read, and
// which offsets can not. Blocks are judged by the manifest's hashes. A batch is lost with any block
// that it touches; reading goes on with the first batch that the block table knows behind.
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { offset, type Offset } from '../../base/units.ts'
import { baseOffsetOf, lastOffsetDeltaOf } from '../../log/segment/batch-view.ts'
import {
  FOOTER_BYTES,
  SectionKind,
  decodeFooter,
  sectionOf,
  type SegmentFooter,
} from '../../log/segment/segment-format.ts'
import type { ByteRange } from '../../log/segment/sealed-segment.ts'
import { AbortedList } from '../../log/state/aborted.ts'
import { Lineage } from '../../log/state/lineage.ts'
import { decodeProducers } from '../../log/state/producer-snapshot.ts'
import type { Producers } from '../../log/state/producers.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { placeKey, type SegmentPlace } from '../read/blocks.ts'
import { ObjectFile } from '../read/object-file.ts'
import { isSoundBlock } from '../read/sound.ts'
import { BatchStream } from '../upload/batch-stream.ts'

/** Offsets `[from, to)` whose records are lost. */
export interface OffsetRange {
  readonly from: Offset
  readonly to: Offset
}

/** Batches that can be read: where they lie in the data, and their offsets. */
export interface KeptRange extends OffsetRange {
  readonly bytes: ByteRange
}

/** What a trailer tells besides the index. */
export interface TrailerParts {
  readonly footer: SegmentFooter
  readonly aborted: AbortedList
  readonly lineage: Lineage
  readonly producers: Producers
}

/** What is left of a segment, in the order of its offsets. */
export interface Survey {
  readonly kept: readonly KeptRange[]
  readonly lost: readonly OffsetRange[]
  /** Null when it is damaged. */
  readonly trailer: TrailerParts | null
}

const ANY_PRODUCERS = { producersMax: Number.MAX_SAFE_INTEGER, expirationMs: 1 }

/** Looks at every byte of the segment of `place`. Throws what the store does. */
export async function surveySegment(crypto: Crypto, place: SegmentPlace): Promise<Survey> {
  const { entry } = place
  const trailer = await readTrailer(crypto, place)
  const all = { from: entry.objectBase, to: entry.end }
  // Without the list of aborted transactions nobody can tell which records are committed.
  const needsTrailer = entry.hasAborted || entry.stable < entry.end
  const isThere = (await place.store.head(placeKey(place))) !== null
  if (!isThere || (trailer === null && needsTrailer)) return { kept: [], lost: [all], trailer }
  return { ...(await surveyData(crypto, place)), trailer }
}

async function surveyData(
  crypto: Crypto,
  place: SegmentPlace,
): Promise<Pick<Survey, 'kept' | 'lost'>> {
  const { objectBase, end, dataLength, blocks } = place.entry
  const file = new ObjectFile(place.store, placeKey(place))
  const kept: KeptRange[] = []
  const lost: OffsetRange[] = []
  /** Where the run of whole batches began that is followed, and behind its last one. */
  let began = 0
  let from = objectBase
  let next = objectBase
  const follow = (): BatchStream =>
    new BatchStream(crypto, (headerView) => {
      next = offset(baseOffsetOf(headerView, 0) + lastOffsetDeltaOf(headerView, 0) + 1)
    })
  let batches = follow()
  const endRun = (): void => {
    const to = began + batches.position
    if (to > began) kept.push({ from, to: next, bytes: { from: began, to } })
  }
  for (let at = 0; at < dataLength;) {
    const i = Math.floor(at / BLOCK_BYTES)
    const block = new Uint8Array(Math.min(BLOCK_BYTES, dataLength - i * BLOCK_BYTES))
    const filled = await file.read(i * BLOCK_BYTES, block)
    if (filled === block.length && (await isSoundBlock(crypto, place.entry, i, block))) {
      batches.push(block.subarray(at - i * BLOCK_BYTES))
      at = i * BLOCK_BYTES + block.length
      continue
    }
    endRun()
    const isRunOn = lost.length > 0 && next === lost.at(-1)?.to
    const lostFrom = isRunOn ? (lost.pop()?.from ?? next) : next
    at = blocks.startBehind(i, dataLength)
    next =
      at === dataLength ? end : offset(objectBase + blocks.deltaAt(Math.floor(at / BLOCK_BYTES)))
    lost.push({ from: lostFrom, to: next })
    began = at
    from = next
    batches = follow()
  }
  endRun()
  return { kept, lost }
}

/** What the trailer of a segment's object says; null when it is damaged or missing. */
export async function readTrailer(
  crypto: Crypto,
  { store, identity, entry }: SegmentPlace,
): Promise<TrailerParts | null> {
  const range = { from: entry.dataLength, to: entry.objectBytes }
  const trailer = (await store.get(placeKey({ store, identity, entry }), { range }))?.bytes
  if (trailer?.length !== range.to - range.from) return null
  try {
    const footer = decodeFooter(crypto, trailer, entry.objectBytes)
    const isWhole =
      footer.baseOffset === entry.objectBase &&
      footer.endOffset === entry.end &&
      footer.dataLength === entry.dataLength &&
      footer.trailerCrc === crypto.crc32c(trailer.subarray(0, trailer.length - FOOTER_BYTES))
    if (!isWhole) return null
    const section = (kind: SectionKind): Reader => {
      const place = sectionOf(footer, kind)
      if (place === null) throw new FormatError('A trailer lacks a section')
      const at = place.position - entry.dataLength
      return new Reader(trailer.subarray(at, at + place.length))
    }
    const aborted = new AbortedList()
    aborted.decode(section(SectionKind.aborted))
    return {
      footer,
      aborted,
      lineage: Lineage.decode(section(SectionKind.lineage)),
      producers: decodeProducers(section(SectionKind.producers), ANY_PRODUCERS),
    }
  } catch (error) {
    if (error instanceof FormatError) return null
    if (error instanceof OperatingError && error.kind === 'corrupt') return null
    throw error
  }
}
