// A size-bounded block cache in memory. It copies borrowed blocks. It also copies views of larger
// buffers, which would pin more memory than the cache accounts for.
import { assert } from '../../base/assert.ts'
import { KiB } from '../../base/units.ts'
import { BlockQueues } from './block-queues.ts'
import { BLOCK_BYTES_MAX } from './block-cache.ts'
import type { BlockCache } from './block-cache.ts'
import type { CacheCounts, CacheMetrics } from './cache-metrics.ts'

/** Options of the memory cache. */
export interface MemoryCacheOptions {
  /** Capacity in block bytes, excluding keys and bookkeeping. */
  readonly bytesMax: number
  readonly metrics: CacheMetrics
  /** Value of the `cache` metric label. */
  readonly name: string
}

/** A block is copied if its buffer exceeds it by more than this. */
const SPARE_BYTES = 4 * KiB

/** A synchronous in-memory BlockCache. */
export class MemoryCache implements BlockCache {
  readonly #bytesMax: number
  readonly #queues: BlockQueues
  readonly #blocks = new Map<string, Uint8Array>()
  readonly #counts: CacheCounts
  #closed = false

  constructor(options: MemoryCacheOptions) {
    this.#bytesMax = options.bytesMax
    this.#queues = new BlockQueues(options.bytesMax)
    this.#counts = options.metrics.of(options.name, () => this.#queues.bytes)
  }

  /** The cache's counters. */
  get counts(): CacheCounts {
    return this.#counts
  }

  /** Total size of the cached blocks. */
  get usedBytes(): number {
    return this.#queues.bytes
  }

  get(key: string): Uint8Array | null {
    const block = this.#blocks.get(key)
    if (block === undefined) {
      this.#counts.misses.value++
      return null
    }
    this.#queues.touch(key)
    this.#counts.hits.value++
    this.#counts.hitBytes.value += block.length
    return block
  }

  /** Ignores the block, because a scan would only evict hot blocks. */
  putPassing(_key: string, _bytes: Uint8Array, done?: () => void): void {
    done?.()
  }

  put(key: string, bytes: Uint8Array, done?: () => void): void {
    assert(bytes.length > 0, 'A block has bytes')
    assert(bytes.length <= BLOCK_BYTES_MAX, 'A block is at most 1 MiB')
    this.#insert(key, bytes, done !== undefined)
    done?.()
  }

  #insert(key: string, bytes: Uint8Array, isBorrowed: boolean): void {
    if (this.#closed || bytes.length > this.#bytesMax) return
    if (this.#blocks.has(key)) this.#queues.remove(key)
    for (const evicted of this.#queues.admit(key, bytes.length)) {
      this.#blocks.delete(evicted)
      this.#counts.evictions.value++
    }
    const mustCopy = isBorrowed || bytes.buffer.byteLength > bytes.length + SPARE_BYTES
    this.#blocks.set(key, mustCopy ? new Uint8Array(bytes) : bytes)
    assert(this.#blocks.size === this.#queues.count, 'Every block is in a queue')
  }

  drop(keyPrefix: string): void {
    for (const key of this.#blocks.keys()) {
      if (!key.startsWith(keyPrefix)) continue
      this.#blocks.delete(key)
      this.#queues.remove(key)
    }
  }

  async close(): Promise<void> {
    this.#closed = true
    this.#blocks.clear()
    this.#queues.clear()
  }
}
