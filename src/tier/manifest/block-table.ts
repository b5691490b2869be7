// The block table indexes an archived segment with one fixed-size row per 1 MiB of data. It lets a
// reader locate and verify any block from the manifest alone. Rows have the same layout in memory
// and in the manifest, so a lookup is a binary search without decoding.
//
//   hash      16   first 16 bytes of the block's SHA-256
//   position  u24  position in the block of the first batch that starts there; 0xffffff if none
//   delta     u32  that batch's offset minus the segment's base; the previous row's value if none
//   time      u48  largest timestamp of the batches that start in or before this block, minus
//                  the segment's smallest timestamp
//
// With these 29 bytes per block, one ranged request finds and verifies a record. The cost is that
// the head spills into pages after a few GiB. A read of old records fetches such a page once.
import { assert } from '../../base/assert.ts'
import { equalBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import { HASH_BLOCK_BYTES } from '../../log/segment/segment-hash.ts'

/** Size of a block. A segment's last block may be shorter. */
export const BLOCK_BYTES: number = HASH_BLOCK_BYTES
/** Length of the truncated block hash. */
export const BLOCK_HASH_BYTES = 16
/** Bytes of one row. */
export const BLOCK_ROW_BYTES = 29

const POSITION = 16
const DELTA = 19
const TIME = 23
const NO_BATCH = 0xffffff
const TIME_MAX = 2 ** 48 - 1

/** Rows of one segment: a view of bytes that belong to the manifest. */
export class BlockTable {
  /** The rows as they are stored. */
  readonly bytes: Uint8Array
  readonly #view: DataView

  /** Throws FormatError unless `bytes` are whole rows. */
  constructor(bytes: Uint8Array) {
    if (bytes.length % BLOCK_ROW_BYTES !== 0) throw new FormatError('A block table is cut short')
    this.bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  }

  /** Number of blocks. */
  get length(): number {
    return this.bytes.length / BLOCK_ROW_BYTES
  }

  /**
   * Throws FormatError unless the rows are plausible for `dataLength` bytes of batches. Readers
   * rely on the rows before they see any data.
   */
  check(dataLength: number): void {
    let delta = 0
    let time = 0
    for (let i = 0; i < this.length; i++) {
      const start = this.startAt(i)
      const isOutside = start >= Math.min((i + 1) * BLOCK_BYTES, dataLength)
      if (isOutside || (i === 0 && start !== 0)) {
        throw new FormatError('A block table has a batch outside of its block')
      }
      if (this.deltaAt(i) < delta || this.timeAt(i) < time) {
        throw new FormatError('A block table has rows out of order')
      }
      delta = this.deltaAt(i)
      time = this.timeAt(i)
    }
  }

  /** First bytes of the SHA-256 of block `i`: a borrowed view. */
  hashAt(i: number): Uint8Array {
    const at = this.#rowPosition(i)
    return this.bytes.subarray(at, at + BLOCK_HASH_BYTES)
  }

  /** Whether `sha256` matches the truncated hash of block `i`. */
  matchesHash(i: number, sha256: Uint8Array): boolean {
    return equalBytes(this.hashAt(i), sha256.subarray(0, BLOCK_HASH_BYTES))
  }

  /** Position in the data of the first batch that begins in block `i`; -1 when none does. */
  startAt(i: number): number {
    const at = this.#rowPosition(i)
    const inBlock = this.#view.getUint16(at + POSITION) * 256 + this.#view.getUint8(at + 18)
    return inBlock === NO_BATCH ? -1 : i * BLOCK_BYTES + inBlock
  }

  /** Offset of the first batch that starts in block `i`, relative to the segment's base. */
  deltaAt(i: number): number {
    return this.#view.getUint32(this.#rowPosition(i) + DELTA)
  }

  /**
   * Largest timestamp in blocks 0 to `i`, in ms after the segment's smallest. Returns Infinity if
   * the value overflowed the field.
   */
  timeAt(i: number): number {
    const at = this.#rowPosition(i) + TIME
    const delta = this.#view.getUint16(at) * 4294967296 + this.#view.getUint32(at + 2)
    return delta === TIME_MAX ? Infinity : delta
  }

  /** The last block in which a batch begins at or below `delta`; block 0 when none does. */
  floor(delta: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.deltaAt(middle) <= delta) low = middle + 1
      else high = middle
    }
    let i = Math.max(low - 1, 0)
    while (i > 0 && this.startAt(i) < 0) i--
    return i
  }

  /** The first block whose `timeAt` is at least `time`, or -1. */
  firstReaching(time: number): number {
    let low = 0
    let high = this.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.timeAt(middle) < time) low = middle + 1
      else high = middle
    }
    return low === this.length ? -1 : low
  }

  /** Position of the first batch that starts after block `i`, or `dataLength` if none does. */
  startAfter(i: number, dataLength: number): number {
    for (let next = i + 1; next < this.length; next++) {
      const start = this.startAt(next)
      if (start >= 0) return start
    }
    return dataLength
  }

  #rowPosition(i: number): number {
    assert(i >= 0, 'A block table has no negative row')
    assert(i < this.length, 'A block table has that row')
    return i * BLOCK_ROW_BYTES
  }
}

