// Scans stored batches and classifies any damage. Invalid bytes with no valid batch after them are
// a torn tail, which may be truncated. Invalid bytes followed by a valid batch are corruption,
// which must not be truncated.
//
// A batch's CRC excludes its first 21 bytes, so only the continuity checks protect them here. In a
// sealed segment the index's prefix CRCs cover them too. A record value that embeds batches with
// matching offsets can make a torn tail look like corruption. That error is safe, since it leads to
// a repair instead of data loss.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import { alignDown, alignUp, leaderEpoch, type LeaderEpoch, type Offset } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import {
  DIRECT_ALIGNMENT,
  pageAlignedPiece,
  type DiskFile,
  type FileRange,
} from '../../ports/disk.ts'
import {
  BATCH_BYTES_MAX,
  BatchFault,
  checkBatch,
  checkHeader,
  type Continuity,
} from './batch-check.ts'
import * as header from '../../record/header.ts'

/** Size of one read. */
const WINDOW_BYTES = 1 << 20
/** Maximum candidate bytes that one scan checksums while searching for a valid batch. */
const RESYNC_BYTES_MAX = 2 ** 30
/** A scan stops after this many gaps. */
const GAPS_MAX = 1_000
/** Maximum offset jump accepted when searching for the next valid batch. */
const RESYNC_OFFSETS_MAX = 2 ** 40

/** Called for every valid batch: `bytes[at, at + length)` is borrowed until it returns. */
export type BatchVisitor = (
  bytes: Uint8Array,
  at: number,
  length: number,
  /** Position of the batch in the file. */
  position: number,
) => void

/** A damaged range of a file. Valid batches follow it, unless the search hit its limits. */
export interface ScanGap {
  /** Bytes `[from, to)` that belong to no valid batch. */
  readonly from: number
  readonly to: number
  /**
   * The missing offsets `[fromOffset, toOffset)`. The two are equal if the end is unknown. With an
   * `epoch` fault, the damaged epoch may be in the preceding batch.
   */
  readonly fromOffset: Offset
  readonly toOffset: Offset
  readonly fault: BatchFault
}

/** The result of a scan. */
export interface ScanResult {
  /**
   * - `clean`: valid batches reach the limit, or only zeros follow them.
   * - `torn`: no valid batch follows the invalid bytes. Truncate at `end`.
   * - `corrupt`: valid batches follow the invalid bytes. See `gaps`.
   */
  readonly outcome: 'clean' | 'torn' | 'corrupt'
  /** Exclusive end in bytes of the last valid batch. */
  readonly end: number
  /** Exclusive end in bytes of the valid batches before the first fault; `end` unless corrupt. */
  readonly trustedEnd: number
  readonly nextOffset: Offset
  readonly epoch: LeaderEpoch
  readonly batches: number
  readonly gaps: readonly ScanGap[]
  /** The fault at `end` if the outcome is `torn`. Null if it is `clean`. */
  readonly fault: BatchFault | null
}

/** The byte range to scan, and the offset and epoch expected of its first batch. */
export interface ScanRange {
  /** Bytes `[from, to)` of the file; `from` is the first byte of a batch. */
  readonly from: number
  readonly to: number
  readonly nextOffset: Offset
  /** -1 when unknown. */
  readonly epoch: LeaderEpoch
  readonly gaps?: boolean
  readonly batchBytesMax?: number
  /** How far beyond a fault the scan looks for a valid batch. The default is the whole range. */
  readonly searchBytesMax?: number
}

/** Scans bytes that are in memory, as if they were a file whose position 0 is `bytes[0]`. */
export function scanBytes(
  crypto: Crypto,
  bytes: Uint8Array,
  range: ScanRange,
  visit: BatchVisitor,
): ScanResult {
  const to = Math.max(Math.min(range.to, bytes.length), range.from)
  const scan = new Scan(crypto, { ...range, to }, visit)
  const request = scan.run(bytes, 0, bytes.length, [])
  assert(request === null, 'A scan requests no bytes beyond its range')
  return scan.result()
}

