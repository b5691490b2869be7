// Decompresses a producer's LZ4 data exactly as Kafka's Java reader does. It accepts one version 1
// frame with independent blocks. Like that reader, it ignores the declared content size, the
// content checksum and trailing bytes. The batch CRC covers them anyway. As in lz4.ts, the output
// is measured before it is allocated.
import { FormatError } from '../errors.ts'
import { fillBlock, measureBlock, uint32 } from './lz4.ts'
import { xxhash32 } from './xxhash32.ts'

const FRAME_MAGIC = 0x184d2204
const Flag = { independent: 0x20, blockChecksums: 0x10, size: 0x08, checksum: 0x04, reserved: 3 }
const UNCOMPRESSED_BLOCK = 0x80000000

interface Frame {
  readonly flags: number
  readonly blockMax: number
  readonly blocksAt: number
}

/** A block at `bytes[from, end)`. `size` is its decompressed size. */
interface Block {
  readonly from: number
  readonly end: number
  readonly plain: boolean
  readonly size: number
}

/**
 * Decompresses the first LZ4 frame into a new buffer. Throws FormatError if Kafka's reader would
 * reject the frame or the output would exceed `limit` bytes.
 */
export function lz4DecompressProduced(bytes: Uint8Array, limit: number): Uint8Array {
  const blocks: Block[] = []
  let total = 0
  lz4Blocks(bytes, (from, end, plain, sizeMax) => {
    const size = plain ? end - from : measureBlock(bytes, from, end)
    // As in Kafka, an empty compressed block ends the frame.
    if (size === 0) return false
    if (size > sizeMax) throw new FormatError('An LZ4 block is above its maximum')
    total += size
    if (total > limit) throw new FormatError('LZ4 content is larger than allowed')
    blocks.push({ from, end, plain, size })
    return true
  })
  const out = new Uint8Array(total)
  let to = 0
  for (const { from, end, plain, size } of blocks) {
    if (plain) out.set(bytes.subarray(from, end), to)
    else fillBlock(bytes, from, end, out, to, to)
    to += size
  }
  return out
}

function readFrame(bytes: Uint8Array): Frame {
  if (bytes.length < 7) throw new FormatError('An LZ4 frame header is cut off')
  if (uint32(bytes, 0) !== FRAME_MAGIC) throw new FormatError('LZ4 frame magic is missing')
  const flags = bytes[4] as number
  const sizes = bytes[5] as number
  if (flags >>> 6 !== 1 || flags & Flag.reserved) {
    throw new FormatError('An LZ4 frame has flags that are not supported')
  }
  if (!(flags & Flag.independent)) throw new FormatError('LZ4 blocks depend on one another')
  const sizeCode = sizes >>> 4
  if (sizes & 0x0f || sizeCode < 4 || sizeCode > 7) {
    throw new FormatError('An LZ4 frame has an unknown block size')
  }
  const checkAt = flags & Flag.size ? 14 : 6
  if (bytes.length <= checkAt) throw new FormatError('An LZ4 frame header is cut off')
  if (bytes[checkAt] !== ((xxhash32(bytes, 4, checkAt) >>> 8) & 0xff)) {
    throw new FormatError('An LZ4 frame header has a wrong checksum')
  }
  return { flags, blockMax: 1 << (8 + 2 * sizeCode), blocksAt: checkAt + 1 }
}

/**
 * Calls `block` with the range of each block's data, until it returns false. Returns the end of the
 * frame, or -1 if `block` stopped. Throws FormatError if Kafka's reader would reject the framing.
 */
export function lz4Blocks(
  bytes: Uint8Array,
  block: (from: number, end: number, isPlain: boolean, sizeMax: number) => boolean,
): number {
  const frame = readFrame(bytes)
  const checksumBytes = frame.flags & Flag.blockChecksums ? 4 : 0
  for (let at = frame.blocksAt; ;) {
    if (bytes.length - at < 4) throw new FormatError('An LZ4 frame is cut off')
    const word = uint32(bytes, at)
    const plain = word >= UNCOMPRESSED_BLOCK
    const length = plain ? word - UNCOMPRESSED_BLOCK : word
    const from = at + 4
    const end = from + length
    if (length === 0) {
      const frameEnd = frame.flags & Flag.checksum ? from + 4 : from
      if (frameEnd > bytes.length) throw new FormatError('An LZ4 frame is cut off')
      return frameEnd
    }
    if (length > frame.blockMax) throw new FormatError('An LZ4 block is above its maximum')
    if (end + checksumBytes > bytes.length) throw new FormatError('An LZ4 block is cut off')
    if (checksumBytes > 0 && uint32(bytes, end) !== xxhash32(bytes, from, end)) {
      throw new FormatError('An LZ4 block has a wrong checksum')
    }
    if (!block(from, end, plain, frame.blockMax)) return -1
    at = end + checksumBytes
  }
}