/** Builds a block table. Batches must be added in order. Hashes may arrive in any order. */
export class BlockTableBuilder {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #minTimestamp: number
  #next = 0
  #delta = 0
  #time = 0

  constructor(dataLength: number, minTimestamp: number) {
    const count = Math.ceil(dataLength / BLOCK_BYTES)
    this.#bytes = new Uint8Array(count * BLOCK_ROW_BYTES)
    this.#view = new DataView(this.#bytes.buffer)
    this.#minTimestamp = minTimestamp
  }

  /** Adds the batch at byte `position` of the data. Positions must increase. */
  batch(position: number, delta: number, maxTimestamp: number): void {
    const block = Math.floor(position / BLOCK_BYTES)
    assert(block >= this.#next - 1, 'Batches are added in order')
    if (block >= this.#next) {
      this.#fillUpTo(block)
      this.#setStart(block, position - block * BLOCK_BYTES)
      this.#delta = delta
      this.#view.setUint32(block * BLOCK_ROW_BYTES + DELTA, delta)
      this.#next = block + 1
    }
    const time = maxTimestamp - this.#minTimestamp
    if (time > this.#time) this.#time = Math.min(time, TIME_MAX)
    this.#setTime(block)
  }

  /** Stores the truncated hash of block `i`. */
  hash(i: number, sha256: Uint8Array): void {
    this.#bytes.set(sha256.subarray(0, BLOCK_HASH_BYTES), i * BLOCK_ROW_BYTES)
  }

  /** Returns the table. Call it after adding all batches and hashes. */
  finish(): BlockTable {
    this.#fillUpTo(this.#bytes.length / BLOCK_ROW_BYTES)
    return new BlockTable(this.#bytes)
  }

  /** Fills in blocks before `block` in which no batch begins. */
  #fillUpTo(block: number): void {
    for (; this.#next < block; this.#next++) {
      this.#setStart(this.#next, NO_BATCH)
      this.#view.setUint32(this.#next * BLOCK_ROW_BYTES + DELTA, this.#delta)
      this.#setTime(this.#next)
    }
  }

  #setStart(block: number, inBlock: number): void {
    const at = block * BLOCK_ROW_BYTES + POSITION
    this.#view.setUint16(at, inBlock >>> 8)
    this.#view.setUint8(at + 2, inBlock & 0xff)
  }

  #setTime(block: number): void {
    const at = block * BLOCK_ROW_BYTES + TIME
    this.#view.setUint16(at, Math.floor(this.#time / 4294967296))
    this.#view.setUint32(at + 2, this.#time >>> 0)
  }
}
