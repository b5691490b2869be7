// Decompresses ordinary batches into reused memory. It takes only input on which the strict and the
// lenient decoders agree, and leaves the rest to them: rare framings, very large output, and
// malformed input, whose error they word.
import { lz4Blocks } from '../../base/codecs/lz4-produced.ts'
import { snappyChunks } from '../../base/codecs/snappy.ts'
import { FormatError } from '../../base/errors.ts'
import type { Codec } from '../../ports/compression.ts'
import { assemble, type Assembled } from './assembler.ts'
import { lz4Block, OVERRUN_BYTES, snappyBlock } from './block-decoders.ts'
import { gunzipReusing, unzstdReusing } from './zlib-contexts.ts'

const MEMORY_BYTES = 16 * 1024 * 1024
const INPUT_BYTES_MAX = 4 * 1024 * 1024

type Decoders = Assembled<'lz4Block' | 'snappyBlock'>
/** Decodes `bytes`, which are also at the start of the memory. Returns the output's end, or -1. */
type Decode = (decoders: Decoders, bytes: Uint8Array, start: number, stop: number) => number

/** Undefined until the first use, and null if the runtime cannot run the decoders. */
let shared: Decoders | null | undefined

/** Returns the content as a view that is valid until the next call, or null if it declines. */
export function decompressFast(codec: Codec, bytes: Uint8Array, limit: number): Uint8Array | null {
  try {
    if (codec === 'gzip') return gunzipReusing(bytes, limit)
    if (codec === 'zstd') return unzstdReusing(bytes, limit)
    return codec === 'none' ? null : decodeBlocks(codec === 'lz4' ? lz4 : snappy, bytes, limit)
  } catch (error) {
    if (error instanceof FormatError) return null
    throw error
  }
}

function decodeBlocks(decode: Decode, bytes: Uint8Array, limit: number): Uint8Array | null {
  if (bytes.length > INPUT_BYTES_MAX) return null
  if (shared === undefined) shared = assemble({ lz4Block, snappyBlock }, MEMORY_BYTES)
  if (shared === null) return null
  const { memory } = shared
  memory.set(bytes)
  memory[bytes.length] = 0
  const start = bytes.length + OVERRUN_BYTES
  const end = decode(shared, bytes, start, Math.min(start + limit, MEMORY_BYTES - OVERRUN_BYTES))
  return end < 0 ? null : memory.subarray(start, end)
}

const lz4: Decode = ({ memory, lz4Block: block }, bytes, start, stop) => {
  let to = start
  const frameEnd = lz4Blocks(bytes, (from, end, isPlain, sizeMax) => {
    if (isPlain && end - from > stop - to) return false
    if (isPlain) memory.copyWithin(to, from, end)
    const next = isPlain ? to + end - from : block(from, end, to, Math.min(stop, to + sizeMax))
    if (next <= to) return false
    to = next
    return true
  })
  return frameEnd === bytes.length ? to : -1
}

const snappy: Decode = ({ snappyBlock: block }, bytes, start, stop) => {
  let to = start
  for (const { from, end, size } of snappyChunks(bytes, true)) {
    if (from === end || size > stop - to || block(from, end, to, to + size) !== to + size) return -1
    to += size
  }
  return to
}
