// Opens the segment files of one partition in offset order. A sealed segment is opened by its
// footer. An unsealed segment is restored from its last checkpoint and scanned from there.
//
// The opener also rebuilds the partition state. It merges the leader epochs of all segments and
// loads the producers from the latest snapshot. Bytes after the last valid batch are reported but
// not truncated, because only the caller knows whether records are missing.
import { must } from '../../base/assert.ts'
import { FormatError, OperatingError, isDamage } from '../../base/errors.ts'
import { MiB, leaderEpoch, offset, type Offset } from '../../base/units.ts'
import type { DiskFile } from '../../ports/disk.ts'
import { DIRECT_ALIGNMENT } from '../../ports/disk.ts'
import * as header from '../../record/header.ts'
import { SegmentBytes } from '../cache/segment-bytes.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'
import { Segment, segmentPath, tailPath } from '../segment/segment.ts'
import { checkBatch } from '../segment/batch-check.ts'
import { scanFile } from '../segment/batch-scan.ts'
import { SealedSegment } from '../segment/sealed-segment.ts'
import { SegmentBuilder } from '../segment/segment-builder.ts'
import { readEnd, readPartialBlock, tryDecodeFooter } from '../segment/segment-ends.ts'
import type { SegmentFooter } from '../segment/segment-format.ts'
import { SectionKind, sectionOf } from '../segment/segment-format.ts'
import { SegmentTail } from '../segment/segment-tail.ts'
import { AbortedList } from '../state/aborted.ts'
import type { Lineage } from '../state/lineage.ts'
import type { PartitionState } from '../state/partition-state.ts'
import { PRODUCERS_MAX } from '../state/partition-state.ts'
import type { Producers } from '../state/producers.ts'
import { setTransactions } from '../state/producer-rollback.ts'
import { doubt, doubtPath } from './doubt-file.ts'

/** Bytes of the section that holds an empty list of aborted transactions. */
const EMPTY_ABORTED_BYTES = 4

/** A range of missing offsets between valid batches of a segment. */
export interface Hole {
  readonly from: Offset
  readonly to: Offset
  /** End offset of the valid batches after the hole, or Infinity if unknown. */
  readonly end: number
}

/** A segment that was opened. */
export interface OpenedSegment {
  readonly segment: Segment
  /** Whether other bytes follow the valid batches. Truncate them before appending. */
  readonly hasExcess: boolean
  /** The first damaged or unwritten range that precedes valid batches, or null. */
  readonly hole: Hole | null
}

/** The size and footer of a segment file. */
interface SegmentEnd {
  readonly size: number
  /** Null when it was not sealed. */
  readonly footer: SegmentFooter | null
}

/** Number of footers to prefetch, so that startup does not wait for each file in turn. */
const FOOTER_PREFETCH = 32

/** A recycled file ends in up to a whole segment of old batches. Searching them all is slow. */
const RECYCLED_SEARCH = { searchBytesMax: 16 * MiB }

/** Opens one partition's segments. */
export class SegmentOpener {
  readonly #host: LogHost
  readonly #identity: PartitionIdentity
  readonly #state: PartitionState
  /** Names in the partition's directory when it was listed. */
  readonly #names: ReadonlySet<string>
  /** Prefetched footers, keyed by base offset. */
  readonly #ends = new Map<Offset, Promise<SegmentEnd>>()
  /** The last offset of each leader epoch in the files of the unsealed segments. */
  readonly lastOffsets: Map<number, Offset> = new Map()
  #first = true
  /** The last sealed segment, until its producer snapshot is loaded or superseded. */
  #snapshot: Segment | null = null
  /** The stubs since the last snapshot. A later snapshot on disk has their producers. */
  #stubs: Segment[] = []
  /** The segments that need a repair, with the reasons. */
  readonly damaged: Map<Segment, string> = new Map()

