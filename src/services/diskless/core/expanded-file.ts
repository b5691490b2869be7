// Presents a sealed segment with placeholders as the ordinary segment that the archive gets. One
// pass over the file yields the real index and size. Records are then fetched from their packs as
// the upload reads them, so a large segment needs no more memory than any other.
import { assert, must } from '../../../base/assert.ts'
import { FormatError } from '../../../base/errors.ts'
import { Reader } from '../../../base/reader.ts'
import { KiB, MiB, type Offset } from '../../../base/units.ts'
import { Writer } from '../../../base/writer.ts'
import { readFooter, readRange, type SegmentSource } from '../../../log/segment/sealed-segment.ts'
import { SegmentBuilder } from '../../../log/segment/segment-builder.ts'
import { SectionKind, checkSection, encodeTrailer } from '../../../log/segment/segment-format.ts'
import type { Section, SegmentFooter } from '../../../log/segment/segment-format.ts'
import { AbortedList } from '../../../log/state/aborted.ts'
import { Lineage } from '../../../log/state/lineage.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import * as header from '../../../record/header.ts'
import { PLACEHOLDER_BYTES, realHeader, realLength } from '../../../record/placeholder.ts'
import { SplicedFile } from '../../../tier/upload/spliced-file.ts'
import { Discarded } from './discarded.ts'
import { expand } from './expand.ts'
import type { PackSource, Revival } from './pack.ts'

/** Real bytes between two marks. A read fetches up to this much beyond each of its ends. */
const MARK_BYTES = 128 * KiB
const SCAN_BYTES = 256 * KiB
/** A segment up to this size is fetched first. Its many small reads would time an upload out. */
const PREFETCH_BYTES_MAX = 16 * MiB

/** The start of one batch in the file and in the result. */
interface Mark {
  readonly stored: number
  readonly real: number
}

/**
 * Expands a verified segment from the batch that contains `from`. The packs of earlier batches may
 * be gone. Reads throw like `expand`.
 */
export async function expandedFile(
  { crypto, packs }: { readonly crypto: Crypto; readonly packs: PackSource },
  file: SegmentSource,
  { topicId, from }: { readonly topicId: string; readonly from: Offset },
  revival: Revival | null = null,
): Promise<SegmentSource> {
  const footer = await readFooter(crypto, file)
  const discarded = new Discarded(packs, topicId, revival)
  const { builder, marks } = await survey(crypto, file, footer, from, discarded)
  discarded.report()
  const { dataLength } = builder
  const between = async (at: number, to: number): Promise<Uint8Array> => {
    const first = marks.findLast(({ real }) => real <= at)
    const last = marks.find(({ real }) => real >= to)
    assert(first !== undefined && last !== undefined, 'Marks enclose the data')
    const stored = await readRange(file, first.stored, last.stored - first.stored)
    const kept = discarded.empty(stored)
    const real = await expand(packs, kept, { topicId, isArchiving: true })
    return real.subarray(at - first.real, to - first.real)
  }
  const trailer = await trailerOf(crypto, file, footer, builder)
  if (dataLength <= PREFETCH_BYTES_MAX)
    return new SplicedFile(file.path, [await between(0, dataLength), trailer])
  return new SplicedFile(file.path, [{ from: 0, to: dataLength }, trailer], {
    path: file.path,
    direct: false,
    size: () => Promise.resolve(dataLength),
    async read(at, into) {
      into.set(await between(at, at + into.length))
      return into.length
    },
  })
}

/** Indexes the real batches. */
async function survey(
  crypto: Crypto,
  file: SegmentSource,
  { dataLength, indexInterval }: SegmentFooter,
  from: Offset,
  discarded: Discarded,
): Promise<{ readonly builder: SegmentBuilder; readonly marks: readonly Mark[] }> {
  let builder: SegmentBuilder | null = null
  const marks: Mark[] = []
  for (let start = 0, at: number; start < dataLength; start += at) {
    const length = Math.min(SCAN_BYTES + PLACEHOLDER_BYTES, dataLength - start)
    const bytes = await readRange(file, start, length)
    for (at = 0; at < Math.min(SCAN_BYTES, length); at += header.batchLength(bytes, at)) {
      const base = header.baseOffset(bytes, at)
      if (header.batchLength(bytes, at) < header.HEADER_BYTES || base < (builder?.endOffset ?? 0))
        throw new FormatError(`The batch at byte ${start + at} has changed since it was verified`)
      if (header.nextOffset(bytes, at) <= from) continue
      builder ??= new SegmentBuilder(base, crypto, indexInterval)
      const real = builder.dataLength
      if (real - (marks.at(-1)?.real ?? -Infinity) >= MARK_BYTES)
        marks.push({ stored: start + at, real })
      const empty = await discarded.probe(bytes, at)
      if (empty !== null) builder.append(empty, 0, empty.length)
      else builder.append(realHeader(bytes, at), 0, realLength(bytes, at))
    }
  }
  const whole = must(builder, 'An upload starts within its segment')
  whole.settle()
  return { builder: whole, marks: [...marks, { stored: dataLength, real: whole.dataLength }] }
}

/** The file's trailer with the real index, and without the entries of the skipped batches. */
async function trailerOf(
  crypto: Crypto,
  file: SegmentSource,
  footer: SegmentFooter,
  builder: SegmentBuilder,
): Promise<Uint8Array> {
  const { baseOffset, endOffset } = builder
  const sections: Section[] = []
  for (const location of footer.sections) {
    const { kind } = location
    const stored = await readRange(file, location.position, location.length)
    checkSection(crypto, location, stored)
    const to = new Writer(stored.length)
    if (kind === SectionKind.index) to.raw(builder.index.entryBytes())
    else if (kind === SectionKind.lineage)
      Lineage.decode(new Reader(stored)).slice(baseOffset, endOffset).encode(to)
    else if (kind === SectionKind.aborted) {
      const aborted = new AbortedList()
      aborted.decode(new Reader(stored))
      aborted.encode(to, aborted.spans.filter(({ lastOffset }) => lastOffset < baseOffset).length)
    } else to.raw(stored)
    sections.push({ kind, bytes: to.bytes() })
  }
  return encodeTrailer(crypto, { ...footer, state: builder, sections })
}
