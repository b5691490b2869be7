// Layers the memory cache over the disk cache. Puts go to both, and disk hits are promoted to
// memory.
import type { BlockCache } from './block-cache.ts'

/** A two-level cache. `upper` is the faster level. */
export class LayeredCache implements BlockCache {
  readonly #upper: BlockCache
  readonly #lower: BlockCache

  constructor(upper: BlockCache, lower: BlockCache) {
    this.#upper = upper
    this.#lower = lower
  }

  get(key: string): Uint8Array | null | Promise<Uint8Array | null> {
    const found = this.#upper.get(key)
    if (found !== null && !(found instanceof Promise)) return found
    return this.#getBelow(key, found)
  }

  async #getBelow(
    key: string,
    above: Promise<Uint8Array | null> | null,
  ): Promise<Uint8Array | null> {
    const upper = above === null ? null : await above
    if (upper !== null) return upper
    const lower = await this.#lower.get(key)
    if (lower !== null) this.#upper.put(key, lower)
    return lower
  }

  put(key: string, bytes: Uint8Array, done?: () => void): void {
    if (done === undefined) {
      this.#upper.put(key, bytes)
      this.#lower.put(key, bytes)
      return
    }
    let references = 2
    const release = (): void => {
      if (--references === 0) done()
    }
    this.#upper.put(key, bytes, release)
    this.#lower.put(key, bytes, release)
  }

  /** Skips the upper level, so that a scan does not evict hot blocks from memory. */
  putPassing(key: string, bytes: Uint8Array, done?: () => void): void {
    this.#lower.put(key, bytes, done)
  }

  drop(keyPrefix: string): void {
    this.#upper.drop(keyPrefix)
    this.#lower.drop(keyPrefix)
  }

  async close(): Promise<void> {
    await Promise.all([this.#upper.close(), this.#lower.close()])
  }
}
