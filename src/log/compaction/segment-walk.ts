// Iterates over the batches of a sealed segment and verifies header, continuity and CRC as recovery
// does. It reads into a private buffer, so compaction evicts nothing from the shared caches. A
// damaged batch throws `corrupt`. Skipping it would make compaction delete its records.
import { assert } from '../../base/assert.ts'
import { crc32cRange } from '../../base/crc32c.ts'
import { OperatingError } from '../../base/errors.ts'
import { KiB, alignDown, alignUp, leaderEpoch } from '../../base/units.ts'
import { DIRECT_ALIGNMENT, pageAlignedMemory } from '../../ports/disk.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { fitsLineage } from '../segment/batch-prefix.ts'
import type { SparseIndex } from '../segment/sparse-index.ts'
import type { Segment } from '../segment/segment.ts'
import { BATCH_BYTES_MAX, BatchFault, batchFaultName, checkBatch } from '../segment/batch-check.ts'
import type { Continuity } from '../segment/batch-check.ts'
import * as header from '../../record/header.ts'

/** Size of one read, and the amount that compaction processes before it yields. */
export const WINDOW_BYTES: number = 64 * KiB

/** A read buffer that consecutive walks reuse. */
export class WalkMemory {
  #bytes: Uint8Array | null = null

  /** Returns at least `size` page-aligned bytes. Growing discards the previous buffer. */
  take(size: number): Uint8Array {
    if (this.#bytes === null || this.#bytes.length < size) {
      this.#bytes = pageAlignedMemory(alignUp(Math.max(size, WINDOW_BYTES), 64 * KiB))
    }
    return this.#bytes
  }
}

/** A cursor over a segment. The public fields describe the current batch. */
export class SegmentWalk {
  /** Borrowed until the next call to `next`. */
  bytes: Uint8Array = new Uint8Array(0)
  at = 0
  length = 0
  /** Bytes read from the file so far. */
  bytesRead = 0
  readonly #segment: Segment
  readonly #log: PartitionLog
  readonly #memory: WalkMemory
  readonly #expect: Continuity
  /** File positions of the next batch and of the window's first byte. */
  #next = 0
  #from = 0
  #filled = 0
  #size = WINDOW_BYTES
  /** The index of a compacted segment, the current interval and the CRC of its prefixes so far. */
  #sparse: SparseIndex | null = null
  #entry = 0
  #prefixCrc = 0

  constructor(log: PartitionLog, segment: Segment, memory: WalkMemory) {
    const { sealed, base } = segment
    assert(sealed !== null, 'Only a sealed segment is walked')
    this.#segment = segment
    this.#log = log
    this.#memory = memory
    this.#expect = {
      nextOffset: base,
      epoch: leaderEpoch(-1),
      gaps: sealed.footer.compacted,
      offsetLimit: sealed.footer.endOffset,
    }
  }

  /**
   * Moves to the next batch. Returns false at the end. Reports damage and throws `corrupt`. A
   * damaged offset in a compacted segment may be noticed only at the end of its index interval.
   */
  next(): Promise<boolean> {
    return this.#log.reading(this.#segment, 'compaction', this.#advance())
  }

  async #advance(): Promise<boolean> {
    const { dataLength, isCompacted } = this.#segment
    if (isCompacted) this.#sparse ??= await this.#segment.loadIndex()
    if (this.#next >= dataLength) {
      if (this.#next !== dataLength) throw this.#corrupt(BatchFault.short)
      return false
    }
    const length = this.#check()
    const outcome = length === BatchFault.short ? await this.#read() : length
    if (outcome < 0) throw this.#corrupt(outcome)
    const at = this.#next - this.#from
    this.bytes = this.#memory.take(0)
    this.at = at
    this.length = outcome
    const expect = this.#expect
    expect.nextOffset = header.uncheckedNextOffset(this.bytes, at)
    expect.epoch = header.leaderEpoch(this.bytes, at)
    if (expect.nextOffset > expect.offsetLimit) throw this.#corrupt(BatchFault.offset)
    if (!fitsLineage(this.bytes, at, this.#log.state.lineage)) throw this.#corrupt(BatchFault.epoch)
    this.#next += outcome
    if (this.#sparse !== null) this.#checkPrefixes(this.#sparse)
    return true
  }

  #checkPrefixes(index: SparseIndex): void {
    const { bytes, at } = this
    this.#prefixCrc = crc32cRange(bytes, at, at + header.CRC_EXCLUDED_BYTES, this.#prefixCrc)
    if (this.#next < index.endOf(this.#entry, this.#segment.dataLength)) return
    if (this.#prefixCrc !== index.prefixCrcAt(this.#entry++)) throw this.#corrupt(BatchFault.offset)
    this.#prefixCrc = 0
  }

  /** Exclusive end offset of the batches visited so far. */
  get nextOffset(): number {
    return this.#expect.nextOffset
  }

  #check(): number {
    const at = this.#next - this.#from
    if (at >= this.#filled) return BatchFault.short
    const bytes = this.#memory.take(0)
    return checkBatch(this.#log.host.crypto, bytes, at, this.#filled, this.#expect, BATCH_BYTES_MAX)
  }

  /** Refills the window at the next batch, growing it to fit. Returns the `checkBatch` result. */
  async #read(): Promise<number> {
    for (;;) {
      const size = this.#size
      const from = alignDown(this.#next, DIRECT_ALIGNMENT)
      const bytes = this.#memory.take(size)
      const remaining = alignUp(this.#segment.dataLength - from, DIRECT_ALIGNMENT)
      const bytesRead = await this.#segment.bytes.read(
        from,
        bytes.subarray(0, Math.min(size, remaining)),
      )
      this.bytesRead += bytesRead
      this.#from = from
      this.#filled = Math.min(bytesRead, this.#segment.dataLength - from)
      const outcome = this.#check()
      if (outcome !== BatchFault.short) return outcome
      const at = this.#next - from
      if (this.#filled - at < header.HEADER_BYTES) return outcome
      const needed = alignUp(at + header.batchLength(bytes, at), DIRECT_ALIGNMENT)
      if (needed <= size || needed > remaining) return outcome
      // Keep the larger size, because the batches of a segment tend to be similar.
      this.#size = needed
    }
  }

  #corrupt(fault: number): OperatingError {
    const { path } = this.#segment
    const reason = `the batch at ${this.#next} is damaged (${batchFaultName(fault)})`
    return new OperatingError('corrupt', `Cannot compact ${path}: ${reason}`)
  }
}
