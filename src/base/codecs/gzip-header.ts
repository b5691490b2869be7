// Parses the header of a gzip member (RFC 1952). Like Kafka's Java reader, it ignores reserved
// flags and verifies the header checksum.
import { FormatError } from '../errors.ts'

const HEADER_BYTES = 10
const Flag = { headerCrc: 2, extra: 4, name: 8, comment: 16 } as const

/** The size of the trailer (CRC-32 and length) that ends a member. */
export const GZIP_TRAILER_BYTES = 8

/**
 * Returns the end position of the member header at `from`. `crc32` must return the checksum of
 * `bytes[from, end)`. Throws FormatError if the header is malformed or truncated.
 */
export function gzipHeaderEnd(
  bytes: Uint8Array,
  from: number,
  crc32: (bytes: Uint8Array, from: number, end: number) => number,
): number {
  const flags = bytes[from + 3] ?? 0
  if (bytes[from] !== 0x1f || bytes[from + 1] !== 0x8b || bytes[from + 2] !== 8) {
    throw new FormatError('A gzip header is malformed')
  }
  let at = from + HEADER_BYTES
  if (flags & Flag.extra) at += 2 + (bytes[at] ?? 0) + (bytes[at + 1] ?? 0) * 256
  for (const text of [Flag.name, Flag.comment]) {
    if (!(flags & text)) continue
    while (at < bytes.length && bytes[at] !== 0) at++
    at++
  }
  if (flags & Flag.headerCrc && at + 2 <= bytes.length) {
    const declared = (bytes[at] as number) | ((bytes[at + 1] as number) << 8)
    if (declared !== (crc32(bytes, from, at) & 0xffff)) {
      throw new FormatError('A gzip header has a wrong checksum')
    }
    at += 2
  } else if (flags & Flag.headerCrc) at += 2
  if (at > bytes.length) throw new FormatError('A gzip header is cut off')
  return at
}

/** Whether another member begins at `at`. Kafka's reader ignores any other bytes there. */
export function gzipMemberFollows(
  bytes: Uint8Array,
  at: number,
  crc32: (bytes: Uint8Array, from: number, end: number) => number,
): boolean {
  try {
    gzipHeaderEnd(bytes, at, crc32)
    return true
  } catch (error) {
    if (error instanceof FormatError) return false
    throw error
  }
}
