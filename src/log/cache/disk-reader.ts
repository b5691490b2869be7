// Reads batches from segment files with direct I/O and verifies them before returning them: the
// CRC, and the offset, epoch and magic that it leaves out.
//
// Reads use page-aligned windows from a separate memory budget, so a backfill never evicts the hot
// tail from the write cache. The next window is prefetched for sequential readers.
//
// Both concurrent reads and windows pinned by unsent responses are bounded. Above the second bound
// responses are copied, so that stalled consumers cannot hold all windows.
import { assert, must } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Offset } from '../../base/units.ts'
import { MiB, alignDown, alignUp } from '../../base/units.ts'
import { Semaphore } from '../../flow/semaphore.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { DIRECT_ALIGNMENT, pageAlignedMemory } from '../../ports/disk.ts'
import * as header from '../../record/header.ts'
import type { LogRead, ReadLimits } from './log-read.ts'
import { BATCH_BYTES_MAX } from '../segment/batch-check.ts'
import { fitsLineage, prefixCrc } from '../segment/batch-prefix.ts'
import type { Segment } from '../segment/segment.ts'
import type { SparseIndex } from '../segment/sparse-index.ts'
import type { Lineage } from '../state/lineage.ts'

/** Size of one read. */
const WINDOW_BYTES = MiB
/** Maximum number of queued reads. It exceeds the number of connections of a broker. */
const WAITING_MAX = 100_000

/** A read result with the file position at which the read ended. */
export interface DiskRead extends LogRead {
  readonly endPosition: number
}

/** Where a read begins, and what its batches are checked against. */
export interface ReadStart {
  /** A batch boundary. In a compacted segment, the start of an index interval. */
  readonly position: number
  /** The base offset of the batch there. In a compacted segment, a lower bound. */
  readonly offset: number
  readonly lineage: Lineage
  /** The index if the segment is compacted, or else null. */
  readonly sparse: SparseIndex | null
}

/** The progress of one read. */
interface Walk extends Pick<ReadStart, 'lineage' | 'sparse'> {
  readonly segment: Segment
  /** The end offset of the previous batch. */
  nextOffset: number
  /** The file position up to which `sparse` has confirmed the batch prefixes. */
  confirmedTo: number
}

interface Window {
  readonly key: string
  readonly memory: Uint8Array
  /** Position in the file of the first byte. */
  readonly from: number
  /** The readable length of the file when the read started. */
  readonly limit: number
  filled: number
  ready: Promise<void>
  pins: number
  /** Whether the window is allocated outside the budget and dropped after use. */
  readonly oversized: boolean
  usedAt: number
}

/** Serves the reads that miss the write cache. */
export class DiskReader {
  readonly #crypto: Crypto
  readonly #budget: number
  readonly #windows = new Map<string, Window>()
  readonly #idle: Uint8Array[] = []
  readonly #readSlots: Semaphore
  #allocated = 0
  /** Number of responses that pin a window. */
  #pinnedResponses = 0
  #uses = 0
  /** Bytes read from files, for metrics. */
  bytesRead = 0

  /** `budgetBytes` is the memory for windows. The minimum is four windows. */
  constructor(crypto: Crypto, budgetBytes: number) {
    this.#crypto = crypto
    this.#budget = Math.max(4, Math.floor(budgetBytes / WINDOW_BYTES))
    this.#readSlots = new Semaphore({ unitsMax: this.#budget >> 1, waitersMax: WAITING_MAX })
  }

  /**
   * Reads whole batches of `segment`, starting with the batch that contains `from`. `start` is at
   * or before that batch. Throws `corrupt` if a batch up to that one is damaged.
   */
  read(segment: Segment, start: ReadStart, from: Offset, limits: ReadLimits): Promise<DiskRead> {
    return this.#readSlots.with(1, () => this.#read(segment, start, from, limits))
  }

