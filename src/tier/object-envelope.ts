// The frame of small objects in the bucket: what they are, in which format, and one checksum.
//
//   magic u32 · version u16 · 0 u16 · length of all u32 · the content · crc u32
import { FormatError, OperatingError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { Writer } from '../base/writer.ts'
import type { Crypto } from '../ports/crypto.ts'

/** What a frame says of its content. */
export interface SealedFormat {
  /** For messages, as `an intake`. */
  readonly name: string
  readonly magic: number
  /** The newest that this version knows, and the one that it writes. */
  readonly version: number
}

const LENGTH_AT = 8
const CRC_BYTES = 4

/** The bytes of an object with the content that `write` gives, of about `size` bytes. */
export function seal(
  crypto: Pick<Crypto, 'crc32c'>,
  { magic, version }: SealedFormat,
  size: number,
  write: (to: Writer) => void,
): Uint8Array {
  const to = new Writer(size + LENGTH_AT + 2 * CRC_BYTES)
  to.uint32(magic)
  to.uint16(version)
  to.uint16(0)
  to.uint32(0)
  write(to)
  to.patchUint32(LENGTH_AT, to.at + CRC_BYTES)
  to.uint32(crypto.crc32c(to.bytes()))
  return to.copy()
}

/**
 * The content of an object, to be read. Throws FormatError when it is damaged or something else,
 * `refused` when a newer version wrote it.
 */
export function unseal(
  crypto: Pick<Crypto, 'crc32c'>,
  { name, magic, version: known }: SealedFormat,
  bytes: Uint8Array,
): Reader {
  const head = new Reader(bytes)
  if (head.uint32() !== magic) throw new FormatError(`The magic is not that of ${name}`)
  const version = head.uint16()
  if (version > known) {
    throw new OperatingError(
      'refused',
      `Cannot read ${name} of format ${version}: this version knows up to ${known}; use the ` +
        'newer Stratalog that wrote it',
    )
  }
  if (head.uint16() !== 0) throw new FormatError(`There are stray bits in ${name}`)
  if (head.uint32() !== bytes.length) throw new FormatError(`The end of ${name} is missing`)
  const end = bytes.length - CRC_BYTES
  if (crypto.crc32c(bytes.subarray(0, end)) !== new Reader(bytes, end).uint32()) {
    throw new FormatError(`The CRC of ${name} is wrong`)
  }
  return new Reader(bytes, head.at, end)
}
