// Rebuilds the index and the producer state that a segment had at an earlier length. Appends keep
// no undo information, so that they stay fast. The state is instead replayed from the nearest
// snapshot: a sidecar checkpoint, the previous segment's trailer or the seed of a reset. Only the
// headers of cached batches are read. This module changes neither the log nor its files.
import { OperatingError, isDamage } from '../../base/errors.ts'
import { MiB, type Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import { isPlaceholder } from '../../record/placeholder.ts'
import type { SegmentBytes } from '../cache/segment-bytes.ts'
import { fitsLineage } from '../segment/batch-prefix.ts'
import { type Segment, tailPath } from '../segment/segment.ts'
import { SegmentBuilder } from '../segment/segment-builder.ts'
import { type LoadedTail, SegmentTail } from '../segment/segment-tail.ts'
import { AbortedList } from '../state/aborted.ts'
import type { Lineage } from '../state/lineage.ts'
import { PartitionState } from '../state/partition-state.ts'
import type { ProducerLimits, Producers } from '../state/producers.ts'
import type { LogHost } from '../store/log-host.ts'

/** Size of one read from the file. */
const WINDOW_BYTES = MiB
/** A walk yields to other work after this many batches. */
const BATCHES_PER_TURN = 8192

/** The state of a segment after its first batches. */
export interface SegmentPrefix {
  readonly builder: SegmentBuilder
  readonly aborted: AbortedList
  readonly tail: SegmentTail | null
  readonly producers: Producers
}

/** The producer state before a segment's first batch. It is loaded only without a checkpoint. */
export interface InitialProducers {
  readonly limits: ProducerLimits
  load(): Promise<Producers>
}

/** The store, and the lineage that the batches are checked against. */
export interface PrefixLog {
  readonly host: LogHost
  readonly lineage: Lineage
}

/** Returns the state after the batches that end at or below `end`. Throws `corrupt` on damage. */
export async function segmentPrefix(
  log: PrefixLog,
  segment: Segment,
  end: Offset,
  initial: InitialProducers,
): Promise<SegmentPrefix> {
  const { host } = log
  const sidecar = await readSidecar(log, segment, end, initial.limits)
  const checkpoint = sidecar?.checkpoint
  const builder = checkpoint?.builder ?? new SegmentBuilder(segment.base, host.crypto)
  const aborted = checkpoint?.aborted ?? new AbortedList()
  const state = new PartitionState(initial.limits.expirationMs)
  state.producers = checkpoint?.producers ?? (await initial.load())
  const nowMs = host.clock.wallMs()
  const range = { position: builder.dataLength, offset: builder.endOffset, end }
  await walk(log, segment.bytes, range, (batch, length) => {
    builder.append(batch, 0, length)
    state.apply(batch, 0, length, nowMs, aborted)
  })
  return { builder, aborted, tail: sidecar?.tail ?? null, producers: state.producers }
}

/** Reads the segment's checkpoints up to offset `end`. Returns null without a usable sidecar. */
async function readSidecar(
  log: PrefixLog,
  segment: Segment,
  end: Offset,
  producerLimits: ProducerLimits,
): Promise<LoadedTail | null> {
  if (segment.bytesSinceCheckpoint === segment.dataLength) return null
  const { host } = log
  const start = await segment.intervalOf(end)
  let { position } = start
  await walk(log, segment.bytes, { ...start, end }, (_, length) => (position += length))
  const options = { crypto: host.crypto, baseOffset: segment.base, producerLimits }
  try {
    return await host.openFiles.withFile(
      () => host.disk.open(tailPath(segment.path), { mode: 'read' }),
      (file) => SegmentTail.read(file, position, options),
    )
  } catch (error) {
    // A sidecar only saves time.
    if (isDamage(error) || (error instanceof OperatingError && error.kind === 'absent')) return null
    throw error
  }
}

/**
 * Visits the batches from the one at `position` and `offset` that end at or below offset `end`.
 * `batch` is borrowed. It may hold only the header, except for control batches.
 */
async function walk(
  { host, lineage }: PrefixLog,
  bytes: SegmentBytes,
  range: { readonly position: number; readonly offset: Offset; readonly end: Offset },
  visit: (batch: Uint8Array, length: number) => void,
): Promise<void> {
  const head = new Uint8Array(header.HEADER_BYTES)
  /** Bytes that were read ahead, starting at `at`. */
  let window: Uint8Array = new Uint8Array(0)
  let { position: at, offset: next } = range
  const read = (least: number): Promise<Uint8Array> =>
    bytes.salvage({ from: at, to: Math.min(bytes.length, at + Math.max(least, WINDOW_BYTES)) })
  for (let count = 1; at < bytes.length && next < range.end; count++) {
    if (count % BATCHES_PER_TURN === 0) await new Promise<void>((next) => host.clock.turn(next))
    if (bytes.length - at < head.length) throw damageError(bytes, at)
    const isCached = at >= bytes.cachedFrom
    if (isCached) bytes.copy(at, head)
    else if (window.length < head.length) window = await read(head.length)
    let batch = isCached ? head : window
    const length = header.batchLength(batch, 0)
    const isInPlace =
      header.uncheckedBaseOffset(batch, 0) === next && fitsLineage(batch, 0, lineage)
    if (!isInPlace) throw damageError(bytes, at)
    if (length < head.length || length > bytes.length - at) throw damageError(bytes, at)
    if (!isCached || header.isControl(batch, 0) || isPlaceholder(batch, 0)) {
      if (window.length < length) window = await read(length)
      batch = window
      const crc = host.crypto.crc32c(batch.subarray(header.CRC_EXCLUDED_BYTES, length))
      if (crc !== header.crc(batch, 0)) throw damageError(bytes, at)
    }
    next = header.uncheckedNextOffset(batch, 0)
    if (next > range.end) return
    visit(batch, length)
    at += length
    if (window.length > 0) window = window.subarray(length)
  }
  // A stub has fewer batches than offsets. To stop here would drop the others without a word.
  if (next < range.end) throw damageError(bytes, at)
}

const damageError = ({ path }: SegmentBytes, position: number): OperatingError =>
  new OperatingError('corrupt', `Cannot truncate ${path}: the batch at ${position} is damaged`)
