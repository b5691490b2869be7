// Writes the compacted replacement for a group of segments to `<base>.cleaned`. The file has the
// format of a sealed segment. It is synced before it is renamed over the group's first segment. An
// unfinished file is always safe to delete.
import { assert, must } from '../../base/assert.ts'
import { MiB, leaderEpoch, offset } from '../../base/units.ts'
import type { LeaderEpoch, Offset } from '../../base/units.ts'
import type { DiskFile } from '../../ports/disk.ts'
import * as header from '../../record/header.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import type { LogHost, PartitionIdentity } from '../store/log-host.ts'
import { partitionDirectory } from '../store/log-host.ts'
import { Segment, segmentPath } from '../segment/segment.ts'
import { SegmentBytes } from '../cache/segment-bytes.ts'
import { SealedSegment, sealTrailer, type SealInput } from '../segment/sealed-segment.ts'
import { SegmentBuilder } from '../segment/segment-builder.ts'
import { decodeFooter } from '../segment/segment-format.ts'
import { AbortedList } from '../state/aborted.ts'
import { Lineage } from '../state/lineage.ts'
import { markerOf } from '../state/marker.ts'
import { PRODUCERS_MAX } from '../state/partition-state.ts'

/** Size of the write buffer. */
const BUFFER_BYTES: number = MiB / 2

/** File name suffix until the rename. */
const SUFFIX = '.cleaned'

/** Whether `name` is the temporary file of an unfinished compaction. */
export const isUnfinished = (name: string): boolean => /^\d{20}\.cleaned$/.test(name)

/** A compacted segment that is being written. Not safe for concurrent use. */
export class CleanedFile {
  readonly path: string
  /** The final path of the file. */
  readonly target: string
  /** Bytes written so far. */
  bytesWritten = 0
  readonly #log: PartitionLog
  readonly #host: LogHost
  readonly #identity: PartitionIdentity
  readonly #sources: readonly Segment[]
  readonly #builder: SegmentBuilder
  /** The offsets of the abort markers in the file. */
  readonly #aborts = new Set<number>()
  #file: DiskFile | null = null
  #buffer: Uint8Array = new Uint8Array(0)
  #filled = 0

  /** `sources` are the adjacent sealed segments to replace, oldest first. */
  constructor(log: PartitionLog, sources: readonly Segment[]) {
    const { host, identity } = log
    this.#log = log
    const { base } = must(sources[0], 'A group has a segment')
    this.#host = host
    this.#identity = identity
    this.#sources = sources
    this.#builder = new SegmentBuilder(base, host.crypto)
    this.target = segmentPath(identity, base)
    this.path = this.target.replace(/\.seg$/, SUFFIX)
  }

