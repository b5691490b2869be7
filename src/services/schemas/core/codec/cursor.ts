// Reads and writes the primitives that Avro and Protobuf share: varints, little-endian numbers and
// UTF-8. Every length is checked against the payload before anything is allocated.
import type { Writer } from '../../../../base/writer.ts'
import { DEPTH_MAX, PayloadError } from './codec.ts'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()
/** Holds a number while its bytes are copied. */
export const SCRATCH: DataView = new DataView(new ArrayBuffer(8))
const scratchBytes = new Uint8Array(SCRATCH.buffer)
/** Up to this length, building an ASCII string is faster than TextDecoder. */
const SHORT_BYTES = 64
const CODES = Array.from({ length: SHORT_BYTES + 1 }, (_, length) => Array<number>(length).fill(0))

/** Decodes UTF-8. Throws PayloadError if it is malformed. */
export function utf8Of(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes)
  } catch {
    throw new PayloadError('is not valid UTF-8')
  }
}

/** A position in a payload. Its methods throw PayloadError. */
export class Cursor {
  readonly bytes: Uint8Array
  /** Whether to refuse what breaks the schema although consumers read it. Validation does. */
  readonly isStrict: boolean
  at = 0
  /** The end of the payload, or of the Protobuf message that is being read. */
  end: number
  /** The upper 32 bits of the last varint, unsigned. */
  high = 0
  depth = 0
  /** The declared fields of the Protobuf messages so far. */
  fields = 0

  constructor(bytes: Uint8Array, isStrict = true) {
    this.isStrict = isStrict
    this.bytes = bytes
    this.end = bytes.length
  }

  /** Enters a record, list or map. The caller decrements `depth` when it leaves. */
  enter(): void {
    if (++this.depth > DEPTH_MAX) throw tooDeep()
  }

  /** Skips `count` bytes and returns their position. */
  skip(count: number): number {
    if (count < 0) throw new PayloadError('has a negative length')
    if (count > this.end - this.at) throw new PayloadError('is cut off')
    this.at += count
    return this.at - count
  }

  /** Reads a varint of up to 64 bits. Returns its lower 32 bits, unsigned, and sets `high`. */
  varint(): number {
    let low = 0
    let high = 0
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.at >= this.end) throw new PayloadError('is cut off')
      const byte = this.bytes[this.at++] as number
      if (shift < 32) low |= (byte & 0x7f) << shift
      if (shift >= 28) high |= shift === 28 ? (byte & 0x7f) >> 4 : (byte & 0x7f) << (shift - 32)
      if (byte >= 0x80) continue
      if (shift === 63 && byte > 1) break
      this.high = high >>> 0
      return low >>> 0
    }
    throw new PayloadError('has a number of more than 64 bits')
  }

  /** Reads an unsigned varint. */
  uint64(): bigint {
    const low = this.varint()
    if (this.high < 0x20_0000) return BigInt(this.high * 2 ** 32 + low)
    return (BigInt(this.high) << 32n) | BigInt(low)
  }

  /** Reads a zigzag varint. */
  sint64(): bigint {
    const low = this.varint()
    const half = (low >>> 1) + (this.high & 1) * 2 ** 31
    if (this.high < 0x20_0000) {
      const size = (this.high >>> 1) * 2 ** 32 + half
      return BigInt(low & 1 ? -size - 1 : size)
    }
    const size = (BigInt(this.high >>> 1) << 32n) | BigInt(half)
    return low & 1 ? ~size : size
  }

  /** Reads a zigzag varint that must fit 32 bits. */
  sint32(): number {
    const low = this.varint()
    if (this.high !== 0) throw new PayloadError('has a number of more than 32 bits')
    return (low >>> 1) ^ -(low & 1)
  }

  /** Copies 4 or 8 bytes to SCRATCH, and returns it. */
  fixed(count: number): DataView {
    const at = this.skip(count)
    for (let i = 0; i < count; i++) scratchBytes[i] = this.bytes[at + i] as number
    return SCRATCH
  }

  /** Returns a view of the next `count` bytes. */
  view(count: number): Uint8Array {
    return this.bytes.subarray(this.skip(count), this.at)
  }

  /** Reads `count` bytes of UTF-8. */
  string(count: number): string {
    const at = this.skip(count)
    const codes = CODES[count]
    if (codes !== undefined) {
      let all = 0
      for (let i = 0; i < count; i++) all |= codes[i] = this.bytes[at + i] as number
      if (all < 0x80) return String.fromCharCode.apply(null, codes)
    }
    return utf8Of(this.bytes.subarray(at, this.at))
  }
}

/** Creates the error for a value beyond DEPTH_MAX. */
export const tooDeep = (): PayloadError => new PayloadError(`is nested over ${DEPTH_MAX} deep`)

/** Writes the 64 bits of an integer as a varint. */
export function writeVarint(out: Writer, value: bigint): void {
  let rest = BigInt.asUintN(64, value)
  for (; rest > 0xffff_ffff_ffffn; rest >>= 7n) out.uint8(Number(rest & 0x7fn) | 0x80)
  out.uvarlong(Number(rest))
}

/** Writes a zigzag varint. */
export const writeZigzag = (out: Writer, value: bigint): void =>
  writeVarint(out, (value << 1n) ^ (value >> 63n))

/** Writes the first 4 or 8 bytes of SCRATCH. */
export const writeScratch = (out: Writer, count: number): void =>
  out.raw(scratchBytes.subarray(0, count))

/** Encodes UTF-8. */
export const utf8Bytes = (text: string): Uint8Array => encoder.encode(text)