/**
 * Scans a file in large reads, stopping at the end of the range or of the file. Uses 1 MiB of
 * memory, or the size of the largest batch if that is more. Reads are aligned for direct I/O.
 */
export async function scanFile(
  crypto: Crypto,
  file: Pick<DiskFile, 'path' | 'direct' | 'read' | 'size'>,
  range: ScanRange,
  visit: BatchVisitor,
): Promise<ScanResult> {
  const limit = Math.max(Math.min(range.to, await file.size()), range.from)
  const scan = new Scan(crypto, { ...range, to: limit }, visit)
  const memory = (size: number): Uint8Array =>
    file.direct ? pageAlignedPiece(alignUp(size, DIRECT_ALIGNMENT)) : new Uint8Array(size)
  const span = alignUp(limit - alignDown(range.from, DIRECT_ALIGNMENT), DIRECT_ALIGNMENT)
  let window = memory(Math.min(WINDOW_BYTES, Math.max(span, DIRECT_ALIGNMENT)))
  let request: ReadRequest | null = { from: range.from, least: 0 }
  while (request !== null) {
    const start = alignDown(request.from, DIRECT_ALIGNMENT)
    const room = alignUp(request.from - start + request.least, DIRECT_ALIGNMENT)
    if (room > window.length) window = memory(room)
    const damaged: FileRange[] = []
    const filled = start < limit ? await file.read(start, window, (at) => damaged.push(at)) : 0
    if (filled < Math.min(window.length, limit - start)) {
      throw new OperatingError('retry', `Cannot scan ${file.path}: it shrank to ${start + filled}`)
    }
    request = scan.run(window, start, filled, damaged)
  }
  return scan.result()
}

/** The bytes `[from, from + least)` that a scan needs next. They are within the file. */
interface ReadRequest {
  readonly from: number
  readonly least: number
}

/**
 * The state machine of one scan. The caller feeds it the windows of the file that it requests.
 *
 *   walk ──fault──▶ probe (the damaged batch's own length) ──no──▶ search (every byte) ──▶ done
 *    ▲                │ valid batch found                            │ valid batch found
 *    └────────────────┴──────────────────────────────────────────────┘
 */
class Scan {
  readonly #crypto: Crypto
  readonly #visit: BatchVisitor
  readonly #limit: number
  readonly #bytesMax: number
  readonly #searchBytesMax: number
  readonly #expect: Continuity
  /** The relaxed constraints on a batch after a fault. */
  readonly #afterFault: Continuity
  readonly #gaps: ScanGap[] = []
  #stage: 'walk' | 'probe' | 'search' = 'walk'
  /** Expected file position of the next batch. */
  #position: number
  /** Current file position of the search after a fault. */
  #searchPosition = 0
  #searchedBytes = 0
  #end: number
  #batches = 0
  #fault: BatchFault | null = null
  /** Whether all bytes seen since the fault are zero. */
  #zeros = true
  /** The ranges of the current window that failed authentication, relative to its start. */
  #damaged: readonly FileRange[] = []

  constructor(crypto: Crypto, range: ScanRange, visit: BatchVisitor) {
    this.#crypto = crypto
    this.#visit = visit
    this.#limit = range.to
    this.#bytesMax = range.batchBytesMax ?? BATCH_BYTES_MAX
    this.#searchBytesMax = range.searchBytesMax ?? Infinity
    const { nextOffset, epoch } = range
    // A scan starts at most 2^31 offsets after the segment's base offset.
    const offsetLimit = Math.min(nextOffset + 2 ** 31, Number.MAX_SAFE_INTEGER - 2 ** 32)
    this.#expect = { nextOffset, epoch, gaps: range.gaps === true, offsetLimit }
    this.#afterFault = { nextOffset, epoch: leaderEpoch(-1), gaps: true, offsetLimit }
    this.#position = range.from
    this.#end = range.from
  }