  constructor(
    host: LogHost,
    identity: PartitionIdentity,
    state: PartitionState,
    names: readonly string[],
  ) {
    this.#host = host
    this.#identity = identity
    this.#state = state
    this.#names = new Set(names)
  }

  /**
   * Opens the segment at `base`. `pending` lists all unopened segments, starting with `base`. All
   * earlier segments must already be open.
   */
  async open(base: Offset, pending: readonly Offset[]): Promise<OpenedSegment> {
    for (let i = 0; i < pending.length && i < FOOTER_PREFETCH; i++)
      void this.#end(must(pending[i], 'a base'))
    const { size, footer } = await this.#end(base)
    this.#ends.delete(base)
    if (footer === null) return this.#openUnsealed(base, size)
    if (footer.baseOffset !== base) {
      const path = segmentPath(this.#identity, base)
      throw new OperatingError('corrupt', `Cannot open ${path}: it holds another segment`)
    }
    return { segment: await this.#openSealed(base, size, footer), hasExcess: false, hole: null }
  }

  /** Exclusive end of the sealed segment that begins at `base`; null when it is not sealed. */
  async endOf(base: Offset): Promise<Offset | null> {
    return (await this.footerOf(base))?.endOffset ?? null
  }

  /** The footer of the segment that begins at `base`; null when it has none that is readable. */
  async footerOf(base: Offset): Promise<SegmentFooter | null> {
    const end = await this.#end(base).catch((error: unknown) => {
      if (!isDamage(error)) throw error
    })
    this.#ends.delete(base)
    return end?.footer ?? null
  }

