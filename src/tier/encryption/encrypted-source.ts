// Encrypts an upload while the store reads it. Chunks are slightly larger than blocks, so a part
// usually ends inside a chunk. Each read encrypts the chunks that start in its range and hands the
// overhang to the next read. The plaintext is therefore read once, unless a part is repeated.
import type { ObjectMemory, ObjectSource } from '../../ports/object-store.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'
import { CHUNK_BYTES, encryptedSize, type ChunkWriter } from './chunks.ts'

/** The encrypted form of an upload source. */
export class EncryptedSource implements ObjectSource {
  readonly size: number
  readonly #plain: ObjectSource
  readonly #writer: ChunkWriter
  readonly #memory: ObjectMemory
  /** The bytes from a position to the end of its chunk, or null if that read failed. */
  readonly #overhangs = new Map<number, Promise<Uint8Array | null>>()

  constructor(plain: ObjectSource, writer: ChunkWriter, memory: ObjectMemory) {
    this.size = encryptedSize(plain.size)
    this.#plain = plain
    this.#writer = writer
    this.#memory = memory
  }

  async read(from: number, to: number): Promise<Uint8Array> {
    const reading = this.#readToChunkEnd(from, to)
    const overhang = reading.then(
      (bytes) => new Uint8Array(bytes.subarray(to - from)),
      () => null,
    )
    this.#overhangs.set(to, overhang)
    await overhang
    return (await reading).subarray(0, to - from)
  }

  recycle(bytes: Uint8Array): void {
    this.#memory.give(bytes)
  }

  async #readToChunkEnd(from: number, to: number): Promise<Uint8Array> {
    const first = Math.ceil(from / CHUNK_BYTES)
    const end = Math.ceil(to / CHUNK_BYTES)
    const bytes = this.#memory.take(this.#startOf(end) - from)
    try {
      if (first < end)
        await this.#encrypt({ first, end }, bytes.subarray(this.#startOf(first) - from))
      if (from % CHUNK_BYTES > 0) bytes.set(await this.#overhangAt(from))
      return bytes
    } catch (error) {
      this.#memory.give(bytes)
      throw error
    }
  }

  async #overhangAt(from: number): Promise<Uint8Array> {
    const kept = await this.#overhangs.get(from)
    this.#overhangs.delete(from)
    if (kept instanceof Uint8Array) return kept
    const first = Math.floor(from / CHUNK_BYTES)
    const chunk = new Uint8Array(this.#startOf(first + 1) - this.#startOf(first))
    await this.#encrypt({ first, end: first + 1 }, chunk)
    return chunk.subarray(from % CHUNK_BYTES)
  }

  #startOf(chunk: number): number {
    return Math.min(chunk * CHUNK_BYTES, this.size)
  }

  async #encrypt(
    { first, end }: { readonly first: number; readonly end: number },
    into: Uint8Array,
  ): Promise<void> {
    const source = this.#plain
    const plain = await source.read(first * BLOCK_BYTES, Math.min(end * BLOCK_BYTES, source.size))
    try {
      await this.#writer.write(first, plain, into)
    } finally {
      source.recycle?.(plain)
    }
  }
}