  /** Processes `bytes[0, filled)`, read at file position `start`. Returns null when done. */
  run(
    bytes: Uint8Array,
    start: number,
    filled: number,
    damaged: readonly FileRange[],
  ): ReadRequest | null {
    this.#damaged = damaged.map(({ from, to }) => ({ from: from - start, to: to - start }))
    const end = Math.min(filled, this.#limit - start)
    for (;;) {
      const step = this.#step(bytes, start, end)
      if (step !== 'continue') return step
    }
  }

  result(): ScanResult {
    const clean = this.#fault === null || this.#zeros
    return {
      outcome: this.#gaps.length > 0 ? 'corrupt' : clean ? 'clean' : 'torn',
      end: this.#end,
      trustedEnd: this.#gaps[0]?.from ?? this.#end,
      nextOffset: this.#expect.nextOffset,
      epoch: this.#expect.epoch,
      batches: this.#batches,
      gaps: this.#gaps,
      fault: clean ? null : this.#fault,
    }
  }

  #step(bytes: Uint8Array, start: number, end: number): ReadRequest | null | 'continue' {
    if (this.#stage === 'walk') return this.#walk(bytes, start, end)
    if (this.#stage === 'probe') return this.#probe(bytes, start, end)
    return this.#search(bytes, start, end)
  }

  /** Accepts batches until the window ends, the limit is reached or a batch is invalid. */
  #walk(bytes: Uint8Array, start: number, end: number): ReadRequest | null | 'continue' {
    while (this.#position < this.#limit) {
      const at = this.#position - start
      const outcome = this.#check(bytes, at, end, this.#expect)
      if (outcome > 0) {
        this.#accept(bytes, at, outcome)
        continue
      }
      const request =
        outcome === BatchFault.short ? this.#requestBatch(bytes, this.#position, start, end) : null
      if (request !== null) return request
      this.#fault = outcome as BatchFault
      this.#zeros = true
      const claimed = end - at < header.HEADER_BYTES ? 0 : header.batchLength(bytes, at)
      const isPlausible = claimed >= header.HEADER_BYTES && claimed <= this.#limit - this.#position
      this.#stage = isPlausible ? 'probe' : 'search'
      this.#searchPosition = isPlausible ? this.#position + claimed : this.#position
      return 'continue'
    }
    return null
  }

  /** Returns a batch's length or fault. Its CRC misses damage to bytes that were zeros anyway. */
  #check(bytes: Uint8Array, at: number, end: number, expect: Continuity): number {
    const length = checkBatch(this.#crypto, bytes, at, end, expect, this.#bytesMax)
    if (length < 0) return length
    for (const { from, to } of this.#damaged) {
      if (from < at + length && to > at) return BatchFault.crc
    }
    return length
  }

  #accept(bytes: Uint8Array, at: number, length: number): void {
    this.#visit(bytes, at, length, this.#position)
    this.#expect.nextOffset = header.uncheckedNextOffset(bytes, at)
    this.#expect.epoch = header.leaderEpoch(bytes, at)
    this.#position += length
    this.#end = this.#position
    this.#batches++
  }

