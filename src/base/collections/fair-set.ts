// A set whose items have owners, such as connections and their addresses. It chooses the item to
// evict at a limit: the oldest of the owner that has the most. One owner therefore cannot displace
// the rest.

/** All operations take constant time. */
export class FairSet<Item> {
  readonly #owners = new Map<Item, string>()
  readonly #groups = new Map<string, Set<Item>>()
  /** The groups by their size. */
  readonly #ranks = new Map<number, Set<Set<Item>>>()
  #largest = 0

  get size(): number {
    return this.#owners.size
  }

  /** The next item to evict. */
  get victim(): Item | undefined {
    const [group = []] = this.#ranks.get(this.#largest) ?? []
    const [oldest] = group
    return oldest
  }

  /** Adds an item that is not in the set. */
  add(item: Item, owner: string): void {
    const group = this.#groups.get(owner) ?? new Set<Item>()
    this.#owners.set(item, owner)
    this.#groups.set(owner, group.add(item))
    this.#rerank(group, group.size - 1)
  }

  /** Returns false if the item is not in the set. */
  delete(item: Item): boolean {
    const owner = this.#owners.get(item) ?? ''
    const group = this.#groups.get(owner)
    if (group?.delete(item) !== true) return false
    this.#owners.delete(item)
    if (group.size === 0) this.#groups.delete(owner)
    this.#rerank(group, group.size + 1)
    return true
  }

  #rerank(group: Set<Item>, oldSize: number): void {
    const { size } = group
    const old = this.#ranks.get(oldSize)
    old?.delete(group)
    if (old?.size === 0) this.#ranks.delete(oldSize)
    if (size > 0) this.#ranks.set(size, (this.#ranks.get(size) ?? new Set<Set<Item>>()).add(group))
    if (size > this.#largest || !this.#ranks.has(this.#largest)) this.#largest = size
  }
}
