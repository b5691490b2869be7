// Encodes and decodes the manifest head. The head is always read and replaced whole. It stays
// within 256 KiB even for a million segments.
//
//   magic u32 · version u16 · flags u16 · total length u32 · topic id 16 · partition u32
//   · writer epoch u32 · nonce 16 · sequence uvarlong · log start uvarlong · topic name
//   · lineage { epoch uvarint · start uvarlong }… · page references… · entries…
//   · in version 2: end · purge offset · marks { cleaned offset · time }…, all uvarlong · crc u32
//
// Lists start with a uvarint count. Flag bit 0 marks a copy. Bits 1 to 15 hold the generation.
// Only a compacted archive has version 2, so older releases refuse it and still read the others.
import { assert } from '../../base/assert.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { KiB, leaderEpoch, offset } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import type { EpochStart } from '../../log/state/lineage.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { checkNotRefused } from '../encryption/refusal.ts'
import type { ArchiveIdentity } from '../keys.ts'
import { decodeEntry, encodeEntry, type SegmentEntry } from './entry.ts'
import type { Compacted, Manifest } from './manifest.ts'
import { decodePageRef, encodePageRef, type PageRef } from './page.ts'

/** Maximum size of an encoded head. */
export const HEAD_BYTES_MAX: number = 256 * KiB
/** The newest version of the format. */
const HEAD_VERSION = 2

const MAGIC = 0x53544844 // "STHD"
const NONCE_BYTES = 16
const FLAG_COPY = 1
/** The largest generation that fits in the flags. */
const GENERATION_MAX = 0x7fff

/** Encodes `manifest` as a head object. */
export function encodeHead(crypto: Crypto, manifest: Manifest): Uint8Array {
  const to = new Writer(4096)
  to.uint32(MAGIC)
  to.uint16(manifest.compacted === undefined ? 1 : HEAD_VERSION)
  assert(manifest.generation <= GENERATION_MAX, 'The generation fits in 15 bits')
  to.uint16((manifest.isCopy ? FLAG_COPY : 0) | (manifest.generation << 1))
  to.uint32(0)
  to.uuid(manifest.topicId)
  to.uint32(manifest.partition)
  to.uint32(manifest.writerEpoch)
  for (let i = 0; i < NONCE_BYTES; i++) {
    to.uint8(Number.parseInt(manifest.nonce.substring(i * 2, i * 2 + 2), 16))
  }
  to.uvarlong(manifest.sequence)
  to.uvarlong(manifest.logStart)
  const name = new TextEncoder().encode(manifest.topicName)
  to.uvarint(name.length)
  to.raw(name)
  to.uvarint(manifest.lineage.length)
  for (const { epoch, start } of manifest.lineage) {
    to.uvarint(epoch)
    to.uvarlong(start)
  }
  to.uvarint(manifest.pages.length)
  for (const page of manifest.pages) encodePageRef(to, page)
  to.uvarint(manifest.entries.length)
  for (const entry of manifest.entries) encodeEntry(to, entry)
  if (manifest.compacted !== undefined) encodeCompacted(to, manifest.compacted)
  to.patchUint32(8, to.at + 4)
  to.uint32(crypto.crc32c(to.bytes()))
  return to.copy()
}

/**
 * Decodes a head. The manifest keeps views of `bytes`. Throws FormatError if the head is corrupt,
 * and `refused` if its version is too new.
 */
