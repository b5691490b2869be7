// The manifest entry of one archived segment. It holds enough to locate, read and verify any batch
// with one range request. An entry is encoded as varints followed by the block table.
import { FormatError } from '../../base/errors.ts'
import type { Reader } from '../../base/reader.ts'
import { leaderEpoch, offset, type LeaderEpoch, type Offset } from '../../base/units.ts'
import type { Writer } from '../../base/writer.ts'
import { segmentKey, type ArchiveIdentity } from '../keys.ts'
import { HASH_BYTES } from '../../log/segment/segment-hash.ts'
import { BLOCK_BYTES, BLOCK_ROW_BYTES, BlockTable } from './block-table.ts'

/** An archived segment. */
export interface SegmentEntry {
  /** Offsets `[base, end)` that are read from this object. */
  readonly base: Offset
  readonly end: Offset
  /**
   * First offset in the object, and part of its key. It is below `base` if a new leader's segment
   * overlaps offsets that were already archived.
   */
  readonly objectBase: Offset
  /** Epoch of the leader that wrote the object: part of its key. */
  readonly epoch: LeaderEpoch
  /** 16 hex digits: part of its key. */
  readonly nonce: string
  /** Part of its key. */
  readonly isEncrypted?: true
  /** Size of the object, before any encryption. */
  readonly objectBytes: number
  /** Size of the batch data, which starts at byte 0. */
  readonly dataLength: number
  readonly recordCount: number
  /** Span of the batches' timestamps in ms; both -1 when there is none. */
  readonly minTimestamp: number
  readonly maxTimestamp: number
  /** Whether its trailer lists aborted transactions. */
  readonly hasAborted: boolean
  /**
   * Last stable offset at the end of the segment. It equals `end` unless a transaction was open. No
   * later abort marker affects offsets below it.
   */
  readonly stable: Offset
  /** Root of the SHA-256 tree over its data. */
  readonly root: Uint8Array
  readonly blocks: BlockTable
}

const NONCE_BYTES = 8
const FLAG_ABORTED = 1
const FLAG_OPEN = 2
const FLAG_ENCRYPTED = 4
const FLAGS_KNOWN = FLAG_ABORTED | FLAG_OPEN | FLAG_ENCRYPTED
/** Maximum data size. Positions within a segment must fit in 32 bits. */
const DATA_BYTES_MAX = 2 ** 32

/** Key of the object that holds the segment of `entry`. */
export const entryKey = (identity: ArchiveIdentity, entry: SegmentEntry): string =>
  segmentKey(identity, { ...entry, base: entry.objectBase })

/** An upper bound on the encoded size of `entry`. */
export const entryBytesMax = (entry: SegmentEntry): number => 104 + entry.blocks.bytes.length

/**
 * A lower bound on the batch bytes at or after the entry's base, accurate to one block. Batches
 * below the base are read from another object.
 */
export function keptBytesMin({ base, objectBase, dataLength, blocks }: SegmentEntry): number {
  if (base === objectBase || blocks.length === 0) return dataLength
  const block = blocks.floor(base - objectBase)
  const isExact = blocks.deltaAt(block) === base - objectBase
  const at = isExact ? blocks.startAt(block) : blocks.startAfter(block, dataLength)
  return dataLength - Math.max(at, 0)
}

/** Writes `entry`. */
export function encodeEntry(to: Writer, entry: SegmentEntry): void {
  to.uvarlong(entry.base)
  to.uvarlong(entry.end - entry.base)
  to.uvarlong(entry.base - entry.objectBase)
  to.uvarint(entry.epoch)
  for (let i = 0; i < NONCE_BYTES; i++) {
    to.uint8(Number.parseInt(entry.nonce.substring(i * 2, i * 2 + 2), 16))
  }
  const hasOpen = entry.stable < entry.end
  to.uint8(
    (entry.hasAborted ? FLAG_ABORTED : 0) |
      (hasOpen ? FLAG_OPEN : 0) |
      (entry.isEncrypted === true ? FLAG_ENCRYPTED : 0),
  )
  if (hasOpen) to.uvarlong(entry.end - entry.stable)
  to.uvarlong(entry.objectBytes)
  to.uvarlong(entry.dataLength)
  to.uvarlong(entry.recordCount)
  to.varlong(entry.minTimestamp)
  to.varlong(entry.maxTimestamp)
  to.raw(entry.root)
  to.raw(entry.blocks.bytes)
}

/** Decodes an entry, whose block table is a view of the input. Throws FormatError if invalid. */
export function decodeEntry(from: Reader): SegmentEntry {
  const base = from.uvarlong()
  const end = base + from.uvarlong()
  if (!Number.isSafeInteger(end)) throw new FormatError('A segment entry has an invalid end offset')
  if (end === base) throw new FormatError('A segment entry has no offsets')
  const objectBase = base - from.uvarlong()
  if (objectBase < 0) throw new FormatError('A segment entry has a negative base offset')
  const epoch = from.uvarint()
  let nonce = ''
  for (let i = 0; i < NONCE_BYTES; i++) nonce += from.uint8().toString(16).padStart(2, '0')
  const flags = from.uint8()
  if ((flags & ~FLAGS_KNOWN) !== 0) throw new FormatError('A segment entry has unknown flags')
  const stable = (flags & FLAG_OPEN) === 0 ? end : end - from.uvarlong()
  if (stable < 0) throw new FormatError('A segment entry has a negative stable offset')
  const objectBytes = from.uvarlong()
  const dataLength = from.uvarlong()
  if (dataLength > DATA_BYTES_MAX || objectBytes < dataLength) {
    throw new FormatError('A segment entry has impossible sizes')
  }
  const recordCount = from.uvarlong()
  const minTimestamp = from.varlong()
  const maxTimestamp = from.varlong()
  const root = from.raw(HASH_BYTES)
  const blocks = new BlockTable(from.raw(Math.ceil(dataLength / BLOCK_BYTES) * BLOCK_ROW_BYTES))
  blocks.check(dataLength)
  return {
    base: offset(base),
    end: offset(end),
    objectBase: offset(objectBase),
    epoch: leaderEpoch(epoch),
    nonce,
    ...((flags & FLAG_ENCRYPTED) !== 0 && { isEncrypted: true }),
    objectBytes,
    dataLength,
    recordCount,
    minTimestamp,
    maxTimestamp,
    hasAborted: (flags & FLAG_ABORTED) !== 0,
    stable: offset(stable),
    root,
    blocks,
  }
}

/** Index of the last of `entries` (ascending) that begins at or below `at`; -1 when none does. */
export function floorEntry(entries: readonly { readonly base: number }[], at: number): number {
  let low = 0
  let high = entries.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((entries[middle] as { readonly base: number }).base <= at) low = middle + 1
    else high = middle
  }
  return low - 1
}