  /**
   * Tries the position that the damaged batch's length field points to. This precedes the search,
   * so that batches embedded in record values are not mistaken for the log's own.
   */
  #probe(bytes: Uint8Array, start: number, end: number): ReadRequest | 'continue' | null {
    const at = this.#searchPosition - start
    if (this.#searchPosition < this.#limit) {
      const length = at > end ? BatchFault.short : this.#checkCandidate(bytes, at, end)
      if (length > 0) return this.#resume(bytes, at)
      if (length === BatchFault.short) {
        const request = this.#requestBatch(bytes, this.#searchPosition, start, end)
        if (request !== null) return request
      }
    }
    this.#stage = 'search'
    this.#searchPosition = this.#position
    return this.#position < start ? { from: this.#position, least: 0 } : 'continue'
  }

  /** Searches byte by byte for the next valid batch after a fault. */
  #search(bytes: Uint8Array, start: number, end: number): ReadRequest | null | 'continue' {
    while (this.#searchedBytes <= RESYNC_BYTES_MAX) {
      if (this.#searchPosition - this.#position > this.#searchBytesMax) return null
      const at = this.#searchPosition - start
      // The magic is at byte 16 of a batch, so a candidate starts 16 bytes before every 2.
      const magic = bytes.indexOf(2, at + header.Field.magic)
      const found = magic >= 0 && magic < end
      const next = found ? magic - header.Field.magic : Math.max(end - header.Field.magic, at)
      if (this.#zeros) this.#zeros = allZero(bytes, at, found ? magic : end)
      this.#searchPosition = start + next
      if (!found) {
        if (start + end >= this.#limit) return null
        return {
          from: this.#searchPosition,
          least: Math.min(64, this.#limit - this.#searchPosition),
        }
      }
      this.#zeros = false
      // Skip the faulty batch itself, which may be intact but misplaced.
      const self = this.#searchPosition === this.#position
      const length = self ? BatchFault.offset : this.#checkCandidate(bytes, next, end)
      if (length > 0) return this.#resume(bytes, next)
      if (length === BatchFault.short) {
        const request = this.#requestBatch(bytes, this.#searchPosition, start, end)
        if (request !== null) return request
      }
      this.#searchPosition++
    }
    // This many near misses cannot be chance. Report corruption to prevent truncation.
    this.#recordGap(this.#limit, this.#expect.nextOffset)
    return null
  }

  /** Requests the rest of the batch at `position`. Returns null if it extends past the limit. */
  #requestBatch(
    bytes: Uint8Array,
    position: number,
    start: number,
    end: number,
  ): ReadRequest | null {
    const at = position - start
    const lacksHeader = end - at < header.HEADER_BYTES
    const least = lacksHeader ? header.HEADER_BYTES : header.batchLength(bytes, at)
    return least <= this.#limit - position ? { from: position, least } : null
  }

  /**
   * Returns the length or the fault of a candidate batch after a fault. Ignores the epoch, because
   * one corrupt, too high epoch must not make all later batches look like a torn tail.
   */
  #checkCandidate(bytes: Uint8Array, at: number, end: number): number {
    this.#afterFault.nextOffset = this.#expect.nextOffset
    const fault = checkHeader(bytes, at, end, this.#afterFault, this.#bytesMax)
    if (fault < 0) return fault
    const ahead = header.uncheckedBaseOffset(bytes, at) - this.#expect.nextOffset
    if (ahead > RESYNC_OFFSETS_MAX) return BatchFault.offset
    this.#searchedBytes += header.batchLength(bytes, at)
    return this.#check(bytes, at, end, this.#afterFault)
  }

  /** Records the gap and resumes at the valid batch after it. */
  #resume(bytes: Uint8Array, at: number): 'continue' | null {
    const next = header.uncheckedBaseOffset(bytes, at)
    if (!this.#recordGap(this.#searchPosition, next)) return null
    this.#position = this.#searchPosition
    this.#expect.nextOffset = next
    this.#expect.epoch = header.leaderEpoch(bytes, at)
    this.#fault = null
    this.#stage = 'walk'
    return 'continue'
  }

  /** Records a gap. Returns whether the scan may continue. */
  #recordGap(to: number, toOffset: Offset): boolean {
    assert(this.#fault !== null, 'A gap begins with a fault')
    assert(to > this.#position, 'A gap is not empty')
    const fromOffset = this.#expect.nextOffset
    this.#gaps.push({ from: this.#position, to, fromOffset, toOffset, fault: this.#fault })
    return this.#gaps.length < GAPS_MAX
  }
}

/** True when `bytes[from, to)` are all zero. */
function allZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let i = from; i < to; i++) if (bytes[i] !== 0) return false
  return true
}
