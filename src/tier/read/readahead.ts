// Detects sequential readers and sizes their read-ahead. A reader is identified by the next offset
// it will request. Its second consecutive read opens a window of twice the read size, and each
// further read doubles the window up to a limit.
//
// Blocks are prefetched in multi-block requests to keep the request count low. When there are too
// many readers, the least recent is evicted and its blocks are dropped.
import type { Offset } from '../../base/units.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import type { BlockReader, SegmentLocation } from './block-reader.ts'
import type { Block } from './read-memory.ts'

/** Maximum tracked readers per partition. */
const STREAMS_MAX = 16
/** Maximum read-ahead window per reader, in blocks. */
export const WINDOW_MAX = 32
/** Blocks per request, if the window and the segment are large enough. */
const STRIDE = 8

/** The result of an archive read. */
export interface ColdBatches {
  readonly parts: readonly Uint8Array[]
  readonly bytes: number
  readonly nextOffset: Offset
  /** Position in the segment's data after the last batch. */
  readonly endPosition: number
  /** The blocks already read that contain or follow `endPosition`. The next read needs them. */
  readonly rest: readonly Block[]
  /** Releases all blocks of this read. */
  release(): void
}

/** Blocks `[from, to)` of a segment that were read ahead. */
interface PrefetchedRange {
  readonly place: SegmentLocation
  readonly from: number
  readonly to: number
}

/** The state of one sequential reader. */
interface Stream {
  /** Position of the next batch, or -1 at the start of a new segment. */
  readonly position: number
  readonly entry: SegmentEntry
  /** Read-ahead window in blocks. It is 0 after the first read. */
  readonly window: number
  readonly ahead: readonly PrefetchedRange[]
}

/** Reads ahead of one partition's readers. */
export class Readahead {
  readonly #blocks: BlockReader
  /** Readers by next offset, most recently active last. */
  readonly #streams = new Map<Offset, Stream>()

  constructor(blocks: BlockReader) {
    this.#blocks = blocks
  }

  /** The byte position of offset `from` in `entry` if a reader stopped there, otherwise -1. */
  position(entry: SegmentEntry, from: Offset): number {
    const stream = this.#streams.get(from)
    return stream !== undefined && stream.entry.nonce === entry.nonce ? stream.position : -1
  }

  /** Whether a reader stopped at `from`. */
  hasReaderAt(from: Offset): boolean {
    return this.#streams.has(from)
  }

  /** Records a read that started at `from` and prefetches. `following` lists the next segments. */
  recordRead(
    place: SegmentLocation,
    following: readonly SegmentLocation[],
    from: Offset,
    read: ColdBatches,
  ): void {
    const before = this.#streams.get(from)
    this.#streams.delete(from)
    const ended = read.nextOffset >= place.entry.end || read.endPosition >= place.entry.dataLength
    const places = ended ? following : [place, ...following]
    const current = places[0]
    if (current === undefined) return
    const blocksRead = Math.ceil(read.bytes / BLOCK_BYTES)
    const grown = before === undefined ? 0 : Math.max(before.window * 2, blocksRead * 2)
    const window = Math.min(grown, WINDOW_MAX)
    const other = this.#streams.get(read.nextOffset)
    // Another reader with a larger window is at the same offset. Keep its state.
    if (other !== undefined && other.window > window) return
    const ahead = window > 0 ? this.#keep(place, ended, read) : []
    const next = ended ? 0 : Math.floor(read.endPosition / BLOCK_BYTES) + read.rest.length
    ahead.push(...this.#prefetch(places, next, window, before?.ahead ?? []))
    this.#streams.delete(read.nextOffset)
    this.#streams.set(read.nextOffset, {
      position: ended ? -1 : read.endPosition,
      entry: current.entry,
      window,
      ahead,
    })
    for (const [offset, oldest] of this.#streams) {
      if (this.#streams.size <= STREAMS_MAX) break
      this.#streams.delete(offset)
      for (const { place: evicted, from: low, to: high } of oldest.ahead) {
        this.#blocks.dropReadAhead(evicted, low, high)
      }
    }
  }

  /** Buffers the blocks of this read that the next read needs. */
  #keep(
    place: SegmentLocation,
    ended: boolean,
    { endPosition, rest }: ColdBatches,
  ): PrefetchedRange[] {
    if (ended) return []
    const from = Math.floor(endPosition / BLOCK_BYTES)
    rest.forEach((block, i) => this.#blocks.keep(place, from + i, block))
    return [{ place, from, to: from + rest.length }]
  }

  /**
   * Prefetches `window` blocks, starting at block `first` of the first segment. `before` lists the
   * ranges already requested.
   */
  #prefetch(
    places: readonly SegmentLocation[],
    first: number,
    window: number,
    before: readonly PrefetchedRange[],
  ): PrefetchedRange[] {
    const stride = Math.max(Math.min(STRIDE, window, this.#blocks.aheadBlocksMax), 1)
    const ahead: PrefetchedRange[] = []
    let from = first
    let left = window
    for (const place of places) {
      const { length } = place.entry.blocks
      const known = before.findLast((range) => range.place.entry.nonce === place.entry.nonce)
      let to = Math.max(Math.min(known?.to ?? 0, length, from + left), from)
      // Renew the buffered blocks, because their reader is still active.
      if (to > from) this.#blocks.readAhead(place, from, to)
      left -= to - from
      while (to < length) {
        // Fold a short tail of the segment into the last request.
        const count = length - to <= stride * 1.5 ? length - to : stride
        if (count > left || !this.#blocks.readAhead(place, to, to + count)) break
        left -= count
        to += count
      }
      if (to > from) ahead.push({ place, from, to })
      if (to < length) break
      from = 0
    }
    return ahead
  }
}