  #end(base: Offset): Promise<SegmentEnd> {
    let end = this.#ends.get(base)
    if (end === undefined) {
      end = this.#readEnd(base)
      // `open` reports the error. Avoid an unhandled rejection if the segment is never opened.
      end.catch(() => undefined)
      this.#ends.set(base, end)
    }
    return end
  }

  async #readEnd(base: Offset): Promise<SegmentEnd> {
    const { disk, crypto, openFiles } = this.#host
    const path = segmentPath(this.#identity, base)
    const open = (): Promise<DiskFile> => disk.open(path, { mode: 'read', direct: true })
    return openFiles.withFile(open, async (file) => {
      const size = await file.size()
      if (size === 0) return { size, footer: null }
      return { size, footer: tryDecodeFooter(crypto, await readEnd(file, size), size) }
    })
  }

  /** Loads the producers from the last sealed segment, unless a later snapshot superseded them. */
  async loadProducers(): Promise<void> {
    for (const stub of this.#stubs.splice(0)) {
      const { doubtFrom } = stub
      // A file would hide that the whole directory was lost, which the ledger has yet to record.
      if (this.#names.size > 0) await doubt(this.#host, stub)
      stub.doubtFrom = doubtFrom
      stub.hidesProducers = true
    }
    const segment = this.#snapshot
    if (segment === null) return
    this.#snapshot = null
    const producers = await this.#producersOf(segment)
    if (producers !== null) this.#state.producers = producers
    else setTransactions(this.#state.producers, [])
  }

  /** Reads the snapshot of a sealed segment. Returns null if it is damaged. */
  async #producersOf(segment: Segment): Promise<Producers | null> {
    const sealed = must(segment.sealed, 'A snapshot is in a sealed segment')
    const producers = await this.#section(segment, sealed.producers(this.#limits()))
    if (producers !== null) return producers
    segment.hidesProducers = true
    await doubt(this.#host, segment)
    return null
  }

  #has(path: string): boolean {
    return this.#names.has(path.slice(path.lastIndexOf('/') + 1))
  }

  /**
   * Forgets the open transactions, because a lost segment may have ended them. Returns the offset
   * from which outcomes are unknown. `partial` is the readable start of that segment.
   */
  async loseTransactions(base: Offset, partial: Segment | null): Promise<number> {
    await this.loadProducers()
    const { producers } = this.#state
    let from: number = producers.parts.open.firstUndecided() ?? base
    for (const { firstOffset } of partial?.aborted.spans ?? []) from = Math.min(from, firstOffset)
    setTransactions(producers, [])
    return Math.min(from, base)
  }

  /** Notes a stub. It hides producers only if a recovery has gone on without a later snapshot. */
  addStub(stub: Segment, reason: string): void {
    this.damaged.set(stub, reason)
    stub.hidesProducers = this.#has(doubtPath(stub.path))
    if (!stub.hidesProducers) this.#stubs.push(stub)
  }

  /** Returns null if a section is damaged. A repair derives it from the batches again. */
  #section<T>(segment: Segment, reading: Promise<T>): Promise<T | null> {
    return reading.catch((error: unknown) => {
      if (!isDamage(error)) throw error
      this.damaged.set(segment, error.message)
      return null
    })
  }

  async #openSealed(base: Offset, size: number, footer: SegmentFooter): Promise<Segment> {
    const host = this.#host
    const path = segmentPath(this.#identity, base)
    const bytes = new SegmentBytes(
      host,
      { directory: partitionDirectory(this.#identity), path },
      { length: footer.dataLength, synced: footer.dataLength, exists: true, stub: null },
    )
    const sealed = new SealedSegment(host.crypto, bytes.source(size), host.indexes, footer)
    const aborted = new AbortedList()
    const segment = new Segment(host, { base, bytes, aborted, sealed, builder: null, tail: null })
    const list = sectionOf(footer, SectionKind.aborted)
    if (list !== null && list.length > EMPTY_ABORTED_BYTES) {
      for (const span of (await sealed.load()).aborted.spans) aborted.push(span)
    }
    if (this.#first || footer.maxEpoch > (this.#state.lineage.latestEpoch ?? -1)) {
      // The ledger has the same epochs.
      const lineage = await this.#section(segment, sealed.lineage())
      if (lineage !== null) this.#mergeLineage(lineage)
    }
    const isRepaired = this.#has(doubtPath(path)) && (await this.#producersOf(segment)) !== null
    if (isRepaired) await host.disk.remove(doubtPath(path))
    this.#first = false
    this.#snapshot = segment
    this.#stubs = []
    return segment
  }

  #mergeLineage(lineage: Lineage): void {
    const known = this.#state.lineage
    for (const { epoch, start } of lineage.entries()) {
      if (epoch > (known.latestEpoch ?? -1)) known.append(epoch, start)
    }
  }

  #limits(): { producersMax: number; expirationMs: number } {
    const { expirationMs } = this.#state.producers.limits
    return { producersMax: PRODUCERS_MAX, expirationMs }
  }

  async #openUnsealed(base: Offset, fileSize: number): Promise<OpenedSegment> {
    const { disk, crypto, openFiles, stopFile } = this.#host
    // Ignore unsynced bytes. The stop file replays them.
    const synced = stopFile.syncedTo(this.#identity, base)
    const size = Math.min(fileSize, synced ?? fileSize)
    const path = segmentPath(this.#identity, base)
    const nowMs = this.#host.clock.wallMs()
    const loaded = await this.#loadTail(base, path, size)
    this.#first = false
    if (loaded.builder === null) await this.loadProducers()
    this.#snapshot = null
    this.#stubs = []
    const builder = loaded.builder ?? new SegmentBuilder(base, crypto)
    const aborted = loaded.aborted ?? new AbortedList()
    const checkpointed = builder.dataLength
    const noteEpoch = (): void => {
      if (builder.dataLength > 0)
        this.lastOffsets.set(builder.maxEpoch, offset(builder.endOffset - 1))
    }
    noteEpoch()
    let hole: Hole | null = null
    let hasExcess = false
    // An encrypted disk changes an empty file when it opens it for writing.
    const mode = size === 0 ? 'read' : 'write'
    const open = (): Promise<DiskFile> => disk.open(path, { mode, direct: true })
    const stub = await openFiles.withFile(open, async (file) => {
      // Scan even after a clean-close checkpoint, because the segment may have grown since.
      const range = {
        from: builder.dataLength,
        to: size,
        nextOffset: builder.endOffset,
        epoch: builder.maxEpoch,
        ...(this.#host.ledger.get(this.#identity).skipsJournal && RECYCLED_SEARCH),
      }
      let afterGap = false
      const result = await scanFile(crypto, file, range, (bytes, at, length, position) => {
        afterGap ||= position !== builder.dataLength
        if (afterGap) return
        builder.append(bytes, at, length)
        noteEpoch()
        this.#state.apply(bytes, at, length, nowMs, aborted)
      })
      if (result.outcome === 'corrupt') {
        const { fromOffset: from, toOffset: to } = must(
          result.gaps[0],
          'A corrupt scan names a gap',
        )
        hole = { from, to, end: result.nextOffset > from ? result.nextOffset : Infinity }
      }
      // Zero padding in the last block need not be truncated.
      hasExcess = result.outcome !== 'clean' || size - builder.dataLength >= DIRECT_ALIGNMENT
      return readPartialBlock(file, builder.dataLength)
    })
    // A damaged segment is shorter than `synced`. Replaying the stop file detects that gap.
    const length = builder.dataLength
    const isWhole = stub?.length === length && this.#holdsBatches(stub, base)
    const unverifiedTo = isWhole ? 0 : checkpointed
    const bytes = new SegmentBytes(
      this.#host,
      { directory: partitionDirectory(this.#identity), path },
      {
        length,
        synced: Math.min(synced ?? checkpointed, length),
        exists: true,
        stub,
        unverifiedTo,
      },
    )
    const init = { base, bytes, aborted, builder, sealed: null, tail: loaded.tail }
    return { segment: new Segment(this.#host, init), hasExcess, hole }
  }

  /** Whether `bytes` are the intact batches from `base` on. */
  #holdsBatches(bytes: Uint8Array, base: Offset): boolean {
    const next = { nextOffset: base, epoch: leaderEpoch(-1), gaps: false, offsetLimit: Infinity }
    for (let at = 0; at < bytes.length;) {
      const length = checkBatch(this.#host.crypto, bytes, at, bytes.length, next, bytes.length)
      const epoch = this.#state.lineage.epochAt(next.nextOffset)
      if (length < 0 || header.leaderEpoch(bytes, at) !== epoch) return false
      next.nextOffset = offset(header.uncheckedNextOffset(bytes, at))
      at += length
    }
    return true
  }

  async #loadTail(
    base: Offset,
    path: string,
    size: number,
  ): Promise<{
    readonly builder: SegmentBuilder | null
    readonly aborted: AbortedList | null
    readonly tail: SegmentTail | null
  }> {
    const { disk, crypto, openFiles } = this.#host
    const name = tailPath(path)
    const none = { builder: null, aborted: null, tail: null }
    if (!this.#has(name)) return none
    const options = { crypto, baseOffset: base, producerLimits: this.#limits() }
    const loaded = await openFiles
      .withFile(
        () => disk.open(name, { mode: 'write' }),
        (file) => SegmentTail.load(file, size, options),
      )
      .catch((error: unknown) => {
        if (error instanceof FormatError) return null
        throw error
      })
    // Ignore a sidecar of another version. It is optional, and the next checkpoint recreates it.
    if (loaded === null) return none
    const { tail, checkpoint } = loaded
    if (checkpoint === null) return { ...none, tail }
    this.#state.producers = checkpoint.producers
    const { builder, aborted, lineage } = checkpoint
    // A truncation may have removed epochs without touching the sidecar. The ledger has the rest.
    if (this.#host.ledger.get(this.#identity).generation > 0) {
      lineage.truncateFromEnd(builder.endOffset)
    }
    this.#mergeLineage(lineage)
    return { builder, aborted, tail }
  }
}
