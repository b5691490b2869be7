// The S3-FIFO eviction policy (Yang et al., "FIFO queues are all you need for cache eviction",
// 2023). New blocks enter the small queue and are evicted unless they are reused. Reused blocks
// move to the main queue, where each hit earns another pass. The ghost queue remembers keys evicted
// from the small queue. A backfill reads each block once, so it cannot flush the main queue. This
// file tracks only keys and sizes.
//
//   admit ─▶ small ───reused───▶ main ──┐ one more pass per hit
//              └──▶ ghost ──admit──▲ ▲──┘
import { assert } from '../../base/assert.ts'
import { Cache } from '../../base/collections/cache.ts'

/** The small queue's share of the capacity while the main queue is not empty. */
const SMALL_SHARE = 1 / 5
/** Caps on the hit counter and on the number of cached or ghost entries. */
const USES_MAX = 3
const ENTRIES_MAX = 65_536

interface Entry {
  readonly size: number
  uses: number
  /** The value of `#admittedBytes` at the last counted hit. */
  seenAt: number
}

/** The queues of one cache. */
export class BlockQueues {
  #bytesMax: number
  readonly #small = new Map<string, Entry>()
  readonly #main = new Map<string, Entry>()
  /** The sizes of blocks that left the small queue. */
  readonly #ghost: Cache<string, number>
  #smallBytes = 0
  #mainBytes = 0
  #admittedBytes = 0

  constructor(bytesMax: number) {
    assert(bytesMax > 0, 'A cache has room')
    this.#bytesMax = bytesMax
    this.#ghost = new Cache({ entriesMax: ENTRIES_MAX, sizeMax: bytesMax, sizeOf: (size) => size })
  }

  /** Total size of the cached blocks. */
  get bytes(): number {
    return this.#smallBytes + this.#mainBytes
  }

  /** Number of cached blocks. */
  get count(): number {
    return this.#small.size + this.#main.size
  }

  /** Adds a block that is not cached yet. Returns the evicted keys. */
  admit(key: string, size: number): string[] {
    assert(size <= this.#bytesMax, 'A block fits into its cache')
    assert(!this.#small.has(key) && !this.#main.has(key), 'A block is admitted once')
    const evicted = this.makeRoom(size)
    const entry: Entry = { size, uses: 0, seenAt: this.#admittedBytes }
    this.#admittedBytes += size
    this.#enter(this.#ghost.delete(key) ? 'main' : 'small', key, entry)
    return evicted
  }

  /** Evicts blocks until `size` more bytes fit. Returns the evicted keys. */
  makeRoom(size: number): string[] {
    const evicted: string[] = []
    while (this.bytes + size > this.#bytesMax || this.count >= ENTRIES_MAX) {
      assert(this.count > 0, 'A full cache has a block to evict')
      const key =
        this.#smallBytes > this.#bytesMax * SMALL_SHARE || this.#main.size === 0
          ? this.#advanceSmall()
          : this.#advanceMain()
      if (key !== null) evicted.push(key)
    }
    return evicted
  }

  /** Puts a block into the queue that it was in before a restart. */
  restore(key: string, size: number, kept: boolean): void {
    assert(this.bytes + size <= this.#bytesMax, 'A restored block fits')
    this.#enter(kept ? 'main' : 'small', key, { size, uses: 0, seenAt: this.#admittedBytes })
  }

  /**
   * Records a hit. Hits in quick succession count once, because a reader often consumes one block
   * in several fetches.
   */
  touch(key: string): void {
    const entry = this.#small.get(key) ?? this.#main.get(key)
    if (entry === undefined) return
    if (this.#admittedBytes - entry.seenAt < (this.#bytesMax * SMALL_SHARE) / 2) return
    entry.seenAt = this.#admittedBytes
    entry.uses = Math.min(entry.uses + 1, USES_MAX)
  }

  /** Removes a block if it is present. */
  remove(key: string): void {
    const small = this.#small.get(key)
    if (small !== undefined) this.#leave('small', key, small)
    const main = this.#main.get(key)
    if (main !== undefined) this.#leave('main', key, main)
  }

  /** Reduces the capacity. Returns the evicted keys. */
  shrink(bytesMax: number): string[] {
    assert(bytesMax > 0, 'A cache has room')
    this.#bytesMax = Math.min(bytesMax, this.#bytesMax)
    return this.makeRoom(0)
  }

  /** Yields all cached keys, oldest first within each queue. `kept` marks the main queue. */
  *entries(): Generator<{ readonly key: string; readonly kept: boolean }> {
    for (const key of this.#small.keys()) yield { key, kept: false }
    for (const key of this.#main.keys()) yield { key, kept: true }
  }

  /** Empties all queues. */
  clear(): void {
    this.#small.clear()
    this.#main.clear()
    this.#ghost.clear()
    this.#smallBytes = 0
    this.#mainBytes = 0
  }

  /** Promotes or evicts the oldest block of the small queue. Returns its key if evicted. */
  #advanceSmall(): string | null {
    for (const [key, entry] of this.#small) {
      this.#leave('small', key, entry)
      if (entry.uses > 0) {
        entry.uses = 0
        this.#enter('main', key, entry)
        return null
      }
      this.#ghost.set(key, entry.size)
      return key
    }
    return null
  }

  #advanceMain(): string | null {
    for (const [key, entry] of this.#main) {
      this.#leave('main', key, entry)
      if (entry.uses === 0) return key
      entry.uses--
      this.#enter('main', key, entry)
      return null
    }
    return null
  }

  #enter(queue: 'small' | 'main', key: string, entry: Entry): void {
    if (queue === 'small') this.#smallBytes += entry.size
    else this.#mainBytes += entry.size
    ;(queue === 'small' ? this.#small : this.#main).set(key, entry)
  }

  #leave(queue: 'small' | 'main', key: string, entry: Entry): void {
    if (queue === 'small') this.#smallBytes -= entry.size
    else this.#mainBytes -= entry.size
    ;(queue === 'small' ? this.#small : this.#main).delete(key)
  }
}
