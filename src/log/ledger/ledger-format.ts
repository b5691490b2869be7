// Encodes and decodes the ledger file, which is a sequence of blocks. Each block is written and
// synced on its own, so only the last one can be torn. The newest entry of a partition replaces the
// earlier ones. This module performs no I/O.
//
//   block: magic u32 · body length u32 · body crc u32 · entry…
//   entry: topic id · partition i32 · generation u32 · files u8 · ends u8 · { end i64 }… · lineage
//   · seed length u32 · [ base i64 · producers ] · change u8 · [ i64 · i64 ]
//
// Older versions must still read the file, so the newer fields travel in a trailer that looks like
// one more entry. It has the partition -1, which those versions drop. Its seed is used as follows:
//
//   base       the block's sequence number, which exposes a missing block
//   producers  0 u8 · { synced end i64 } for each entry of the block, in order
//              · { skips the journal u8 } for each entry, if any of them does
//
// For example, a block for two partitions has three entries, and its trailer has two synced ends.
// The zero byte keeps the seed from being empty, because a seed length of 0 means no seed.
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { offset, type Offset } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { Lineage } from '../state/lineage.ts'

/** The first four bytes of every block: "SLG1". */
export const LEDGER_MAGIC = 0x534c4731
const HEADER_BYTES = 12
const TRAILER = { topicId: '00000000-0000-0000-0000-000000000000', index: -1 }
const FILES = ['none', 'present', 'lost'] as const
const ChangeKind = { none: 0, truncate: 1, reset: 2 } as const

/** A change to a partition's files. Repeating it is harmless until the log accepts appends. */
export type FileChange =
  /** Keeps `position` bytes of the segment at `segmentBase` and deletes all later segments. */
  | { readonly kind: 'truncate'; readonly segmentBase: Offset; readonly position: number }
  /** Deletes all files and records the start offsets. */
  | { readonly kind: 'reset'; readonly logStart: Offset; readonly base: Offset }

/** The state of a partition that its segments do not hold. */
export interface LedgerEntry {
  readonly topicId: string
  readonly index: number
  /** Counts the events that revoke journal frames, such as truncations. Frames repeat it. */
  readonly generation: number
  /**
   * The offsets below which the frames of the preceding generations are still valid, oldest first.
   * Frames of even older generations are obsolete.
   */
  readonly validEnds: readonly Offset[]
  /** The epoch starts. They may be ahead of the durable batches. An open log shares this object. */
  readonly lineage: Lineage
  /** The encoded producer state at `base`, where the local log starts. See seeds.ts. */
  readonly seed: { readonly base: Offset; readonly producers: Uint8Array } | null
  /** A change that may be incomplete. Startup repeats it. */
  readonly change: FileChange | null
  /** Whether the partition has durable files. `lost` means that they were deleted externally. */
  readonly files: (typeof FILES)[number]
  /** The log is durable outside the journal up to this offset. A shorter log has lost records. */
  readonly syncedEnd: Offset
  /** Whether the log commits to its segments, so that bytes beyond `syncedEnd` may be torn. */
  readonly skipsJournal: boolean
}

/** The content of a ledger file. */
export interface LedgerFile {
  /** In write order. */
  readonly entries: LedgerEntry[]
  /** The length of the valid blocks. */
  readonly length: number
  /** The sequence number of the last block, or 0 if an older version wrote it. */
  readonly sequence: number
  /** The CRC of the valid blocks. */
  readonly digest: number
}

/** Returns the entry of a partition without history. */
export const emptyEntry = ({
  topicId,
  index,
}: Pick<LedgerEntry, 'topicId' | 'index'>): LedgerEntry => ({
  topicId,
  index,
  generation: 0,
  validEnds: [],
  lineage: new Lineage(),
  seed: null,
  change: null,
  files: 'none',
  syncedEnd: offset(0),
  skipsJournal: false,
})

/** Encodes one block. */
export function encodeLedgerBlock(
  crypto: Crypto,
  entries: readonly LedgerEntry[],
  sequence: number,
): Uint8Array {
  const to = new Writer(1024)
  to.uint32(LEDGER_MAGIC)
  to.uint32(0)
  to.uint32(0)
  const ends = new Writer(64)
  ends.uint8(0)
  for (const entry of entries) {
    encodeEntry(entry, to)
    ends.int64(entry.syncedEnd)
  }
  if (entries.some(({ skipsJournal }) => skipsJournal)) {
    for (const { skipsJournal } of entries) ends.uint8(Number(skipsJournal))
  }
  const seed = { base: offset(sequence), producers: ends.bytes() }
  encodeEntry({ ...emptyEntry(TRAILER), seed }, to)
  to.patchUint32(4, to.at - HEADER_BYTES)
  to.patchUint32(8, crypto.crc32c(to.bytes().subarray(HEADER_BYTES), LEDGER_MAGIC))
  return to.bytes()
}

