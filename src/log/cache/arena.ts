// The allocator of the write cache. It splits one page-aligned block by fours into chunks of 4 KiB
// to 1 MiB. A busy partition fills large chunks, each flushed in one direct write, while thousands
// of idle partitions hold one page each.
//
// When no memory is free, the arena evicts the oldest chunk that is retired and flushed. It also
// evicts pinned chunks, so that a stuck reader cannot block the eviction of later ones. Their
// memory is reclaimed with the last unpin, and total pinned memory is bounded.
//
// If nothing can be evicted, overflow chunks are allocated outside the block, because an admitted
// request must be appended in full. Backpressure limits the overflow to one request.
//
// A chunk is a byte range of a segment file. The arena is unaware of batches, which may span
// chunks.
import { assert, must } from '../../base/assert.ts'
import { KiB, MiB } from '../../base/units.ts'
import { pageAlignedMemory, pageAlignedPiece } from '../../ports/disk.ts'

/** Chunk sizes in bytes. Each is four times the previous one. */
export const CHUNK_SIZES: readonly number[] = [4 * KiB, 16 * KiB, 64 * KiB, 256 * KiB, MiB]

const LARGEST = CHUNK_SIZES.length - 1
const NO_BYTES = new Uint8Array(0)

/** Fraction of the memory that readers may pin. Further reads are copied. */
const PINNED_SHARE_MAX = 1 / 4

/** Fraction of the memory that may be freed in search of a chunk of the preferred size. */
const MERGING_SHARE_MAX = 1 / 8

/** Maximum number of chunk-sized scratch buffers. They lie outside the budget. */
const SCRATCH_MAX = 4

/** The writer of a chunk, which is notified of evictions. */
export interface ChunkOwner {
  /** Called after the owner's oldest chunk was evicted. */
  evict(chunk: Chunk): void
}

/** A window [position, position + fill) of one segment file, held in memory. */
export class Chunk {
  /** All of the chunk's memory; bytes [0, fill) hold data. Starts on a page boundary. */
  bytes: Uint8Array
  /** Byte position in the arena, or -1 for an overflow chunk. */
  readonly at: number
  /** Index into CHUNK_SIZES. */
  readonly sizeClass: number
  owner: ChunkOwner | null = null
  /** Position in the segment file of byte 0: a multiple of 4096. */
  position = 0
  fill = 0
  /** Writes of bytes [0, flushed) to the segment file have completed. */
  flushed = 0
  /** Writes of bytes [0, issued) have been issued. Never less than `flushed`. */
  issued = 0
  /** Number of readers that are using the chunk. */
  pins = 0
  /** No more bytes will be added. */
  retired = false
  /** Whether the arena may evict the chunk. */
  evictable = false

  constructor(bytes: Uint8Array, at: number, sizeClass: number) {
    this.bytes = bytes
    this.at = at
    this.sizeClass = sizeClass
  }

  /** Free bytes after `fill`. */
  get room(): number {
    return this.bytes.length - this.fill
  }
}

/** Allocates chunks from a fixed memory budget. */
export class Arena {
  readonly capacityBytes: number
  readonly #memory: Uint8Array
  readonly #free: readonly Set<number>[]
  /** Evictable chunks, oldest first. May contain chunks that were already released. */
  #evictable: Chunk[] = []
  #head = 0
  #unflushedBytes = 0
  #freeBytes: number
  #heldBytes = 0
  #overflowBytes = 0
  #pinnedBytes = 0
  #openChunks = 0
  /** Number of released chunks still listed in `#evictable`. */
  #staleEntries = 0
  readonly #blocks: Uint8Array[] = []
  readonly #scratch: Uint8Array[] = []
  #scratchCount = 0