export function decodeHead(crypto: Crypto, bytes: Uint8Array): Manifest {
  checkNotRefused(bytes)
  const from = new Reader(bytes)
  if (from.uint32() !== MAGIC) throw new FormatError('A manifest has the wrong magic')
  const version = from.uint16()
  if (version > HEAD_VERSION) {
    throw new OperatingError(
      'refused',
      `Cannot read a manifest of format ${version}: this version reads up to ${HEAD_VERSION}; ` +
        'use the newer Stratalog that wrote it',
    )
  }
  if (version < 1) throw new FormatError('A manifest has an unknown version')
  const flags = from.uint16()
  if (from.uint32() !== bytes.length) throw new FormatError('A manifest is cut short')
  if (bytes.length > HEAD_BYTES_MAX) throw new FormatError('A manifest exceeds the size limit')
  const crc = new Reader(bytes, bytes.length - 4).uint32()
  if (crypto.crc32c(bytes.subarray(0, bytes.length - 4)) !== crc) {
    throw new FormatError('A manifest fails its CRC')
  }
  const body = new Reader(bytes, from.at, bytes.length - 4)
  const topicId = body.uuid()
  const partition = body.uint32()
  const writerEpoch = leaderEpoch(body.uint32())
  let nonce = ''
  for (let i = 0; i < NONCE_BYTES; i++) nonce += body.uint8().toString(16).padStart(2, '0')
  const sequence = body.uvarlong()
  const logStart = offset(body.uvarlong())
  const topicName = body.text(body.uvarint())
  const lineage = readList(body, 2, readEpochStart)
  const pages = readList(body, 24, decodePageRef)
  const entries = readList(body, 40, decodeEntry)
  const compacted = version === 1 ? null : decodeCompacted(body)
  if (body.left > 0) throw new FormatError('A manifest has bytes left over')
  const manifest = {
    topicId,
    partition,
    topicName,
    isCopy: (flags & FLAG_COPY) !== 0,
    generation: flags >>> 1,
    writerEpoch,
    nonce,
    sequence,
    logStart,
    pages,
    entries,
    lineage,
    ...(compacted && { compacted }),
  }
  checkOrder(manifest)
  return manifest
}

/**
 * Decodes the head of partition `identity`. Throws `corrupt` if it is damaged or belongs to another
 * partition, and `refused` if its version is too new.
 */
export function readHead(
  crypto: Crypto,
  key: string,
  identity: ArchiveIdentity,
  bytes: Uint8Array,
): Manifest {
  let manifest: Manifest
  try {
    manifest = decodeHead(crypto, bytes)
  } catch (cause) {
    if (!(cause instanceof FormatError)) throw cause
    throw new OperatingError('corrupt', `Cannot use ${key}: ${cause.message}`, cause)
  }
  if (manifest.topicId !== identity.topicId || manifest.partition !== identity.partition) {
    throw new OperatingError('corrupt', `Cannot use ${key}: it belongs to another partition`)
  }
  return manifest
}

function encodeCompacted(to: Writer, { end, purgedTo, marks }: Compacted): void {
  to.uvarlong(end)
  to.uvarlong(purgedTo)
  to.uvarint(marks.length)
  for (const { cleanedTo, atMs } of marks) {
    to.uvarlong(cleanedTo)
    to.uvarlong(atMs)
  }
}

const decodeCompacted = (from: Reader): Compacted => ({
  end: from.uvarlong(),
  purgedTo: from.uvarlong(),
  marks: readList(from, 2, () => ({ cleanedTo: from.uvarlong(), atMs: from.uvarlong() })),
})

const readEpochStart = (from: Reader): EpochStart => ({
  epoch: leaderEpoch(from.uvarint()),
  start: offset(from.uvarlong()),
})

/** Reads a count-prefixed list whose elements take at least `bytesMin` bytes each. */
function readList<T>(from: Reader, bytesMin: number, read: (from: Reader) => T): T[] {
  const count = from.uvarint()
  if (count * bytesMin > from.left) throw new FormatError('A manifest has an impossible count')
  return Array.from({ length: count }, () => read(from))
}

/** Throws FormatError unless pages and entries are contiguous and epochs ascend. */
function checkOrder({
  pages,
  entries,
  lineage,
}: {
  readonly pages: readonly PageRef[]
  readonly entries: readonly SegmentEntry[]
  readonly lineage: readonly EpochStart[]
}): void {
  let end = -1
  for (const { base, end: next } of [...pages, ...entries]) {
    if (next < base || (end >= 0 && base !== end)) {
      throw new FormatError('A manifest has a gap or an overlap')
    }
    end = next
  }
  lineage.forEach(({ epoch, start }, i) => {
    const before = lineage[i - 1]
    if (before !== undefined && (before.epoch >= epoch || before.start > start)) {
      throw new FormatError('A manifest has epochs out of order')
    }
  })
}
