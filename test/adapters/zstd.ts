// Produces real zstd frames as input for the decoder tests.
import { constants, zstdCompressSync } from 'node:zlib'

/** Compresses at `level`. A `flag` of 1 adds the content size and a checksum; 0 omits both. */
export const zstdFrame = (bytes: Uint8Array, level: number, flag: number): Uint8Array =>
  zstdCompressSync(bytes, {
    params: {
      [constants.ZSTD_c_compressionLevel]: level,
      [constants.ZSTD_c_contentSizeFlag]: flag,
      [constants.ZSTD_c_checksumFlag]: flag,
    },
  })
