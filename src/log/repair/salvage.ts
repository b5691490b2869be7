// Reads a segment that may be damaged, one index interval at a time. The result tells intact
// batches from lost offsets, so that a read can continue behind the damage and a repair fetches
// only what is lost. This is slower than DiskReader and uses no cache.
import { assert } from '../../base/assert.ts'
import { isDamage } from '../../base/errors.ts'
import { leaderEpoch, offset } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { FileRange } from '../../ports/disk.ts'
import * as header from '../../record/header.ts'
import type { ReadLimits } from '../cache/log-read.ts'
import { scanFile } from '../segment/batch-scan.ts'
import { SegmentBuilder } from '../segment/segment-builder.ts'
import { SectionKind, sectionOf } from '../segment/segment-format.ts'
import type { Segment } from '../segment/segment.ts'
import type { SparseIndex } from '../segment/sparse-index.ts'
import type { Lineage } from '../state/lineage.ts'
import { intactRuns } from './intact-runs.ts'

/** The log of a segment. */
export interface SalvagedLog {
  readonly host: { readonly crypto: Crypto }
  readonly state: { readonly lineage: Lineage }
}

/** The offsets from a requested one up to `to`, exclusive. */
export interface Piece {
  readonly to: number
  /** All batches of these offsets, or null if they are lost. Compaction may have left none. */
  readonly batches: Uint8Array | null
}

/** An index and the part of the segment that it covers. */
interface Layout {
  readonly index: SparseIndex
  readonly dataLength: number
  readonly endOffset: number
}

/** The layouts of segments whose stored index is damaged. */
const rebuiltLayouts = new WeakMap<Segment, Layout>()

/** Returns the piece at offset `from`, and the bytes of the file that were examined for it. */
export async function salvage(
  log: SalvagedLog,
  segment: Segment,
  from: number,
): Promise<Piece & { readonly range: FileRange }> {
  assert(from >= segment.base, 'A salvaged offset is not before its segment')
  assert(from < segment.end, 'A salvaged offset is not after its segment')
  const { crypto } = log.host
  const { index, dataLength, endOffset } = await layoutOf(crypto, segment)
  if (from >= endOffset) {
    return { to: segment.end, batches: null, range: { from: dataLength, to: segment.dataLength } }
  }
  const entry = index.floor(offset(from))
  if (entry < 0) return { to: endOffset, batches: new Uint8Array(0), range: { from: 0, to: 0 } }
  // The index of an active segment may have grown since its length was taken.
  const range = { from: index.positionAt(entry), to: index.endOf(entry, dataLength) }
  const interval = {
    from: index.offsetAt(entry),
    to: entry + 1 < index.length ? index.offsetAt(entry + 1) : endOffset,
    prefixCrc: segment.isCompacted ? index.prefixCrcAt(entry) : null,
    bytes: await segment.bytes.salvage(range),
  }
  const run = intactRuns(crypto, interval, log.state.lineage).find(({ to }) => to > from)
  if (run === undefined || run.from > from)
    return { to: run?.from ?? interval.to, batches: null, range }
  let { start } = run
  while (start < run.end && header.uncheckedNextOffset(interval.bytes, start) <= from)
    start += header.batchLength(interval.bytes, start)
  return { to: run.to, batches: interval.bytes.subarray(start, run.end), range }
}

/** Returns the first lost offset of a segment, or its end. */
export async function intactEnd(log: SalvagedLog, segment: Segment): Promise<number> {
  let from: number = segment.base
  while (from < segment.end) {
    const piece = await salvage(log, segment, from)
    if (piece.batches === null) break
    from = piece.to
  }
  return from
}

/** Returns the first of `batches` that fit `limits`, and their end offset or -1. */
export function limitBatches(
  batches: Uint8Array,
  limits: ReadLimits,
): { readonly batches: Uint8Array; readonly nextOffset: number } {
  let end = 0
  let nextOffset = -1
  while (end < batches.length && header.uncheckedBaseOffset(batches, end) < limits.end) {
    const after = end + header.batchLength(batches, end)
    if (after > limits.maxBytes && !(end === 0 && limits.atLeastOne)) break
    nextOffset = header.uncheckedNextOffset(batches, end)
    end = after
  }
  return { batches: batches.subarray(0, end), nextOffset }
}

async function layoutOf(crypto: Crypto, segment: Segment): Promise<Layout> {
  const rebuilt = rebuiltLayouts.get(segment)
  if (rebuilt !== undefined) return rebuilt
  try {
    const index = await segment.loadIndex()
    return { index, dataLength: segment.dataLength, endOffset: segment.end }
  } catch (error) {
    if (!isDamage(error)) throw error
  }
  const layout = await rebuildLayout(crypto, segment)
  rebuiltLayouts.set(segment, layout)
  return layout
}

/** Indexes the batches up to the first damaged one. */
async function rebuildLayout(crypto: Crypto, segment: Segment): Promise<Layout> {
  const { base, end, dataLength, path, isCompacted: gaps, sealed } = segment
  const builder = new SegmentBuilder(base, crypto, sealed?.footer.indexInterval)
  const file = {
    path,
    direct: false,
    size: () => Promise.resolve(dataLength),
    read: async (at: number, into: Uint8Array): Promise<number> => {
      const to = Math.min(at + into.length, dataLength)
      into.set(await segment.bytes.salvage({ from: at, to }))
      return to - at
    },
  }
  const range = { from: 0, to: dataLength, nextOffset: base, epoch: leaderEpoch(-1), gaps }
  await scanFile(crypto, file, range, (bytes, at, length, position) => {
    const isNext = position === builder.dataLength && header.uncheckedNextOffset(bytes, at) <= end
    if (isNext) builder.append(bytes, at, length)
  })
  builder.settle()
  if (!gaps) return builder
  // The holes are proven only if the new index has the CRC of the lost one.
  const stored = sealed === null ? null : sectionOf(sealed.footer, SectionKind.index)
  const { index } = builder
  const isProven = stored?.crc === crypto.crc32c(index.entryBytes())
  return isProven
    ? { index, dataLength, endOffset: end }
    : { index, dataLength: 0, endOffset: base }
}
