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
  const blocks = readBlocks(bytes, readFrame(bytes), limit)
  const out = new Uint8Array(blocks.reduce((sum, block) => sum + block.size, 0))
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

/** Lists the blocks before the end mark. As in Kafka, an empty compressed block ends the frame. */
function readBlocks(bytes: Uint8Array, frame: Frame, limit: number): Block[] {
  const blocks: Block[] = []
  const checksumBytes = frame.flags & Flag.blockChecksums ? 4 : 0
  let left = limit
  for (let at = frame.blocksAt; ;) {
    if (bytes.length - at < 4) throw new FormatError('An LZ4 frame is cut off')
    const word = uint32(bytes, at)
    const plain = word >= UNCOMPRESSED_BLOCK
    const length = plain ? word - UNCOMPRESSED_BLOCK : word
    const from = at + 4
    const end = from + length
    if (length === 0) {
      const isTruncated = frame.flags & Flag.checksum && bytes.length - from < 4
      if (isTruncated) throw new FormatError('An LZ4 frame is cut off')
      return blocks
    }
    if (length > frame.blockMax) throw new FormatError('An LZ4 block is above its maximum')
    if (end + checksumBytes > bytes.length) throw new FormatError('An LZ4 block is cut off')
    if (checksumBytes > 0 && uint32(bytes, end) !== xxhash32(bytes, from, end)) {
      throw new FormatError('An LZ4 block has a wrong checksum')
    }
    const size = plain ? length : measureBlock(bytes, from, end)
    if (size === 0) return blocks
    if (size > frame.blockMax) throw new FormatError('An LZ4 block is above its maximum')
    left -= size
    if (left < 0) throw new FormatError('LZ4 content is larger than allowed')
    blocks.push({ from, end, plain, size })
    at = end + checksumBytes
  }
}
