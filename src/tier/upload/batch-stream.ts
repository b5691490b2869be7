// Parses a segment's batches from a stream of chunks of any size. Verifies each batch's CRC
// incrementally and reports its position. Buffers only the header of the current batch.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import * as header from '../../record/header.ts'

/** Receives the borrowed 61-byte header, the size and the position of each valid batch. */
export type HeaderVisitor = (headerView: Uint8Array, length: number, position: number) => void

/** Verifies a sequence of batches incrementally. */
export class BatchStream {
  readonly #crypto: Crypto
  readonly #visit: HeaderVisitor
  readonly #header = new Uint8Array(header.HEADER_BYTES)
  /** Bytes of the current batch consumed so far. */
  #consumed = 0
  #length = 0
  #crc = 0
  #position = 0

  constructor(crypto: Crypto, visit: HeaderVisitor) {
    this.#crypto = crypto
    this.#visit = visit
  }

  /** Position after the last complete batch. */
  get position(): number {
    return this.#position
  }

  /** Consumes the next chunk. Throws `corrupt` if a batch has an invalid length or CRC. */
  push(bytes: Uint8Array): void {
    let at = 0
    while (at < bytes.length) {
      if (this.#consumed < header.HEADER_BYTES) {
        const count = Math.min(header.HEADER_BYTES - this.#consumed, bytes.length - at)
        this.#header.set(bytes.subarray(at, at + count), this.#consumed)
        this.#consumed += count
        at += count
        if (this.#consumed < header.HEADER_BYTES) return
        this.#length = header.batchLength(this.#header, 0)
        if (this.#length < header.HEADER_BYTES) throw this.#corrupt('has an impossible length')
        this.#crc = this.#crypto.crc32c(this.#header.subarray(header.CRC_EXCLUDED_BYTES))
      }
      const count = Math.min(this.#length - this.#consumed, bytes.length - at)
      if (count > 0) this.#crc = this.#crypto.crc32c(bytes.subarray(at, at + count), this.#crc)
      this.#consumed += count
      at += count
      if (this.#consumed === this.#length) this.#endBatch()
    }
  }

  /** Throws `corrupt` if the stream ends inside a batch. */
  finish(): void {
    if (this.#consumed > 0) throw this.#corrupt('is cut short')
  }

  #endBatch(): void {
    if (this.#crc !== header.crc(this.#header, 0)) throw this.#corrupt('fails its CRC')
    this.#visit(this.#header, this.#length, this.#position)
    this.#position += this.#length
    assert(this.#length >= header.HEADER_BYTES, 'A batch has a header')
    this.#consumed = 0
  }

  #corrupt(reason: string): OperatingError {
    return new OperatingError('corrupt', `The batch at byte ${this.#position} ${reason}`)
  }
}
