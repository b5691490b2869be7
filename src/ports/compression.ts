// The Compression port provides the four codecs of Kafka's record batch format. All calls are
// synchronous. Decompression takes an output limit, which protects against compression bombs.
//
// Implemented by platform/compression.ts. Contract: test/contract/compression.ts.

/** Codec names, indexed by the low three bits of a batch's attributes. */
export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

/** A codec's name. */
export type Codec = (typeof CODECS)[number]

/** Compresses and decompresses the records section of a batch. */
export interface Compression {
  /**
   * Decompresses `bytes`. Snappy input may be raw or xerial-framed. Throws FormatError if the input
   * is malformed or the output would exceed `limit` bytes. Allocates at most `limit` plus 64 KiB.
   */
  decompress(codec: Codec, bytes: Uint8Array, limit: number): Uint8Array
  /**
   * The strict form of `decompress`, for batches from producers. It accepts exactly the framings
   * that Kafka's Java reader accepts and returns the same output. The result is a view that is
   * valid until the next call of any Compression.
   */
  decompressProduced(codec: Codec, bytes: Uint8Array, limit: number): Uint8Array
  /** Compresses `bytes`. Snappy output is xerial-framed, like that of Java clients. */
  compress(codec: Codec, bytes: Uint8Array, zstdLevel?: number): Uint8Array
}
