// Builds ordinary segments from stored batches and their packs, without a broker. Damage costs
// only its own offsets: a batch whose records are lost stays without them, as after compaction, and
// offsets whose order is lost become a gap.
import { concatBytes } from '../../../base/bytes.ts'
import { crc32cRange } from '../../../base/crc32c.ts'
import { OperatingError, asError } from '../../../base/errors.ts'
import { MiB, type Offset } from '../../../base/units.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import { sealTrailer } from '../../../log/segment/sealed-segment.ts'
import { SegmentBuilder } from '../../../log/segment/segment-builder.ts'
import { SEGMENT_OFFSETS_MAX } from '../../../log/segment/sparse-index.ts'
import { AbortedList } from '../../../log/state/aborted.ts'
import type { PartitionState } from '../../../log/state/partition-state.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import { buildBatch } from '../../../record/builder.ts'
import { endTransactionMarker } from '../../../record/control.ts'
import * as header from '../../../record/header.ts'
import { realLength } from '../../../record/placeholder.ts'
import type { GapTools } from '../../../tier/bucket/offset-gap.ts'
import { abortOpen } from '../../../tier/repair/gaps.ts'
import { SplicedFile } from '../../../tier/upload/spliced-file.ts'
import { expand, isLoss } from './expand.ts'
import { batchesIn, type OrderPorts } from './order.ts'
import { holdsSpan, packKey, type PackSource, type Reading } from './pack.ts'

/** A segment is built in memory. */
const SEGMENT_BYTES = 16 * MiB
/** Whole packs are kept up to this size. Further ones are read in ranges. */
const CACHE_BYTES = 256 * MiB
/** The size that a pack counts with until it has arrived. */
const PACK_BYTES = 8 * MiB
const READS_MAX = 32

const { Field, HEADER_BYTES, LOG_OVERHEAD_BYTES } = header

/** The offsets `[from, to)`, whose records do not return. */
export interface Loss {
  readonly from: number
  readonly to: number
  readonly reason: string
}

/** The packs of one life in one store. */
export function packsOf({ store, crypto }: OrderPorts, restores: number): PackSource {
  const cache = new Map<string, Promise<Uint8Array | undefined>>()
  let cachedBytes = 0
  const load = async (key: string): Promise<Uint8Array | undefined> => {
    cachedBytes += PACK_BYTES
    // The other chunks of an encrypted pack are still readable in ranges.
    const found = await store.get(key).catch((error: unknown) => {
      if (!isLoss(error)) throw error
      return null
    })
    cachedBytes += (found?.bytes.length ?? 0) - PACK_BYTES
    return found?.bytes
  }
  return {
    has: (pack) => cache.has(packKey(restores, pack)),
    async read(span) {
      const { from, to } = span
      const key = packKey(restores, span)
      if (!cache.has(key) && cachedBytes < CACHE_BYTES) cache.set(key, load(key))
      const cached = (await cache.get(key))?.subarray(from, to)
      if (cached !== undefined && holdsSpan(crypto, span, cached)) return cached
      const found = await store.get(key, { range: { from, to } })
      if (found === null) throw new OperatingError('absent', `${key} is missing`)
      if (holdsSpan(crypto, span, found.bytes)) return found.bytes
      throw new OperatingError('corrupt', `${key} is damaged`)
    },
  }
}

/** Yields the stored batches of each segment. A hole ends a segment. */
export function* segmentsOf(batches: readonly Uint8Array[]): Generator<Uint8Array> {
  const run: Uint8Array[] = []
  let bytes = 0
  for (const batch of batches) {
    const offsets = header.nextOffset(batch, 0) - header.baseOffset(run[0] ?? batch, 0)
    const last = run.at(-1)
    const isFull = bytes >= SEGMENT_BYTES || offsets >= SEGMENT_OFFSETS_MAX
    if (last && (isFull || header.nextOffset(last, 0) < header.baseOffset(batch, 0))) {
      yield concatBytes(run.splice(0))
      bytes = 0
    }
    run.push(batch)
    bytes += realLength(batch, 0)
  }
  if (run.length > 0) yield concatBytes(run)
}

