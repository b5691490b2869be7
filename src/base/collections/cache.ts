// A bounded map that evicts its least recently used entries. A list keeps the order, because a Map
// finds its first key only by walking past those that were deleted.

/** The bounds of a cache. A missing bound does not apply. */
export interface CacheBounds<Key, Value> {
  readonly entriesMax?: number
  /** The limit for the sum of `sizeOf`. */
  readonly sizeMax?: number
  /** Called once, when an entry is set. */
  readonly sizeOf?: (value: Value, key: Key) => number
  /** Whether the entry that was set last stays, even if it alone exceeds `sizeMax`. */
  readonly keepsNewest?: boolean
}

interface Entry<Key, Value> {
  readonly key: Key
  readonly value: Value
  readonly size: number
  older: Entry<Key, Value> | null
  newer: Entry<Key, Value> | null
}

/** Each operation takes constant time for each entry that it touches. */
export class Cache<Key, Value> {
  readonly #bounds: CacheBounds<Key, Value>
  readonly #entries = new Map<Key, Entry<Key, Value>>()
  #oldest: Entry<Key, Value> | null = null
  #newest: Entry<Key, Value> | null = null
  #size = 0

  constructor(bounds: CacheBounds<Key, Value>) {
    this.#bounds = bounds
  }

  /** The number of entries. */
  get count(): number {
    return this.#entries.size
  }

  /** The sum of their sizes. */
  get size(): number {
    return this.#size
  }

  /** Returns a value, and makes its entry the newest. */
  get(key: Key): Value | undefined {
    const entry = this.#entries.get(key)
    if (entry !== undefined && entry !== this.#newest) {
      this.#unlink(entry)
      this.#append(entry)
    }
    return entry?.value
  }

  /** Returns a value, and leaves the order as it is. */
  peek(key: Key): Value | undefined {
    return this.#entries.get(key)?.value
  }

  /** A copy of the keys. */
  keys(): Key[] {
    return [...this.#entries.keys()]
  }

  /** Adds or replaces an entry as the newest, and evicts down to the bounds. */
  set(key: Key, value: Value): void {
    const { entriesMax = Infinity, sizeMax = Infinity, sizeOf, keepsNewest } = this.#bounds
    this.delete(key)
    const entry = { key, value, size: sizeOf?.(value, key) ?? 0, older: null, newer: null }
    this.#entries.set(key, entry)
    this.#size += entry.size
    this.#append(entry)
    const kept = keepsNewest === true ? entry : null
    while (this.count > entriesMax || this.#size > sizeMax) {
      if (this.#oldest === null || this.#oldest === kept) return
      this.delete(this.#oldest.key)
    }
  }

  /** Returns whether the key had an entry. */
  delete(key: Key): boolean {
    const entry = this.#entries.get(key)
    if (entry === undefined) return false
    this.#size -= entry.size
    this.#unlink(entry)
    return this.#entries.delete(key)
  }

  clear(): void {
    this.#entries.clear()
    this.#oldest = this.#newest = null
    this.#size = 0
  }

  #append(entry: Entry<Key, Value>): void {
    entry.older = this.#newest
    entry.newer = null
    if (this.#newest === null) this.#oldest = entry
    else this.#newest.newer = entry
    this.#newest = entry
  }

  #unlink({ older, newer }: Entry<Key, Value>): void {
    if (older === null) this.#oldest = newer
    else older.newer = newer
    if (newer === null) this.#newest = older
    else newer.older = older
  }
}
