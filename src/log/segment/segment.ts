// One segment of a partition log, from its first batch to its removal. A segment owns its bytes and
// its in-memory index. While it is active, it maintains a sidecar that speeds up recovery. Sealing
// appends a trailer that makes the file self-describing.
//
//   active ──finish──▶ finishing ──seal──▶ sealed ──remove or retire──▶ removed
import { assert, must } from '../../base/assert.ts'
import type { Offset } from '../../base/units.ts'
import { KiB, offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import { AbortedList } from '../state/aborted.ts'
import { isAbsent } from '../store/directories.ts'
import type { LogHost, LogSettings, PartitionIdentity } from '../store/log-host.ts'
import { offsetName, partitionDirectory } from '../store/log-host.ts'
import type { PartitionState } from '../state/partition-state.ts'
import { SealedSegment, sealTrailer } from './sealed-segment.ts'
import { SegmentBuilder, type Packed } from './segment-builder.ts'
import { SegmentBytes } from '../cache/segment-bytes.ts'
import { openOrReplace, writeOrPad } from './lost-file.ts'
import { FOOTER_BYTES, decodeFooter } from './segment-format.ts'
import type { PreparedCheckpoint } from './segment-tail.ts'
import { SegmentTail } from './segment-tail.ts'
import type { SparseIndex } from './sparse-index.ts'
import { ReusableBytes } from '../recycling/reusable-bytes.ts'
import type { DiskFile } from '../../ports/disk.ts'
import { realLength } from '../../record/placeholder.ts'

/** Minimum data between two sidecar checkpoints. */
const TAIL_EVERY_BYTES = 256 * KiB

/** Counts the segments of this process, to distinguish segments with the same path. */
let segmentCount = 0

/** What the files of an unsealed segment hold once its bytes are flushed. */
export interface OpenContent {
  readonly base: Offset
  readonly dataLength: number
  readonly indexInterval: number
  /** A copy of the index entries. */
  readonly index: Uint8Array
  readonly sidecarBytes: number
}

/** A segment's data and metadata. */
export class Segment {
  readonly base: Offset
  readonly bytes: SegmentBytes
  aborted: AbortedList
  /** The segment's key in the read cache. It is unique within the process. */
  readonly readKey: string
  readonly reusable: ReusableBytes = new ReusableBytes()
  readonly #host: LogHost
  #builder: SegmentBuilder | null
  #sealed: SealedSegment | null
  #tail: SegmentTail | null = null
  /** A checkpoint that is being written to the sidecar. */
  #checkpointWrite: Promise<void> | null = null
  #trailer: Uint8Array | null = null
  #sealing: Promise<void> | null = null
  #trimming: Promise<void> | null = null
  #finalCheckpoint: Promise<void> | null = null
  /** Wall-clock time of the first append in ms, or -1 if empty. Used for time-based rolling. */
  firstAppendMs = -1
  /** Set if a later state was derived without the producers in this segment's trailer. */
  hidesProducers = false
  /** Until a repair, the transactions from this offset to the segment's end are not all known. */
  doubtFrom: number = Infinity
  #removed = false

  constructor(
    host: LogHost,
    init: {
      readonly base: Offset
      readonly bytes: SegmentBytes
      readonly aborted: AbortedList
      readonly builder: SegmentBuilder | null
      readonly sealed: SealedSegment | null
      readonly tail: SegmentTail | null
    },
  ) {
    assert(init.builder !== null || init.sealed !== null, 'A segment has a builder or is sealed')
    this.#host = host
    this.base = init.base
    this.bytes = init.bytes
    this.readKey = `${this.path}#${++segmentCount}`
    this.aborted = init.aborted
    this.#builder = init.builder
    this.#sealed = init.sealed
    this.#tail = init.tail
    if (init.builder !== null && init.builder.batchCount > 0)
      this.firstAppendMs = Math.max(init.builder.minTimestamp, 0)
  }

  /** Creates an empty active segment. The first flush creates its file. */
  static create(host: LogHost, identity: PartitionIdentity, base: Offset): Segment {
    return new Segment(host, {
      base,
      bytes: newBytes(host, identity, base),
      aborted: new AbortedList(),
      builder: new SegmentBuilder(base, host.crypto),
      sealed: null,
      tail: null,
    })
  }

  get sealed(): SealedSegment | null {
    return this.#sealed
  }

  /** Whether compaction wrote the segment, so that its offsets may skip. */
  get isCompacted(): boolean {
    return this.#sealed?.footer.compacted === true
  }

  /** The index while it is in memory; null for sealed segments that are not cached. */
  get index(): SparseIndex | null {
    return this.#builder?.index ?? null
  }

  /** Exclusive end of the segment's offsets. */
  get end(): Offset {
    return this.#builder?.endOffset ?? must(this.#sealed, 'sealed').footer.endOffset
  }

  /** Total size of the batches in bytes, excluding the trailer. */
  get dataLength(): number {
    return this.bytes.length
  }

  /** Set if the segment has placeholders. */
  get packed(): Packed | undefined {
    return this.#builder === null ? this.#sealed?.footer.packed : this.#builder.packed
  }

  /** Like `dataLength`, with the real size of each placeholder's batch. */
  get realLength(): number {
    return this.bytes.length + (this.packed?.extraBytes ?? 0)
  }

  /** Number of records. It can be 0 even if the segment contains batches. */
  get recordCount(): number {
    return this.#builder?.recordCount ?? must(this.#sealed, 'sealed').footer.recordCount
  }

  /** Largest timestamp of a record in ms; -1 when there is none. */
  get maxTimestamp(): number {
    return this.#builder?.maxTimestamp ?? must(this.#sealed, 'sealed').footer.maxTimestamp
  }

  /** Bytes after the last sidecar checkpoint, which recovery must scan. */
  get bytesSinceCheckpoint(): number {
    return this.bytes.length - (this.#tail?.dataLength ?? 0)
  }

  /** Number of flushed bytes, which can be read from the file. */
  get readableFromFile(): number {
    return this.bytes.flushed
  }

  get path(): string {
    return this.bytes.path
  }

  /** Whether the trailer has been computed. A finished segment accepts no more batches. */
  get finished(): boolean {
    return this.#trailer !== null || this.#sealed !== null
  }

  /** Describes a segment that is not sealed, for the scrubber. */
  openContent(): OpenContent {
    const builder = must(this.#builder, 'An unsealed segment has its builder')
    builder.settle()
    const { baseOffset: base, dataLength, indexInterval } = builder
    const index = new Uint8Array(builder.index.entryBytes())
    return { base, dataLength, indexInterval, index, sidecarBytes: this.#tail?.fileEnd ?? 0 }
  }

  /** Whether `batch` would exceed the segment's size or the range of its index. */
  isFullFor(batch: Uint8Array, { segmentBytes }: LogSettings): boolean {
    if (this.realLength + realLength(batch, 0) > segmentBytes) return true
    return this.end - this.base + header.lastOffsetDelta(batch, 0) >= 0x7fffffff
  }

  /** Whether `batch` comes too long after the first one. */
  isOldFor(batch: Uint8Array, { segmentMs }: LogSettings, nowMs: number): boolean {
    const first = this.firstAppendMs
    return (
      first >= 0 && Math.max(nowMs, header.uncheckedMaxTimestamp(batch, 0)) - first >= segmentMs
    )
  }

  /** Indexes a batch that was just appended to `bytes`. */
  indexBatch(batch: Uint8Array, nowMs: number): void {
    const builder = must(this.#builder, 'An active segment has its builder')
    if (this.firstAppendMs < 0) this.firstAppendMs = nowMs
    this.reusable.add(builder.dataLength, this.bytes.length)
    builder.append(batch, 0, batch.length)
    assert(builder.dataLength === this.bytes.length, 'The index covers all appended bytes')
  }

  /** Closes the segment for appends and computes its trailer from the current `state`. */
  finish(state: PartitionState, purgeLimit?: number): void {
    const builder = must(this.#builder, 'An active segment has its builder')
    assert(this.#trailer === null, 'A segment is finished once')
    this.bytes.finish()
    this.#trailer = new Uint8Array(
      sealTrailer(this.#host.crypto, {
        builder,
        aborted: this.aborted,
        lineage: state.lineage.slice(this.base, builder.endOffset),
        producers: state.producers,
        purgeLimit,
      }),
    )
  }

  /** Flushes the data, appends the trailer and syncs the file. */
  seal(): Promise<void> {
    assert(this.#trailer !== null, 'A segment is finished before it is sealed')
    this.#sealing ??= this.#sealOnce(this.#trailer).then(
      () => undefined,
      (error: unknown) => {
        this.#sealing = null
        throw error
      },
    )
    return this.#sealing
  }

  async #sealOnce(trailer: Uint8Array): Promise<void> {
    const { crypto, openFiles } = this.#host
    await this.bytes.flush()
    await this.#trimming?.catch(() => undefined)
    const size = this.bytes.length + trailer.length
    // The trailer is not block-aligned, so write it through a separate buffered handle.
    const open = (): Promise<DiskFile> => openOrReplace(this.#host, this.bytes, {})
    await openFiles.withFile(open, async (file) => {
      // Write the footer last, after a sync. A valid footer then implies a complete file.
      const footer = trailer.length - FOOTER_BYTES
      await writeOrPad(this.#host, file, this.bytes.length, trailer.subarray(0, footer))
      await file.truncate(size - FOOTER_BYTES)
      await file.sync()
      await file.writeBehind(size - FOOTER_BYTES, trailer.subarray(footer))
      await file.sync()
    })
    this.bytes.synced = this.bytes.length
    await this.#dropTail()
    const end = trailer.subarray(Math.max(0, trailer.length - 4096))
    assert(trailer.length >= FOOTER_BYTES, 'A trailer has a footer')
    this.#sealed = new SealedSegment(
      crypto,
      this.bytes.source(size),
      this.#host.indexes,
      decodeFooter(crypto, end, size),
    )
  }

  /** Removes the old bytes of a recycled file, as sealing does. No write may be in flight. */
  trim(): Promise<void> {
    if (this.finished) return Promise.resolve()
    return (this.#trimming = this.bytes.file.trim(this.bytes.flushed))
  }

  /** Makes all appends durable. Also writes a sidecar checkpoint if enough data has accumulated. */
  async persist(state: PartitionState): Promise<void> {
    if (this.#sealed !== null || this.#removed) return
    if (this.#trailer !== null) return this.seal()
    if (this.bytes.synced >= this.bytes.length) return
    if (this.bytes.length - (this.#tail?.dataLength ?? 0) < TAIL_EVERY_BYTES) {
      return this.bytes.sync()
    }
    await this.#checkpoint(state, 'open')
  }

  /** Writes a clean-close checkpoint, so that the next open has nothing to scan. */
  markEnd(state: PartitionState): Promise<void> {
    this.#finalCheckpoint = this.#markEnd(state)
    return this.#finalCheckpoint
  }

  async #markEnd(state: PartitionState): Promise<void> {
    if (this.#sealed !== null || this.bytes.length === 0) return
    await this.#checkpoint(state, 'closed')
    await this.#host.disk.syncDirectory(this.bytes.directory)
  }

  /** Syncs the data, then writes a checkpoint for it. Calls must not overlap. */
  async #checkpoint(state: PartitionState, close: 'closed' | 'open'): Promise<void> {
    const tail = (this.#tail ??= this.#newTail(state))
    // Capture the checkpoint before the sync, so that it covers only durable data.
    const checkpoint = tail.prepare(this.#tailParts(state), close)
    await this.bytes.sync()
    // A segment that was finished or removed during the sync needs no sidecar.
    if (this.#trailer !== null || this.#removed) return
    this.#checkpointWrite = this.#writeTail(tail, checkpoint, close)
    try {
      await this.#checkpointWrite.finally(() => {
        this.#checkpointWrite = null
      })
    } catch (error) {
      if (checkpoint.at === 0 || !isAbsent(error)) throw error
      // Someone has deleted the sidecar. A new one starts with a complete checkpoint.
      this.#tail = null
      if (this.#trailer === null && !this.#removed) await this.#checkpoint(state, close)
    }
  }

  async #writeTail(
    tail: SegmentTail,
    checkpoint: PreparedCheckpoint,
    close: 'closed' | 'open',
  ): Promise<void> {
    const { disk, openFiles, directories } = this.#host
    const path = tailPath(this.bytes.path)
    const open = async (): Promise<DiskFile> => {
      if (checkpoint.at > 0) return disk.open(path, { mode: 'write' })
      await disk.remove(path)
      return directories.within(this.bytes.directory, () => disk.open(path, { mode: 'create' }))
    }
    await openFiles.withFile(open, async (file) => {
      tail.write(file, checkpoint)
      if (close === 'closed') await file.sync()
    })
  }

  #newTail(state: PartitionState): SegmentTail {
    return SegmentTail.create({
      crypto: this.#host.crypto,
      baseOffset: this.base,
      producerLimits: state.producers.limits,
    })
  }

  #tailParts(state: PartitionState): {
    builder: SegmentBuilder
    aborted: AbortedList
    lineage: ReturnType<PartitionState['lineage']['slice']>
    producers: PartitionState['producers']
  } {
    const builder = must(this.#builder, 'An active segment has its builder')
    const lineage = state.lineage.slice(this.base, offset(Number.MAX_SAFE_INTEGER))
    return { builder, aborted: this.aborted, lineage, producers: state.producers }
  }

  async #dropTail(): Promise<void> {
    await this.#checkpointWrite?.catch(() => undefined)
    this.#tail = null
    await this.#host.disk.remove(tailPath(this.bytes.path))
  }

  /** Position and first offset of the index interval that contains `at`. */
  async intervalOf(at: Offset): Promise<{ readonly position: number; readonly offset: Offset }> {
    const index = await this.loadIndex()
    const entry = index.floor(at)
    if (entry < 0) return { position: 0, offset: this.base }
    return { position: index.positionAt(entry), offset: index.offsetAt(entry) }
  }

  /** The index, read from the file if it is not in memory. */
  async loadIndex(): Promise<SparseIndex> {
    if (this.#builder !== null) return this.#builder.index
    return (await must(this.#sealed, 'A segment without builder is sealed').load()).index
  }

  /** Releases a sealed segment's index if no bytes are cached, and closes its file if idle. */
  async releaseIdle(): Promise<void> {
    if (this.#sealed === null) return
    if (this.bytes.chunks.length === 0) this.#builder = null
    await this.bytes.closeIdleFile()
  }

  /** Whether the segment is being, or has been, deleted or replaced. */
  get removed(): boolean {
    return this.#removed
  }

  /** Closes a replaced segment without deleting files. Readers retry on its replacement. */
  async retire(): Promise<void> {
    this.#removed = true
    await this.close()
  }

  /** Closes the segment and removes its files. */
  async remove(): Promise<void> {
    this.#removed = true
    await this.close()
    await this.#host.disk.remove(this.bytes.path)
    await this.#host.disk.remove(tailPath(this.bytes.path))
  }

  /** Closes the files and releases memory. */
  async close(): Promise<void> {
    await this.bytes.close()
    await this.#sealing?.catch(() => undefined)
    await this.#finalCheckpoint?.catch(() => undefined)
    this.#sealed?.close()
    this.#host.forgetReads(this.readKey)
    await this.#checkpointWrite?.catch(() => undefined)
  }
}

/** Path of a segment's sidecar. */
export const tailPath = (segmentPath: string): string => `${segmentPath.slice(0, -4)}.tail`

/** Path of a segment file. */
export const segmentPath = (identity: PartitionIdentity, base: number): string =>
  `${partitionDirectory(identity)}/${offsetName(base)}.seg`

/** Creates the SegmentBytes of a new segment. */
function newBytes(host: LogHost, identity: PartitionIdentity, base: Offset): SegmentBytes {
  return new SegmentBytes(
    host,
    { directory: partitionDirectory(identity), path: segmentPath(identity, base) },
    { length: 0, synced: 0, exists: false, stub: null },
  )
}