/** Like `expand`, but empties the batches whose records are lost. */
export async function expandIntact(
  packs: PackSource,
  stored: Uint8Array,
  reading: Reading,
): Promise<{ real: Uint8Array; losses: Loss[] }> {
  const attempt = (bytes: Uint8Array): Promise<Uint8Array | OperatingError> =>
    expand(packs, bytes, reading).catch((error: unknown) => {
      if (!isLoss(error)) throw error
      return error
    })
  const whole = await attempt(stored)
  if (whole instanceof Uint8Array) return { real: whole, losses: [] }
  const batches = batchesIn(stored)
  const losses: Loss[] = []
  await forEachConcurrent(batches.entries(), READS_MAX, async ([at, batch]) => {
    const result = await attempt(batch)
    batches[at] = result instanceof Uint8Array ? result : emptied(batch)
    if (result instanceof Uint8Array) return
    const cause = asError(result.cause ?? result).message
    const torn = header.isTransactional(batch, 0) ? '. The rest of their transaction stays' : ''
    const [from, to] = [header.baseOffset(batch, 0), header.nextOffset(batch, 0)]
    losses.push({ from, to, reason: cause + torn })
  })
  return { real: concatBytes(batches), losses: losses.sort((a, b) => a.from - b.from) }
}

/** A batch without its records. It keeps its producer, so sequences and transactions go on. */
function emptied(batch: Uint8Array): Uint8Array {
  const empty = new Uint8Array(batch.subarray(0, HEADER_BYTES)).fill(0, Field.recordCount)
  empty[Field.attributes + 1] = header.attributes(batch, 0) & ~header.Attribute.codecMask
  header.putInt32(empty, Field.length, HEADER_BYTES - LOG_OVERHEAD_BYTES)
  header.putInt32(empty, Field.crc, crc32cRange(empty, Field.attributes, HEADER_BYTES))
  return empty
}

/**
 * Returns a segment for the first offsets of a hole. The hole may have had the marker of any open
 * transaction. Those count as aborted, because no consumer may ever get an aborted record.
 */
export function holeSegment(
  tools: GapTools,
  state: PartitionState,
  hole: { readonly from: Offset; readonly to: number; readonly leaderEpoch: number },
): { file: SplicedFile; real: Uint8Array; loss: Loss } {
  const { from, leaderEpoch } = hole
  const to = Math.min(hole.to, from + SEGMENT_OFFSETS_MAX)
  const { producers } = state
  const open = producers.describe().filter(({ transactionStart }) => transactionStart >= 0)
  const names = open.map((one) => `producer ${one.producerId} from ${one.transactionStart}`)
  const reason = [
    'No order object has them',
    ...(producers.hasMarkers || open.length > 0 ? ['Transactions there may be torn'] : []),
    ...(open.length > 0 ? [`These earlier records count as aborted: ${names.join(', ')}`] : []),
  ].join('. ')
  // A hole without room for the markers hides the records like the gap of `tier skip`.
  const hasRoom = open.length <= to - from
  const aborted = hasRoom ? new AbortedList() : abortOpen(producers, from)
  const batches = (hasRoom ? open : []).map((one, at) => {
    const place = { baseOffset: from + at, leaderEpoch, timestampMs: -1 }
    const coordinatorEpoch = Math.max(one.coordinatorEpoch, 0)
    return endTransactionMarker({ ...one, ...place, coordinatorEpoch, outcome: 'abort' }, tools)
  })
  const baseOffset = from + batches.length
  const rest = { baseOffset, leaderEpoch, lastOffsetDelta: to - baseOffset - 1 }
  const real = concatBytes(baseOffset < to ? [...batches, buildBatch([], rest, tools)] : batches)
  return { file: sealed(tools.crypto, state, real, 0, aborted), real, loss: { from, to, reason } }
}

/** Applies real batches to `state`, and returns their sealed segment. */
export function sealed(
  crypto: Crypto,
  state: PartitionState,
  real: Uint8Array,
  nowMs: number,
  aborted: AbortedList = new AbortedList(),
): SplicedFile {
  const builder = new SegmentBuilder(header.baseOffset(real, 0), crypto)
  for (const batch of batchesIn(real)) {
    builder.append(batch, 0, batch.length)
    state.apply(batch, 0, batch.length, nowMs, aborted)
  }
  // This forgets the completed transactions.
  state.lastStable(builder.endOffset)
  const lineage = state.lineage.slice(builder.baseOffset, builder.endOffset)
  const trailer = sealTrailer(crypto, { builder, aborted, lineage, producers: state.producers })
  return new SplicedFile('a tail', [real, new Uint8Array(trailer)])
}
