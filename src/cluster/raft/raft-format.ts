// The file formats under raft/. This module only encodes and validates, and raft-storage.ts decides
// when to write. All integers are big-endian.
//
//   state        identity header · slot copy A · slot copy B (one 4 KiB block each)
//   log-N.wal    header · batches (each batch is one atomic append)
//   S-T.snap     header · membership · data
//
// A slot holds the term and the vote. Batch checksums are seeded with the file's nonce and the
// batch's position. Misplaced bytes, stale file content and entry payloads therefore never validate
// as a batch.
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import type { Term } from '../../base/units.ts'
import { term } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { decodeMembership, encodeMembership } from '../../raft/membership.ts'
import type { Entry, EntryKind, HardState, Snapshot } from '../../raft/messages.ts'

/** The version written, and the newest one read. */
const RAFT_FORMAT = 1
/** Block size of the state file. Separate blocks confine a torn write to one part. */
export const STATE_BLOCK = 4096
/** The position of an unsynced third slot, which names the last batch. */
export const HINT_AT: number = 3 * STATE_BLOCK
export const LOG_HEADER_BYTES = 52
export const BATCH_HEADER_BYTES = 24
/** Maximum size of a batch body and of a snapshot. Larger ones are invalid. */
export const BATCH_BYTES_MAX = 64 * 1024 * 1024
export const SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024

const STATE_MAGIC = 0x53525354
const LOG_MAGIC = 0x53524c47
const SNAPSHOT_MAGIC = 0x5352534e
const STATE_HEADER_BYTES = 24
const SLOT_BYTES = 44
const SNAPSHOT_HEADER_BYTES = 44
const ENTRY_HEADER_BYTES = 21
const KINDS: readonly EntryKind[] = ['data', 'empty', 'membership']

type Crc = Crypto['crc32c']

/** The node and disk that a Raft directory belongs to. */
export interface RaftIdentity {
  readonly nodeId: number
  /** A random id chosen at format time. A replacement disk counts as a different voter. */
  readonly diskId: number
}

/** The stored term and vote, with the durable log position at the time of the write. */
export interface Slot extends HardState {
  /** Rises with every write; the copy with the larger one is newer. */
  readonly sequence: number
  /** Last batch known to be durable. */
  readonly batch: number
}

/** The header of a log file. */
export interface LogHeader {
  readonly sequence: number
  /** Index and term before the first entry of the file. */
  readonly baseIndex: number
  readonly baseTerm: Term
  /** Whether the log restarts at this file, which makes earlier files obsolete. */
  readonly reset: boolean
  readonly firstBatch: number
  readonly nonce: number
  readonly diskId: number
}

/** A batch header with a valid checksum. */
export interface BatchHeader {
  readonly length: number
  readonly count: number
  readonly batch: number
  readonly crc: number
}

const corrupt = (path: string, reason: string, cause?: unknown): OperatingError =>
  new OperatingError('corrupt', `Cannot read ${path}: ${reason}`, cause)

/** Appends the CRC of the bytes written so far and returns a copy. */
function appendChecksum(out: Writer, crc: Crc, seed = 0): Uint8Array {
  out.uint32(crc(out.bytes(), seed))
  return out.copy()
}

/** Checks magic, then version, then checksum of a header that ends with its CRC. */
function openHeader(
  crc: Crc,
  path: string,
  bytes: Uint8Array,
  expected: { readonly magic: number; readonly length: number },
): Reader {
  if (bytes.length < expected.length) throw corrupt(path, 'its header is truncated')
  const input = new Reader(bytes, 0, expected.length)
  if (input.uint32() !== expected.magic) throw corrupt(path, 'its magic number is wrong')
  const version = input.uint16()
  const checksum = input.view.getUint32(expected.length - 4)
  const asKnown = new Uint8Array(bytes.subarray(0, expected.length - 4))
  new DataView(asKnown.buffer).setUint16(4, RAFT_FORMAT)
  const isIntactOtherwise = crc(asKnown) === checksum
  if (version > RAFT_FORMAT && !isIntactOtherwise) {
    throw new OperatingError(
      'refused',
      `Cannot read ${path}: its format ${version} is newer than ${RAFT_FORMAT}, ` +
        'start the version that wrote it',
    )
  }
  if (!isIntactOtherwise || version !== RAFT_FORMAT) {
    throw corrupt(path, 'the checksum of its header does not match')
  }
  return input
}