  /** `capacityBytes` is rounded down to whole MiB; untouched pages cost no resident memory. */
  constructor(capacityBytes: number) {
    const blocks = Math.floor(capacityBytes / MiB)
    assert(blocks >= 1, 'An arena has at least one MiB')
    this.capacityBytes = blocks * MiB
    this.#memory = pageAlignedMemory(this.capacityBytes)
    this.#free = CHUNK_SIZES.map(() => new Set<number>())
    for (let block = 0; block < blocks; block++) must(this.#free[LARGEST], 'class').add(block * MiB)
    this.#freeBytes = this.capacityBytes
  }

  /** Appended bytes not yet written to a segment file. They cannot be evicted. */
  get unflushedBytes(): number {
    return this.#unflushedBytes
  }

  /** Memory in chunks that cannot be evicted: open, or not yet flushed. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Memory in chunks pinned by readers. */
  get pinnedBytes(): number {
    return this.#pinnedBytes
  }

  /** Memory in all chunks. May exceed the capacity while overflow chunks exist. */
  get usedBytes(): number {
    return this.capacityBytes - this.#freeBytes + this.#overflowBytes
  }

  /** Chunks that are still being filled. */
  get openChunks(): number {
    return this.#openChunks
  }

  /** The length of the eviction list, with the released chunks that it still has. */
  get listedChunks(): number {
    return this.#evictable.length
  }

  /** Adjusts `unflushedBytes`. `count` is positive for appends and negative for flushes. */
  account(count: number): void {
    this.#unflushedBytes += count
    assert(this.#unflushedBytes >= 0, 'More bytes were flushed than appended')
  }

  /**
   * Allocates an empty chunk of the preferred size, or a smaller one if memory is short. Returns
   * null if every chunk is open, unflushed or pinned. The memory is not zeroed.
   */
  take(preferredClass: number, owner: ChunkOwner): Chunk | null {
    let chunk = this.#takeOf(preferredClass, owner)
    // Small chunks of the same age are mostly neighbours, so their memory merges into large ones.
    const freeBytesMax = this.capacityBytes * MERGING_SHARE_MAX
    while (chunk === null && this.#freeBytes < freeBytesMax && this.#evictOldest()) {
      chunk = this.#takeOf(preferredClass, owner)
    }
    for (let smaller = preferredClass - 1; chunk === null && smaller >= 0; smaller--) {
      chunk = this.#takeOf(smaller, owner)
    }
    return chunk
  }

  #takeOf(sizeClass: number, owner: ChunkOwner): Chunk | null {
    const at = this.#takeFree(sizeClass)
    if (at < 0) return null
    const size = must(CHUNK_SIZES[sizeClass], 'class')
    this.#freeBytes -= size
    return this.#newChunk(this.#memory.subarray(at, at + size), at, sizeClass, owner)
  }

  /** Allocates a chunk outside the budget, for admitted data when `take` returns null. */
  takeOverflow(sizeClass: number, owner: ChunkOwner): Chunk {
    const size = must(CHUNK_SIZES[sizeClass], 'class')
    this.#overflowBytes += size
    return this.#newChunk(pageAlignedPiece(size), -1, sizeClass, owner)
  }

  /** Allocates a page-aligned 4 KiB scratch block for a write. The memory is not zeroed. */
  takeBlock(): Uint8Array {
    if (this.#blocks.length === 0) {
      const memory = pageAlignedPiece(64 * KiB)
      for (let at = 0; at < memory.length; at += 4 * KiB) {
        this.#blocks.push(memory.subarray(at, at + 4 * KiB))
      }
    }
    return must(this.#blocks.pop(), 'A block was just made')
  }

  /** Returns a scratch block to the pool. */
  releaseBlock(block: Uint8Array): void {
    this.#blocks.push(block)
  }

  /** Allocates page-aligned scratch memory for a whole chunk, or returns null if all is in use. */
  takeScratch(): Uint8Array | null {
    if (this.#scratch.length > 0 || this.#scratchCount === SCRATCH_MAX)
      return this.#scratch.pop() ?? null
    this.#scratchCount++
    return pageAlignedMemory(MiB)
  }

  /** Returns scratch memory to the pool. */
  releaseScratch(scratch: Uint8Array): void {
    this.#scratch.push(scratch)
  }

  /** Closes a chunk for appends. */
  retire(chunk: Chunk): void {
    assert(!chunk.retired, 'A chunk is retired once')
    chunk.retired = true
    this.#openChunks--
  }

  /** Makes a retired, flushed chunk evictable. Owners must mark their chunks oldest first. */
  markEvictable(chunk: Chunk): void {
    assert(chunk.retired, 'An open chunk is not evictable')
    assert(!chunk.evictable, 'A chunk is marked evictable once')
    chunk.evictable = true
    this.#heldBytes -= chunk.bytes.length
    // A cache that never fills evicts nothing, so the list is pruned where it grows.
    if (this.#staleEntries > 1024 && this.#staleEntries * 2 > this.#evictable.length) {
      this.#evictable = this.#evictable.filter((chunk) => chunk.owner !== null)
      this.#head = 0
      this.#staleEntries = 0
    }
    this.#evictable.push(chunk)
  }

  /** Whether readers may pin `bytes` more. If not, they must copy. */
  mayPin(bytes: number): boolean {
    return this.#pinnedBytes + bytes <= this.capacityBytes * PINNED_SHARE_MAX
  }

  /** Protects a chunk's memory from reuse until `unpin`. */
  pin(chunk: Chunk): void {
    assert(chunk.owner !== null, 'Only a chunk in use is pinned')
    if (chunk.pins === 0) this.#pinnedBytes += chunk.bytes.length
    chunk.pins++
  }

  /** Releases a pin. The last unpin of a released chunk frees its memory. */
  unpin(chunk: Chunk): void {
    assert(chunk.pins > 0, 'Only a pinned chunk is unpinned')
    chunk.pins--
    if (chunk.pins > 0) return
    this.#pinnedBytes -= chunk.bytes.length
    if (chunk.owner === null) this.#reclaim(chunk)
  }

  /** Releases a chunk and discards its unflushed bytes. Pinned memory stays valid until `unpin`. */
  release(chunk: Chunk): void {
    assert(chunk.owner !== null, 'A chunk is released once')
    this.account(chunk.flushed - chunk.fill)
    chunk.owner = null
    if (!chunk.retired) this.#openChunks--
    if (chunk.evictable) this.#staleEntries++
    else this.#heldBytes -= chunk.bytes.length
    if (chunk.pins === 0) this.#reclaim(chunk)
  }

  #reclaim(chunk: Chunk): void {
    if (chunk.at < 0) {
      this.#overflowBytes -= chunk.bytes.length
      // Drop the buffer, because the evictable list may still reference the chunk.
      chunk.bytes = NO_BYTES
      return
    }
    this.#freeBytes += chunk.bytes.length
    this.#addFree(chunk.at, chunk.sizeClass)
  }

  #newChunk(bytes: Uint8Array, at: number, sizeClass: number, owner: ChunkOwner): Chunk {
    const chunk = new Chunk(bytes, at, sizeClass)
    chunk.owner = owner
    this.#heldBytes += bytes.length
    this.#openChunks++
    return chunk
  }

  #takeFree(sizeClass: number): number {
    const free = must(this.#free[sizeClass], 'class')
    for (const at of free) {
      free.delete(at)
      return at
    }
    if (sizeClass === LARGEST) return -1
    const parent = this.#takeFree(sizeClass + 1)
    if (parent < 0) return -1
    const size = must(CHUNK_SIZES[sizeClass], 'class')
    for (let i = 1; i < 4; i++) free.add(parent + i * size)
    return parent
  }

  #addFree(at: number, sizeClass: number): void {
    const free = must(this.#free[sizeClass], 'class')
    if (sizeClass < LARGEST) {
      const size = must(CHUNK_SIZES[sizeClass], 'class')
      const parent = at - (at % (size * 4))
      const siblings = [0, 1, 2, 3].map((i) => parent + i * size).filter((s) => s !== at)
      if (siblings.every((s) => free.has(s))) {
        for (const s of siblings) free.delete(s)
        this.#addFree(parent, sizeClass + 1)
        return
      }
    }
    free.add(at)
  }

  /** Evicts the oldest chunks until one frees memory. Returns false if none does. */
  #evictOldest(): boolean {
    while (this.#head < this.#evictable.length) {
      const chunk = must(this.#evictable[this.#head++], 'evictable chunk')
      const owner = chunk.owner
      if (owner === null) continue
      this.release(chunk)
      owner.evict(chunk)
      if (chunk.pins === 0) return true
    }
    return false
  }
}
