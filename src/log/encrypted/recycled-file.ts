// Encrypts a journal file. The journal preallocates it with zeros, appends frames after a header
// block, rewrites that block in place, and later starts over at byte 0.
//
//   block 0: key header · the journal's header, in plaintext        then: the extents of the frames
//
// Each use of the file has a new data key, so the extents of earlier uses are unreadable. Both
// headers share one sector and reach the device together. Unreadable ranges read as zeros, and
// journal recovery tells a torn tail from corruption as it does without encryption.
import { assert, must } from '../../base/assert.ts'
import { differInOneByte, equalBytes } from '../../base/bytes.ts'
import type { DamageHandler, DiskFile } from '../../ports/disk.ts'
import { FILE_HEADER_BYTES } from '../journal/journal-format.ts'
import type { Buffers } from './buffers.ts'
import {
  encodeExtents,
  lengthOf,
  nextAddress,
  storedBytesMax,
  type Place,
} from './extent-format.ts'
import { findEnd, readPlaintext } from './extent-reader.ts'
import { KEY_HEADER_BYTES, keyHeaderError, type FileKey, type FileKeys } from './file-keys.ts'

/** The stored part of the journal's header. With the key header it fills one sector. */
export const HEADER_USED_BYTES: number = 512 - KEY_HEADER_BYTES
const START: Place = { position: FILE_HEADER_BYTES, address: FILE_HEADER_BYTES }

const isZero = (bytes: Uint8Array): boolean => equalBytes(bytes, new Uint8Array(bytes.length))

/** An open journal file. Its size is the stored size, which is at least that of the plaintext. */
export class RecycledFile implements DiskFile {
  readonly path: string
  readonly direct = false
  readonly #file: DiskFile
  readonly #keys: FileKeys
  readonly #buffers: Buffers
  /** Null if the file was never used or its key header is damaged. */
  #key: FileKey | null
  /** The place after the last extent, or null before the first read or write of frames. */
  #end: Place | null = null
  /** Whether the first write with `#key` failed. Its retry must store the same key header. */
  #isStarting = false

  constructor(file: DiskFile, key: FileKey | null, keys: FileKeys, buffers: Buffers) {
    this.path = file.path
    this.#file = file
    this.#key = key
    this.#keys = keys
    this.#buffers = buffers
  }

  /** Appends frames. A write at 0 starts over, and its first part is the header block. */
  writeNow(at: number, parts: readonly Uint8Array[]): void {
    if (at > 0) {
      this.#append(at, parts)
      return
    }
    if (!this.#isStarting) this.#key = this.#keys.create(this.path)
    this.#isStarting = true
    this.#end = START
    this.#file.writeNow(0, [this.#firstBlock(must(parts[0], 'A journal file has a header'))])
    this.#append(FILE_HEADER_BYTES, parts.slice(1))
    this.#isStarting = false
  }

  #append(at: number, parts: readonly Uint8Array[]): void {
    const end = must(this.#end, 'A journal file is written from its start')
    assert(at === end.position, 'A journal file is written sequentially')
    const length = lengthOf(parts)
    const buffer = this.#buffers.scratch(storedBytesMax(length))
    const stored = encodeExtents(must(this.#key, 'A used file has a key'), end, parts, buffer)
    this.#file.writeNow(end.address, [stored])
    this.#end = { position: at + length, address: end.address + stored.length }
  }

  /** Preallocates. It stores its own zeros, because checking all of `bytes` would be slow. */
  writeBehind(at: number, bytes: Uint8Array): Promise<void> {
    assert(this.#key === null, 'Only an unused journal file is preallocated')
    assert(isZero(bytes.subarray(0, 64)), 'A journal file is preallocated with zeros')
    return this.#buffers.with(bytes.length, (zeros) => this.#file.writeBehind(at, zeros.fill(0)))
  }

  /** Replaces the header block. */
  writeThrough(at: number, bytes: Uint8Array): Promise<void> {
    assert(at === 0, 'Only the header of a journal file is written through')
    return this.#file.writeThrough(0, this.#firstBlock(bytes))
  }

  #firstBlock(header: Uint8Array): Uint8Array {
    assert(header.length === FILE_HEADER_BYTES, 'The header of a journal file is one block')
    assert(isZero(header.subarray(HEADER_USED_BYTES)), 'Both headers fit into one sector')
    const block = new Uint8Array(FILE_HEADER_BYTES)
    if (this.#key !== null) block.set(this.#key.header)
    block.set(header.subarray(0, HEADER_USED_BYTES), KEY_HEADER_BYTES)
    return block
  }

  async read(at: number, into: Uint8Array, onDamage?: DamageHandler): Promise<number> {
    const size = await this.#file.size()
    const plain = into.subarray(0, Math.max(0, size - at))
    const header = plain.subarray(0, Math.max(0, FILE_HEADER_BYTES - at)).fill(0)
    const used = HEADER_USED_BYTES - at
    if (used > 0) await this.#file.read(KEY_HEADER_BYTES + at, header.subarray(0, used))
    if (plain.length === header.length) return plain.length
    if (this.#key === null) throw keyHeaderError(this.path)
    const source = { file: this.#file, key: this.#key, buffers: this.#buffers, start: START }
    const end = (this.#end ??= await findEnd(source, size))
    const frames = plain.subarray(header.length)
    await readPlaintext({ ...source, end }, at + header.length, frames, () => undefined)
    if (onDamage !== undefined && (await this.#hasMarker(this.#key, nextAddress(end))))
      onDamage({ from: end.position, to: size })
    return plain.length
  }

  /** Whether an extent of this use of the file begins at `address`, even a damaged one. */
  async #hasMarker(key: FileKey, address: number): Promise<boolean> {
    const marker = new Uint8Array(4)
    await this.#file.read(address, marker)
    return differInOneByte(new DataView(marker.buffer).getUint32(0), key.marker)
  }

  sync(): Promise<void> {
    return this.#file.sync()
  }

  /** Sets the stored size of a free file. */
  truncate(size: number): Promise<void> {
    return this.#file.truncate(size)
  }

  size(): Promise<number> {
    return this.#file.size()
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}