/** Encodes the header of the state file. */
export function encodeStateHeader(crc: Crc, identity: RaftIdentity): Uint8Array {
  const out = new Writer(STATE_HEADER_BYTES)
  out.uint32(STATE_MAGIC)
  out.uint16(RAFT_FORMAT)
  out.uint16(0)
  out.int64(identity.nodeId)
  out.uint32(identity.diskId)
  return appendChecksum(out, crc)
}

/** Decodes the state file's header. Throws `corrupt`, or `refused` for a newer format. */
export function decodeStateHeader(crc: Crc, path: string, bytes: Uint8Array): RaftIdentity {
  const input = openHeader(crc, path, bytes, { magic: STATE_MAGIC, length: STATE_HEADER_BYTES })
  input.take(2)
  return { nodeId: input.int64(), diskId: input.uint32() }
}

/** Encodes one copy of the slot. */
export function encodeSlot(crc: Crc, slot: Slot): Uint8Array {
  const out = new Writer(SLOT_BYTES)
  out.int64(slot.sequence)
  out.int64(slot.term)
  out.int64(slot.vote)
  out.int64(slot.commit)
  out.int64(slot.batch)
  return appendChecksum(out, crc)
}

/** Decodes a slot. Returns null if it is torn, corrupt or was never written. */
export function decodeSlot(crc: Crc, bytes: Uint8Array): Slot | null {
  if (bytes.length < SLOT_BYTES) return null
  const checksum = new DataView(bytes.buffer, bytes.byteOffset).getUint32(SLOT_BYTES - 4)
  if (crc(bytes.subarray(0, SLOT_BYTES - 4)) !== checksum) return null
  const input = new Reader(bytes, 0, SLOT_BYTES)
  try {
    const slot = {
      sequence: input.int64(),
      term: term(input.int64()),
      vote: input.int64(),
      commit: input.int64(),
      batch: input.int64(),
    }
    return Object.values(slot).every((value) => value >= 0) ? slot : null
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

/** Encodes the header of a log file. */
export function encodeLogHeader(crc: Crc, header: LogHeader): Uint8Array {
  const out = new Writer(LOG_HEADER_BYTES)
  out.uint32(LOG_MAGIC)
  out.uint16(RAFT_FORMAT)
  out.uint16(header.reset ? 1 : 0)
  out.int64(header.sequence)
  out.int64(header.baseIndex)
  out.int64(header.baseTerm)
  out.int64(header.firstBatch)
  out.uint32(header.nonce)
  out.uint32(header.diskId)
  return appendChecksum(out, crc)
}

/** Decodes a log file's header. Throws `corrupt`, or `refused` for a newer format. */
export function decodeLogHeader(crc: Crc, path: string, bytes: Uint8Array): LogHeader {
  const input = openHeader(crc, path, bytes, { magic: LOG_MAGIC, length: LOG_HEADER_BYTES })
  const reset = (input.uint16() & 1) === 1
  return decodeOrCorrupt(path, () => ({
    reset,
    sequence: input.int64(),
    baseIndex: readNonNegative(input),
    baseTerm: term(readNonNegative(input)),
    firstBatch: readNonNegative(input),
    nonce: input.uint32(),
    diskId: input.uint32(),
  }))
}

const seedOf = (nonce: number, at: number): number => (nonce + at) >>> 0

/** Encodes `entries` as a batch for byte position `at` of the file with this nonce. */
export function encodeBatch(
  crc: Crc,
  entries: readonly Entry[],
  position: { readonly nonce: number; readonly at: number; readonly batch: number },
): Uint8Array {
  let length = 0
  for (const entry of entries) length += ENTRY_HEADER_BYTES + entry.data.length
  const seed = seedOf(position.nonce, position.at)
  const out = new Writer(BATCH_HEADER_BYTES + length)
  out.reserve(BATCH_HEADER_BYTES)
  for (const entry of entries) {
    out.int64(entry.index)
    out.int64(entry.term)
    out.uint8(KINDS.indexOf(entry.kind))
    out.uint32(entry.data.length)
    out.raw(entry.data)
  }
  const bytes = out.bytes()
  const head = new Writer(BATCH_HEADER_BYTES)
  head.uint32(length)
  head.uint32(entries.length)
  head.int64(position.batch)
  head.uint32(crc(bytes.subarray(BATCH_HEADER_BYTES), seed))
  head.uint32(crc(head.bytes(), seed))
  bytes.set(head.bytes())
  return bytes
}

/** Decodes the batch header at `at`. Returns null if it is incomplete or invalid. */
export function decodeBatchHeader(
  crc: Crc,
  file: Uint8Array,
  position: { readonly nonce: number; readonly at: number },
): BatchHeader | null {
  const { at } = position
  if (at + BATCH_HEADER_BYTES > file.length) return null
  const input = new Reader(file, at)
  const length = input.uint32()
  const count = input.uint32()
  if (count === 0 || length > BATCH_BYTES_MAX || count * ENTRY_HEADER_BYTES > length) return null
  const checksum = input.view.getUint32(at + BATCH_HEADER_BYTES - 4)
  const head = file.subarray(at, at + BATCH_HEADER_BYTES - 4)
  if (crc(head, seedOf(position.nonce, at)) !== checksum) return null
  const high = input.uint32()
  const batch = high * 4294967296 + input.uint32()
  return { length, count, batch, crc: input.uint32() }
}

/** Decodes and copies the batch's entries. Returns null if its body is torn or corrupt. */
export function decodeBatch(
  crc: Crc,
  path: string,
  file: Uint8Array,
  position: { readonly nonce: number; readonly at: number; readonly header: BatchHeader },
): Entry[] | null {
  const from = position.at + BATCH_HEADER_BYTES
  const to = from + position.header.length
  if (to > file.length) return null
  if (crc(file.subarray(from, to), seedOf(position.nonce, position.at)) !== position.header.crc)
    return null
  return decodeOrCorrupt(path, () => {
    const input = new Reader(file, from, to)
    const entries: Entry[] = []
    for (let i = 0; i < position.header.count; i++) {
      const index = readNonNegative(input)
      const entryTerm = term(readNonNegative(input))
      const kind = KINDS[input.uint8()]
      if (kind === undefined) throw new FormatError('An entry has an unknown kind')
      const data = new Uint8Array(input.raw(input.uint32()))
      entries.push({ index, term: entryTerm, kind, data })
    }
    if (input.left !== 0) throw new FormatError('A batch has bytes after its entries')
    return entries
  })
}

/** Encodes a snapshot file as consecutive parts. */
export function encodeSnapshot(crc: Crc, snapshot: Snapshot): readonly Uint8Array[] {
  const membership = encodeMembership(snapshot.membership)
  const out = new Writer(SNAPSHOT_HEADER_BYTES)
  out.uint32(SNAPSHOT_MAGIC)
  out.uint16(RAFT_FORMAT)
  out.uint16(0)
  out.int64(snapshot.index)
  out.int64(snapshot.term)
  out.uint32(membership.length)
  out.int64(snapshot.data.length)
  out.uint32(crc(snapshot.data, crc(membership)))
  return [appendChecksum(out, crc), membership, snapshot.data]
}

/** Decodes a snapshot and borrows `bytes`. Throws `corrupt`, or `refused` for a newer format. */
export function decodeSnapshot(crc: Crc, path: string, bytes: Uint8Array): Snapshot {
  const input = openHeader(crc, path, bytes, {
    magic: SNAPSHOT_MAGIC,
    length: SNAPSHOT_HEADER_BYTES,
  })
  input.take(2)
  return decodeOrCorrupt(path, () => {
    const index = readNonNegative(input)
    const snapshotTerm = term(readNonNegative(input))
    const membershipBytes = input.uint32()
    const dataBytes = readNonNegative(input)
    const checksum = input.uint32()
    const body = new Reader(bytes, SNAPSHOT_HEADER_BYTES)
    if (membershipBytes + dataBytes !== body.left) {
      throw new FormatError('Its length does not match its header')
    }
    if (crc(bytes.subarray(SNAPSHOT_HEADER_BYTES)) !== checksum) {
      throw new FormatError('The checksum of its body does not match')
    }
    const membership = decodeMembership(body.raw(membershipBytes))
    return { index, term: snapshotTerm, membership, data: body.raw(dataBytes) }
  })
}

function readNonNegative(input: Reader): number {
  const value = input.int64()
  if (value < 0) throw new FormatError('An index, term or length is negative')
  return value
}

/** Runs `read` and converts a FormatError into a `corrupt` error that names the file. */
function decodeOrCorrupt<T>(path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    throw corrupt(path, error.message, error)
  }
}
