// A placeholder stands in a log for a batch whose records are in a pack, an object that many
// partitions share. It keeps the batch's header, so offsets, producer state, transactions and the
// index treat it like the batch. Its codec is 7, which no client may send and no decoder accepts.
//
//   header · flags u8 (real codec, 8 encrypted, 16 successor) · era u32 · nonce 8 bytes
//   · position u32 · length u32 · crc u32
//
// The last three describe the batch's records section. The real header follows from a placeholder
// alone, with the offset, epoch and append time that the leader has given it.
import { assert } from '../base/assert.ts'
import { hex } from '../base/bytes.ts'
import { crc32cCombine, crc32cRange } from '../base/crc32c.ts'
import * as header from './header.ts'
import { Attribute, Field, HEADER_BYTES, LOG_OVERHEAD_BYTES } from './header.ts'

const CODEC = 7
const CODEC_AT = Field.attributes + 1
const At = { flags: 61, era: 62, nonce: 66, position: 74, length: 78, crc: 82 } as const
const ENCRYPTED = 8
const SUCCESSOR = 16

/** The size of every placeholder. */
export const PLACEHOLDER_BYTES = 86

/** Identifies a pack within one life of a cluster. */
export interface PackId {
  /** Packs are collected by era, a counter that the controller raises. */
  readonly era: number
  /** 16 random hex digits. */
  readonly nonce: string
  readonly isEncrypted: boolean
}

/** The place of one records section. */
export interface Pointer extends PackId {
  readonly position: number
  readonly length: number
  readonly crc: number
}

const uint32At = (bytes: Uint8Array, at: number): number => header.int32At(bytes, at) >>> 0

const headerCrc = (bytes: Uint8Array, at: number): number =>
  crc32cRange(bytes, at + Field.attributes, at + HEADER_BYTES)

/** Whether the stored batch at `at` is a placeholder. It reads only the header. */
export const isPlaceholder = (bytes: Uint8Array, at: number): boolean =>
  ((bytes[at + CODEC_AT] as number) & Attribute.codecMask) === CODEC

/** The era of a placeholder's pack. */
export const eraOf = (bytes: Uint8Array, at: number): number => uint32At(bytes, at + At.era)

/** Whether an earlier batch of the same producer was in flight, or had just failed. */
export const isSuccessor = (placeholder: Uint8Array): boolean =>
  ((placeholder[At.flags] as number) & SUCCESSOR) !== 0

/** The size of a stored batch as clients get it. */
export const realLength = (bytes: Uint8Array, at: number): number =>
  isPlaceholder(bytes, at)
    ? HEADER_BYTES + uint32At(bytes, at + At.length)
    : header.batchLength(bytes, at)

/** Builds the placeholder of a valid batch whose records section is at `place`. */
export function placeholderOf(
  batch: Uint8Array,
  place: PackId & { readonly position: number; readonly isSuccessor: boolean },
): Uint8Array {
  assert(!isPlaceholder(batch, 0), 'A placeholder stands for a real batch')
  const length = batch.length - HEADER_BYTES
  const bytes = new Uint8Array(PLACEHOLDER_BYTES)
  bytes.set(batch.subarray(0, HEADER_BYTES))
  header.putInt32(bytes, Field.length, PLACEHOLDER_BYTES - LOG_OVERHEAD_BYTES)
  bytes[CODEC_AT] = (batch[CODEC_AT] as number) | CODEC
  const flags = (place.isEncrypted ? ENCRYPTED : 0) | (place.isSuccessor ? SUCCESSOR : 0)
  bytes[At.flags] = header.codecNumber(batch, 0) | flags
  header.putInt32(bytes, At.era, place.era)
  header.putInt32(bytes, At.nonce, parseInt(place.nonce.substring(0, 8), 16))
  header.putInt32(bytes, At.nonce + 4, parseInt(place.nonce.substring(8), 16))
  header.putInt32(bytes, At.position, place.position)
  header.putInt32(bytes, At.length, length)
  // Combining is an XOR, so it also takes the header out of the batch's CRC.
  header.putInt32(bytes, At.crc, crc32cCombine(headerCrc(batch, 0), header.crc(batch, 0), length))
  header.putInt32(bytes, Field.crc, crc32cRange(bytes, Field.attributes, PLACEHOLDER_BYTES))
  return bytes
}

/** Whether the placeholder at `at` has its size and CRC. No client can check that. */
export const isIntact = (bytes: Uint8Array, at: number): boolean =>
  bytes.length - at >= PLACEHOLDER_BYTES &&
  header.batchLength(bytes, at) === PLACEHOLDER_BYTES &&
  crc32cRange(bytes, at + Field.attributes, at + PLACEHOLDER_BYTES) === header.crc(bytes, at)

/** Reads the pointer of a placeholder. */
export const pointerOf = (bytes: Uint8Array, at: number): Pointer => ({
  era: eraOf(bytes, at),
  nonce: hex(bytes.subarray(at + At.nonce, at + At.position)),
  isEncrypted: ((bytes[at + At.flags] as number) & ENCRYPTED) !== 0,
  position: uint32At(bytes, at + At.position),
  length: uint32At(bytes, at + At.length),
  crc: uint32At(bytes, at + At.crc),
})

/** Returns a copy of a stored batch's header as clients get it. */
export function realHeader(bytes: Uint8Array, at: number): Uint8Array {
  const real = new Uint8Array(bytes.subarray(at, at + HEADER_BYTES))
  if (!isPlaceholder(bytes, at)) return real
  const length = uint32At(bytes, at + At.length)
  const codec = (bytes[at + At.flags] as number) & Attribute.codecMask
  real[CODEC_AT] = ((real[CODEC_AT] as number) & ~Attribute.codecMask) | codec
  header.putInt32(real, Field.length, HEADER_BYTES + length - LOG_OVERHEAD_BYTES)
  const crc = crc32cCombine(headerCrc(real, 0), uint32At(bytes, at + At.crc), length)
  header.putInt32(real, Field.crc, crc)
  return real
}
