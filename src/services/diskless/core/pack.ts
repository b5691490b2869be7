// A pack is one object with the records sections of many partitions' batches. Placeholders point
// into it (record/placeholder.ts), and carry the CRC of each section. Its own CRC tells a repair
// that a whole copy is good.
//
//   packs/<restores>/<era>-<nonce>.pack       or .enc, if encrypted
//   magic "STPK" · version u32 · records sections… · crc u32
//
// No placeholder outlasts a restore, so each life of a cluster has its own prefix and its own eras.
import { OperatingError } from '../../../base/errors.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import { int32At, putInt32 } from '../../../record/header.ts'
import type { PackId, Pointer } from '../../../record/placeholder.ts'
import { PACKS_PREFIX } from '../../../tier/keys.ts'

type Checksums = Pick<Crypto, 'crc32c'>

const MAGIC = 0x5354504b
const VERSION = 1
const CRC_BYTES = 4
const KEY = /^packs\/\d+\/(\d{10})-[0-9a-f]{16}\.(?:pack|enc)$/

/** The position of the first section. */
export const PACK_HEADER_BYTES = 8

/** The bytes of a pack besides its sections. */
export const PACK_FRAME_BYTES: number = PACK_HEADER_BYTES + CRC_BYTES

/** The key prefix of the packs that a cluster has written after `restores` restores. */
export const packsPrefix = (restores: number): string =>
  `${PACKS_PREFIX}${String(restores).padStart(5, '0')}/`

/** The key prefix of the packs of one era. */
export const eraPrefix = (restores: number, era: number): string =>
  `${packsPrefix(restores)}${String(era).padStart(10, '0')}-`

/** The key of a pack. Keys sort by life and era. */
export const packKey = (restores: number, { era, nonce, isEncrypted }: PackId): string =>
  eraPrefix(restores, era) + nonce + (isEncrypted ? '.enc' : '.pack')

/** The era in a pack's key, or null for any other key. */
export function eraInKey(key: string): number | null {
  const digits = KEY.exec(key)?.[1]
  return digits === undefined ? null : Number(digits)
}

/** Joins sections to a pack. It is not shared memory, which V8 would free much too late. */
export function encodePack(crypto: Checksums, sections: readonly Uint8Array[]): Uint8Array {
  const size = sections.reduce((sum, { length }) => sum + length, PACK_FRAME_BYTES)
  const bytes = new Uint8Array(size)
  putInt32(bytes, 0, MAGIC)
  putInt32(bytes, 4, VERSION)
  let at = PACK_HEADER_BYTES
  for (const section of sections) {
    bytes.set(section, at)
    at += section.length
  }
  putInt32(bytes, at, crypto.crc32c(bytes.subarray(0, at)))
  return bytes
}

/** Whether `bytes` are a whole pack without damage. */
export function isWholePack(crypto: Checksums, bytes: Uint8Array): boolean {
  const end = bytes.length - CRC_BYTES
  if (end < PACK_HEADER_BYTES || int32At(bytes, 0) !== MAGIC) return false
  return crypto.crc32c(bytes.subarray(0, end)) === int32At(bytes, end) >>> 0
}

/** The bytes `[from, to)` of a pack, and the sections that a reader wants from them. */
export interface Span extends PackId {
  readonly from: number
  readonly to: number
  readonly pointers: readonly Pointer[]
}

/** Whether `bytes`, which start at `span.from`, have each of its sections without damage. */
export const holdsSpan = (crypto: Checksums, span: Span, bytes: Uint8Array): boolean =>
  bytes.length === span.to - span.from &&
  span.pointers.every(({ position, length, crc }) => {
    const at = position - span.from
    return crypto.crc32c(bytes.subarray(at, at + length)) === crc
  })

/** The reader of a span. */
export interface Reading {
  readonly topicId: string
  /** The archive reads each section once, so it should not evict what consumers need. */
  readonly isArchiving?: boolean
}

/** The permission to archive a segment without its discarded batches. See discarded.ts. */
export interface Revival {
  /** A missing pack below this era was collected. */
  readonly floor: number
  report(found: { readonly from: number; readonly batches: number }): void
}

/** The packs of a cluster. */
export interface PackSource {
  /** Whether a read of the pack needs no request. */
  has(pack: PackId): boolean
  /** Whether an operator has accepted the loss of these records. */
  isWrittenOff?(pointer: Pointer): boolean
  /**
   * Returns the verified bytes of a span, which the caller must not change. Throws `absent` or
   * `corrupt` if no store has them, and the errors of a store that does not respond.
   */
  read(span: Span, reading: Reading): Promise<Uint8Array>
}

/** The packs of a broker that has no store. */
export const NO_PACKS: PackSource = {
  has: () => false,
  read: () =>
    Promise.reject(new OperatingError('refused', 'Cannot read a diskless topic without --store')),
}