  /** Exclusive end of the offsets that the file covers. */
  get end(): Offset {
    return must(this.#sources.at(-1), 'A group has a segment').end
  }

  /** Creates the empty file. */
  async begin(): Promise<void> {
    await this.#log.leftovers.reclaim(this.path)
    await this.#host.disk.remove(this.path)
    this.#file = await this.#host.disk.open(this.path, { mode: 'create' })
    this.#buffer = new Uint8Array(BUFFER_BYTES)
  }

  /** Adds one whole batch, which is copied. */
  async append(batch: Uint8Array): Promise<void> {
    this.#builder.append(batch, 0, batch.length)
    if (header.isControl(batch, 0) && markerOf(batch, 0, batch.length)?.commit === false)
      this.#aborts.add(header.uncheckedBaseOffset(batch, 0))
    if (this.#filled + batch.length > BUFFER_BYTES) await this.#flush()
    if (batch.length > BUFFER_BYTES) return this.#write(new Uint8Array(batch))
    this.#buffer.set(batch, this.#filled)
    this.#filled += batch.length
  }

  async #flush(): Promise<void> {
    if (this.#filled === 0) return
    const buffered = this.#buffer.subarray(0, this.#filled)
    this.#filled = 0
    await this.#write(buffered)
  }

  async #write(bytes: Uint8Array): Promise<void> {
    const at = this.bytesWritten
    this.bytesWritten += bytes.length
    await must(this.#file, 'The cleaned file is open').writeBehind(at, bytes)
  }

  /**
   * Seals and syncs the file, whose round has mapped the keys below `mapEnd`. The returned segment
   * is readable after the rename to `target`.
   */
  async finish(mapEnd: number): Promise<Segment> {
    const cleanedTo = offset(Math.min(mapEnd, this.end))
    const { aborted, lineage, maxEpoch } = await this.#mergeTrailers()
    const last = must(this.#sources.at(-1), 'A last source')
    const limits = { producersMax: PRODUCERS_MAX, expirationMs: Number.MAX_SAFE_INTEGER }
    const reading = must(last.sealed, 'A sealed source').producers(limits)
    return this.seal({
      aborted,
      lineage,
      producers: await this.#log.reading(last, 'compaction', reading),
      compacted: { endOffset: this.end, cleanedTo, maxEpoch },
      purgeLimit: Math.max(mapEnd, this.#log.purgeOffset.value),
    })
  }

  /** Like `finish`, with a trailer that does not come from the sources. */
  async seal(input: Omit<SealInput, 'builder'>): Promise<Segment> {
    await this.#flush()
    const dataLength = this.bytesWritten
    // Without its marker, an aborted transaction would also hide its producer's later records.
    const aborted = new AbortedList()
    for (const span of input.aborted.spans)
      if (this.#aborts.has(span.lastOffset)) aborted.push(span)
    const trailer = sealTrailer(this.#host.crypto, { ...input, aborted, builder: this.#builder })
    await this.#write(new Uint8Array(trailer))
    const file = must(this.#file, 'The cleaned file is open')
    await file.sync()
    await this.#close()
    assert(this.#builder.dataLength === dataLength, 'The index covers all written bytes')
    return this.#segment(trailer, aborted)
  }

  #segment(trailer: Uint8Array, aborted: AbortedList): Segment {
    const { crypto, indexes } = this.#host
    const length = this.#builder.dataLength
    const size = length + trailer.length
    const bytes = new SegmentBytes(
      this.#host,
      { directory: partitionDirectory(this.#identity), path: this.target },
      { length, synced: length, exists: true, stub: null },
    )
    const footer = decodeFooter(crypto, trailer.subarray(-4096), size)
    return new Segment(this.#host, {
      base: this.#builder.baseOffset,
      bytes,
      aborted,
      builder: null,
      sealed: new SealedSegment(crypto, bytes.source(size), indexes, footer),
      tail: null,
    })
  }

  /** Merges the aborted transactions and leader epochs of the source segments. */
  async #mergeTrailers(): Promise<{
    readonly aborted: AbortedList
    readonly lineage: Lineage
    readonly maxEpoch: LeaderEpoch
  }> {
    const aborted = new AbortedList()
    const lineage = new Lineage()
    let maxEpoch = leaderEpoch(-1)
    for (const source of this.#sources) {
      const sealed = must(source.sealed, 'A sealed source')
      for (const span of source.aborted.spans) aborted.push(span)
      const epochs = await this.#log.reading(source, 'compaction', sealed.lineage())
      for (const { epoch, start } of epochs.entries()) {
        if (epoch > (lineage.latestEpoch ?? -1)) lineage.append(epoch, start)
      }
      maxEpoch = leaderEpoch(Math.max(maxEpoch, sealed.footer.maxEpoch))
    }
    return { aborted, lineage, maxEpoch }
  }

  async #close(): Promise<void> {
    const file = this.#file
    this.#file = null
    this.#buffer = new Uint8Array(0)
    await file?.close()
  }

  /** Closes and deletes the temporary file. Has no effect after the rename. */
  async discard(): Promise<void> {
    try {
      await this.#close().finally(() => this.#host.disk.remove(this.path))
    } catch (error) {
      this.#log.leftovers.addTemporary(this.path, error)
      throw error
    }
  }
}
