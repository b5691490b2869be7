// Encodes and decodes extents, the units of encryption in a file. Performs no I/O.
//
//   extent: marker u32 · position u48 · length u16 · crc u32 · nonce 12 · ciphertext · tag 16
//
// A position counts bytes of plaintext, and an address counts bytes of the stored file. An extent
// never crosses a page boundary, so a reader can start at any page. The marker and the CRC let it
// find extents without decrypting them, also after damage. Only the tag proves their content. It
// covers position, length and address.
import { crc32cRange } from '../../base/crc32c.ts'
import { KiB } from '../../base/units.ts'
import { TAG_BYTES, type CipherParams } from '../../ports/cipher.ts'
import type { FileKey } from './file-keys.ts'

/** The size of a page of the stored file. */
export const PAGE_BYTES: number = 64 * KiB
const CRC_AT = 12
const NONCE_AT = 16
const HEADER_BYTES = 28
/** The stored size of an empty extent. */
export const EXTENT_OVERHEAD_BYTES: number = HEADER_BYTES + TAG_BYTES
const TWO32 = 2 ** 32

/** A position in the plaintext and the corresponding address in the stored file. */
export interface Place {
  readonly position: number
  readonly address: number
}

/** An extent with a valid header. Its content is not yet authenticated. */
export interface Extent extends Place {
  /** The size of the plaintext. */
  readonly length: number
  /** A view of the stored bytes. */
  readonly stored: Uint8Array
}

/** Returns the place that follows an extent. */
export const endOf = (extent: Extent): Place => ({
  position: extent.position + extent.length,
  address: extent.address + extent.stored.length,
})

/** Returns an upper bound on the stored size of one write of `length` bytes. */
export const storedBytesMax = (length: number): number =>
  length + (Math.ceil(length / (PAGE_BYTES - EXTENT_OVERHEAD_BYTES)) + 2) * EXTENT_OVERHEAD_BYTES

/** Returns the total size of `parts`. */
export const lengthOf = (parts: readonly Uint8Array[]): number =>
  parts.reduce((sum, part) => sum + part.length, 0)

/** All calls share this buffer, which is safe because the cipher is synchronous. */
const aad = new Uint8Array(CRC_AT + 8)
const aadView = new DataView(aad.buffer)

function paramsOf({ key }: FileKey, stored: Uint8Array, address: number): CipherParams {
  aad.set(stored.subarray(0, CRC_AT))
  aadView.setUint32(CRC_AT, Math.floor(address / TWO32))
  aadView.setUint32(CRC_AT + 4, address >>> 0)
  return { key, nonce: stored.subarray(NONCE_AT, HEADER_BYTES), aad }
}

/**
 * Encrypts `parts` for the place `start`, and returns the stored bytes as a view of `into`. Empty
 * input gives one empty extent. `into` must hold `storedBytesMax` bytes.
 */
export function encodeExtents(
  key: FileKey,
  start: Place,
  parts: readonly Uint8Array[],
  into: Uint8Array,
): Uint8Array {
  const view = new DataView(into.buffer, into.byteOffset, into.length)
  const source = new PartReader(parts)
  const end = start.position + lengthOf(parts)
  let { position } = start
  let at = 0
  do {
    let room = PAGE_BYTES - ((start.address + at) % PAGE_BYTES)
    if (room <= EXTENT_OVERHEAD_BYTES) {
      into.fill(0, at, at + room)
      at += room
      room = PAGE_BYTES
    }
    const address = start.address + at
    const length = Math.min(end - position, room - EXTENT_OVERHEAD_BYTES)
    view.setUint32(at, key.marker)
    view.setUint16(at + 4, Math.floor(position / TWO32))
    view.setUint32(at + 6, position >>> 0)
    view.setUint16(at + 10, length)
    view.setUint32(at + CRC_AT, crc32cRange(into, at, at + CRC_AT, address >>> 0))
    into.set(key.newNonce(), at + NONCE_AT)
    const body = into.subarray(at + HEADER_BYTES)
    key.cipher.encrypt(paramsOf(key, into.subarray(at), address), source.next(length, body), body)
    position += length
    at += EXTENT_OVERHEAD_BYTES + length
  } while (position < end)
  return into.subarray(0, at)
}

/** Returns the whole extents in `bytes`, which were read at `address`. Skips all other bytes. */
export function findExtents(key: FileKey, bytes: Uint8Array, address: number): Extent[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const extents: Extent[] = []
  let at = 0
  for (;;) {
    at = bytes.indexOf(key.marker >>> 24, at)
    if (at < 0 || at + EXTENT_OVERHEAD_BYTES > bytes.length) return extents
    const length = view.getUint16(at + 10)
    const end = at + EXTENT_OVERHEAD_BYTES + length
    const isValid =
      view.getUint32(at) === key.marker &&
      view.getUint32(at + CRC_AT) === crc32cRange(bytes, at, at + CRC_AT, (address + at) >>> 0)
    if (isValid && end <= bytes.length) {
      const position = view.getUint16(at + 4) * TWO32 + view.getUint32(at + 6)
      extents.push({ position, address: address + at, length, stored: bytes.subarray(at, end) })
      at = end
    } else at++
  }
}

/** The address of the extent that follows `end`. Padding fills a page that has no room for one. */
export function nextAddress({ address }: Place): number {
  const room = PAGE_BYTES - (address % PAGE_BYTES)
  return room <= EXTENT_OVERHEAD_BYTES ? address + room : address
}

/** Writes an extent's plaintext to `into`. Returns false if it fails authentication. */
export const decryptExtent = (
  key: FileKey,
  { stored, address }: Extent,
  into: Uint8Array,
): boolean =>
  key.cipher.decrypt(paramsOf(key, stored, address), stored.subarray(HEADER_BYTES), into)

/** Reads a list of buffers as one sequence. */
class PartReader {
  readonly #parts: readonly Uint8Array[]
  #index = 0
  #at = 0

  constructor(parts: readonly Uint8Array[]) {
    this.#parts = parts
  }

  /** Returns the next `length` bytes. Copies them to `scratch` if they span several buffers. */
  next(length: number, scratch: Uint8Array): Uint8Array {
    for (let done = 0; done < length;) {
      const part = this.#parts[this.#index] as Uint8Array
      const piece = part.subarray(this.#at, this.#at + length - done)
      this.#at += piece.length
      if (this.#at === part.length) {
        this.#index++
        this.#at = 0
      }
      if (piece.length === length) return piece
      scratch.set(piece, done)
      done += piece.length
    }
    return scratch.subarray(0, length)
  }
}