  async #read(
    segment: Segment,
    { position, offset: nextOffset, lineage, sparse }: ReadStart,
    from: Offset,
    limits: ReadLimits,
  ): Promise<DiskRead> {
    const walk: Walk = { segment, lineage, sparse, nextOffset, confirmedTo: position }
    let limit = segment.readableFromFile
    let next = position
    let size = WINDOW_BYTES
    for (;;) {
      const window = await this.#window(segment, next, size, limit)
      let at = next - window.from
      let span: number
      try {
        // Skip batches below the requested offset.
        span = this.#check(walk, window, at)
        while (span > 0 && header.uncheckedNextOffset(window.memory, at) <= from) {
          walk.nextOffset = header.uncheckedNextOffset(window.memory, at)
          at += span
          span = this.#check(walk, window, at)
        }
        if (span > 0) return this.#collect(walk, window, at, from, limits, limit)
      } catch (error) {
        this.#unpin(window)
        throw error
      }
      const before = { next, size, limit }
      next = window.from + at
      this.#unpin(window)
      if (next - span > limit || next >= limit) {
        // At least part of the batch is only in memory. Flush it, then read it.
        if (next >= segment.dataLength) return emptyAt(from, next)
        await segment.bytes.flush()
        limit = segment.readableFromFile
      }
      // Reread a batch that crosses the window's end from its start, in a window that fits it.
      size = Math.max(WINDOW_BYTES, alignUp(DIRECT_ALIGNMENT - span, DIRECT_ALIGNMENT))
      this.forget(segment.readKey, alignDown(next, DIRECT_ALIGNMENT))
      if (before.next === next && before.size >= size && before.limit === limit) {
        throw new OperatingError('corrupt', `Cannot read a batch at ${next} of ${segment.path}`)
      }
    }
  }

  #collect(
    walk: Walk,
    window: Window,
    start: number,
    from: Offset,
    limits: ReadLimits,
    limit: number,
  ): DiskRead {
    let end = start
    let nextOffset = from
    for (;;) {
      const span = this.#spanOf(walk, window, end)
      // Serve the batches before a corrupt one. The read that starts at it gets the error.
      if (!(span > 0) || header.uncheckedBaseOffset(window.memory, end) >= limits.end) break
      const exceedsLimit = end + span - start > limits.maxBytes
      if (exceedsLimit && !(end === start && limits.atLeastOne)) break
      nextOffset = walk.nextOffset = header.uncheckedNextOffset(window.memory, end)
      end += span
    }
    const endPosition = window.from + end
    if (end === start) {
      this.#unpin(window)
      return emptyAt(from, endPosition)
    }
    if (endPosition < limit) {
      const { segment, sparse } = walk
      this.#prefetch(
        segment,
        sparse?.positionAt(sparse.floorPosition(endPosition)) ?? endPosition,
        limit,
      )
    }
    const bytes = end - start
    const view = window.memory.subarray(start, end)
    if (this.#pinnedResponses >= this.#budget >> 2 && !window.oversized) {
      const copy = new Uint8Array(view)
      this.#unpin(window)
      return { parts: [copy], bytes, nextOffset, endPosition, release: () => undefined }
    }
    this.#pinnedResponses++
    const release = (): void => {
      this.#pinnedResponses--
      this.#unpin(window)
    }
    return { parts: [view], bytes, nextOffset, endPosition, release }
  }

  /** Like `#spanOf`, but throws `corrupt` for a damaged batch. */
  #check(walk: Walk, window: Window, at: number): number {
    const span = this.#spanOf(walk, window, at)
    if (Number.isNaN(span)) throw corrupt(walk.segment, window.from + at)
    return span
  }

  /**
   * Returns the length of the valid batch at `at`. Returns 0 at the window's end, the negated
   * length if the batch is incomplete, and NaN if it is corrupt.
   */
  #spanOf(walk: Walk, window: Window, at: number): number {
    if (at + header.HEADER_BYTES > window.filled)
      return at >= window.filled ? 0 : -header.HEADER_BYTES
    const { segment, sparse, lineage } = walk
    const position = window.from + at
    if (sparse === null) {
      if (header.uncheckedBaseOffset(window.memory, at) !== walk.nextOffset) return NaN
    } else if (position >= walk.confirmedTo) {
      const entry = sparse.floorPosition(position)
      const to = sparse.endOf(entry, segment.dataLength)
      const crc = prefixCrc(window.memory.subarray(0, window.filled), at, to - window.from)
      if (crc === null) return -header.HEADER_BYTES
      if (crc !== sparse.prefixCrcAt(entry)) return NaN
      walk.confirmedTo = to
    }
    const length = header.batchLength(window.memory, at)
    const lengthMax = Math.min(segment.dataLength - position, BATCH_BYTES_MAX)
    if (length < header.HEADER_BYTES || length > lengthMax) return NaN
    if (!fitsLineage(window.memory, at, lineage)) return NaN
    if (at + length > window.filled) return -length
    const body = window.memory.subarray(at + header.CRC_EXCLUDED_BYTES, at + length)
    return this.#crypto.crc32c(body) === header.crc(window.memory, at) ? length : NaN
  }

  async #window(segment: Segment, position: number, size: number, limit: number): Promise<Window> {
    const found = this.#find(segment, position, size, limit)
    if (found !== null) {
      found.pins++
      await this.#ready(found)
      return found
    }
    const window = this.#start(segment, position, size, limit)
    window.pins++
    await this.#ready(window)
    return window
  }

  async #ready(window: Window): Promise<void> {
    try {
      await window.ready
    } catch (error) {
      this.#drop(window)
      this.#unpin(window)
      throw error
    }
  }

  #find(segment: Segment, position: number, size: number, limit: number): Window | null {
    const from = alignDown(position, DIRECT_ALIGNMENT)
    const window = this.#windows.get(`${segment.readKey}:${from}`)
    if (window === undefined || window.memory.length < size) return null
    // The window is stale because the file has grown since its read started.
    if (window.limit < Math.min(limit, from + window.memory.length)) {
      this.#drop(window)
      return null
    }
    window.usedAt = ++this.#uses
    return window
  }

  #prefetch(segment: Segment, position: number, limit: number): void {
    if (this.#find(segment, position, 1, limit) !== null) return
    if (this.#allocated >= this.#budget && this.#idle.length === 0 && !this.#evictOne()) return
    const window = this.#start(segment, position, WINDOW_BYTES, limit)
    window.ready.catch(() => this.#drop(window))
  }

  #start(segment: Segment, position: number, size: number, limit: number): Window {
    const from = alignDown(position, DIRECT_ALIGNMENT)
    const oversized = size > WINDOW_BYTES
    const memory = oversized ? pageAlignedMemory(alignUp(size, 65536)) : this.#memory()
    const key = `${segment.readKey}:${from}`
    const window: Window = {
      key,
      memory,
      from,
      limit,
      filled: 0,
      ready: Promise.resolve(),
      pins: 0,
      oversized,
      usedAt: ++this.#uses,
    }
    if (!oversized) this.#windows.set(key, window)
    window.ready = (async (): Promise<void> => {
      const bytesRead = await segment.bytes.read(from, memory)
      window.filled = Math.min(bytesRead, limit - from)
      this.bytesRead += bytesRead
      assert(window.filled >= 0, 'A window begins inside the readable bytes')
    })()
    return window
  }

  #memory(): Uint8Array {
    const idle = this.#idle.pop()
    if (idle !== undefined) return idle
    if (this.#allocated >= this.#budget && this.#evictOne()) {
      return must(this.#idle.pop(), 'An evicted window leaves its memory')
    }
    // Responses pin few windows, so only the concurrent reads can exceed the budget.
    this.#allocated++
    return pageAlignedMemory(WINDOW_BYTES)
  }

  #evictOne(): boolean {
    let oldest: Window | null = null
    for (const window of this.#windows.values()) {
      if (window.pins > 0 || window.filled === 0) continue
      if (oldest === null || window.usedAt < oldest.usedAt) oldest = window
    }
    if (oldest === null) return false
    this.#windows.delete(oldest.key)
    this.#idle.push(oldest.memory)
    return true
  }

  #unpin(window: Window): void {
    assert(window.pins > 0, 'Only a pinned window is unpinned')
    window.pins--
    if (this.#windows.get(window.key) !== window && window.pins === 0 && !window.oversized) {
      this.#recycle(window.memory)
    }
  }

  /** Drops the file's window that starts at `from`, or all its windows if `from` is omitted. */
  forget(readKey: string, from?: number): void {
    if (from !== undefined) {
      const window = this.#windows.get(`${readKey}:${from}`)
      if (window !== undefined) this.#drop(window)
      return
    }
    for (const window of [...this.#windows.values()]) {
      if (window.key.startsWith(`${readKey}:`)) this.#drop(window)
    }
  }

  #drop(window: Window): void {
    if (this.#windows.get(window.key) !== window) return
    this.#windows.delete(window.key)
    if (window.pins === 0)
      void window.ready.catch(() => undefined).then(() => this.#recycle(window.memory))
  }

  #recycle(memory: Uint8Array): void {
    if (this.#allocated > this.#budget) this.#allocated--
    else this.#idle.push(memory)
  }

  /** Bytes of window memory, for metrics. */
  get memoryBytes(): number {
    return this.#allocated * WINDOW_BYTES
  }
}

const corrupt = (segment: Segment, position: number): OperatingError =>
  new OperatingError('corrupt', `Cannot read ${segment.path}: the batch at ${position} is damaged`)

const emptyAt = (from: Offset, endPosition: number): DiskRead => ({
  parts: [],
  bytes: 0,
  nextOffset: from,
  endPosition,
  release: () => undefined,
})
