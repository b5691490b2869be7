// The envelope of snapshots and intake objects. It adds a type, a format version and a checksum.
//
//   magic u32 · version u16 · 0 u16 · total length u32 · content · crc u32
import { FormatError, OperatingError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { Writer } from '../base/writer.ts'
import type { Crypto } from '../ports/crypto.ts'
import { checkNotRefused } from './encryption/refusal.ts'

/** Identifies the content of an envelope. */
export interface EnvelopeFormat {
  /** Name used in error messages, such as `an intake`. */
  readonly name: string
  readonly magic: number
  /** The version that this code writes, and the newest that it reads. */
  readonly version: number
}

const VERSION_AT = 4
const LENGTH_AT = 8
const CRC_BYTES = 4

/** Wraps the output of `write` in an envelope. `size` estimates the content's size in bytes. */
export function encodeEnvelope(
  crypto: Pick<Crypto, 'crc32c'>,
  { magic, version }: EnvelopeFormat,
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

/** Returns the format version of a validated envelope. */
export const envelopeVersion = (bytes: Uint8Array): number => new Reader(bytes, VERSION_AT).uint16()

/**
 * Validates an envelope and returns a reader over its content. Throws FormatError if the object is
 * corrupt or has another type, and `refused` if its version is too new.
 */
export function decodeEnvelope(
  crypto: Pick<Crypto, 'crc32c'>,
  { name, magic, version: supported }: EnvelopeFormat,
  bytes: Uint8Array,
): Reader {
  checkNotRefused(bytes)
  const head = new Reader(bytes)
  if (head.uint32() !== magic) throw new FormatError(`The magic is not that of ${name}`)
  const version = head.uint16()
  if (version > supported) {
    throw new OperatingError(
      'refused',
      `Cannot read ${name} of format ${version}: this version reads up to ${supported}; use the ` +
        'newer Stratalog that wrote it',
    )
  }
  if (head.uint16() !== 0) throw new FormatError(`Reserved bits are set in ${name}`)
  if (head.uint32() !== bytes.length) throw new FormatError(`The end of ${name} is missing`)
  const end = bytes.length - CRC_BYTES
  if (crypto.crc32c(bytes.subarray(0, end)) !== new Reader(bytes, end).uint32()) {
    throw new FormatError(`The CRC of ${name} is wrong`)
  }
  return new Reader(bytes, head.at, end)
}