function encodeEntry(entry: LedgerEntry, to: Writer): void {
  const { seed, change } = entry
  to.uuid(entry.topicId)
  to.int32(entry.index)
  to.uint32(entry.generation)
  to.uint8(FILES.indexOf(entry.files))
  to.uint8(entry.validEnds.length)
  for (const end of entry.validEnds) to.int64(end)
  entry.lineage.encode(to)
  to.uint32(seed?.producers.length ?? 0)
  if (seed !== null) {
    to.int64(seed.base)
    to.raw(seed.producers)
  }
  to.uint8(ChangeKind[change?.kind ?? 'none'])
  if (change === null) return
  to.int64(change.kind === 'truncate' ? change.segmentBase : change.logStart)
  to.int64(change.kind === 'truncate' ? change.position : change.base)
}

/** Decodes a ledger file. Throws FormatError on damage that a torn write cannot explain. */
export function decodeLedger(crypto: Crypto, bytes: Uint8Array): LedgerFile {
  const entries: LedgerEntry[] = []
  let length = 0
  let sequence = 0
  for (let body = bodyAt(crypto, bytes, 0); body !== null; body = bodyAt(crypto, bytes, length)) {
    const from = new Reader(body)
    const block: LedgerEntry[] = []
    while (from.left > 0) block.push(decodeEntry(from))
    const trailer = block.at(-1)?.index === TRAILER.index ? block.pop()?.seed : null
    const extra = trailer?.producers.subarray(1) ?? new Uint8Array(0)
    // The fields belong to these entries only if there is exactly one for each.
    const fits = extra.length === 8 * block.length || extra.length === 9 * block.length
    const ends = new Reader(extra)
    for (const [i, entry] of block.entries()) {
      // An older version may have copied a trailer to the middle of a block.
      if (entry.index === TRAILER.index) continue
      const skipsJournal = extra[8 * block.length + i] === 1
      entries.push(fits ? { ...entry, syncedEnd: decodeOffset(ends), skipsJournal } : entry)
    }
    const previous = sequence
    sequence = trailer?.base ?? 0
    if (previous > 0 && sequence > 0 && sequence !== previous + 1)
      throw new FormatError(`The ledger lacks a block before byte ${length}`)
    length += HEADER_BYTES + body.length
  }
  // The first block is never torn, because it is synced before the file gets its name.
  // Any other invalid block is a torn write, unless a valid one follows it.
  let isDamaged = length === 0
  for (let at = length + 1; at < bytes.length && !isDamaged; at++) {
    isDamaged = bodyAt(crypto, bytes, at) !== null
  }
  if (isDamaged) throw new FormatError(`The ledger is damaged at byte ${length}`)
  return { entries, length, sequence, digest: crypto.crc32c(bytes.subarray(0, length)) }
}

/** Returns the body of the block at `at`, or null if there is no valid block. */
function bodyAt(crypto: Crypto, bytes: Uint8Array, at: number): Uint8Array | null {
  if (bytes[at] !== LEDGER_MAGIC >>> 24 || at + HEADER_BYTES > bytes.length) return null
  const from = new Reader(bytes, at)
  if (from.uint32() !== LEDGER_MAGIC) return null
  const length = from.uint32()
  const crc = from.uint32()
  if (length > from.left) return null
  const body = from.raw(length)
  return crypto.crc32c(body, LEDGER_MAGIC) === crc ? body : null
}

function decodeEntry(from: Reader): LedgerEntry {
  const topicId = from.uuid()
  const index = from.int32()
  const generation = from.uint32()
  const files = FILES[from.uint8()]
  if (files === undefined) throw new FormatError('A ledger entry has an unknown file state')
  const validEnds: Offset[] = []
  for (let left = from.uint8(); left > 0; left--) validEnds.push(decodeOffset(from))
  const lineage = Lineage.decode(from)
  const seedBytes = from.uint32()
  const seed =
    seedBytes === 0
      ? null
      : { base: decodeOffset(from), producers: new Uint8Array(from.raw(seedBytes)) }
  const change = decodeChange(from)
  return {
    topicId,
    index,
    generation,
    validEnds,
    lineage,
    seed,
    change,
    files,
    syncedEnd: offset(0),
    skipsJournal: false,
  }
}

function decodeChange(from: Reader): FileChange | null {
  switch (from.uint8()) {
    case ChangeKind.none:
      return null
    case ChangeKind.truncate:
      return { kind: 'truncate', segmentBase: decodeOffset(from), position: decodeOffset(from) }
    case ChangeKind.reset:
      return { kind: 'reset', logStart: decodeOffset(from), base: decodeOffset(from) }
    default:
      throw new FormatError('A ledger entry has an unknown change')
  }
}

function decodeOffset(from: Reader): Offset {
  const value = from.int64()
  if (value < 0) throw new FormatError('A ledger entry has a negative offset')
  return offset(value)
}
