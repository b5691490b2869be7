// Selects the decompressor for a codec. LZ4 and Snappy use the decoders in this folder. Each
// runtime supplies its fastest gzip and zstd.
//
// Produced batches must use a framing that Kafka's Java reader accepts, because any other batch
// would block every Java consumer at its offset. Stored batches are decoded more leniently, because
// existing logs may contain such batches.
import { FormatError } from '../errors.ts'
import { lz4Decompress } from './lz4.ts'
import { lz4DecompressProduced } from './lz4-produced.ts'
import { snappyDecompress, snappyDecompressProduced } from './snappy.ts'

/** Decompresses `bytes`. Throws FormatError if the output would exceed `limit` bytes. */
export type Decompress = (bytes: Uint8Array, limit: number) => Uint8Array

function passThrough(bytes: Uint8Array, limit: number): Uint8Array {
  if (bytes.length > limit) throw new FormatError('Content is larger than allowed')
  return bytes
}

/** The decompressors that each runtime supplies. */
interface RuntimeCodecs {
  readonly gzip: Decompress
  readonly zstd: Decompress
}

type DecompressCodec = (
  codec: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd',
  bytes: Uint8Array,
  limit: number,
) => Uint8Array

/** Builds the decompression methods of the Compression port from a runtime's codecs. */
export function decompressWith(codecs: RuntimeCodecs): {
  readonly decompress: DecompressCodec
  readonly decompressProduced: DecompressCodec
} {
  const stored = { ...codecs, none: passThrough, snappy: snappyDecompress, lz4: storedLz4 }
  const produced = {
    ...stored,
    snappy: snappyDecompressProduced,
    lz4: lz4DecompressProduced,
  }
  return {
    decompress: (codec, bytes, limit) => stored[codec](bytes, limit),
    decompressProduced: (codec, bytes, limit) => produced[codec](bytes, limit),
  }
}

/** Decodes all frames. If that fails, decodes only the first frame, as Kafka does. */
function storedLz4(bytes: Uint8Array, limit: number): Uint8Array {
  try {
    return lz4Decompress(bytes, limit)
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    return lz4DecompressProduced(bytes, limit)
  }
}
