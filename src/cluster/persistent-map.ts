// An immutable map with structural sharing, implemented as a 32-way hash array mapped trie
// (Bagwell, 2001). The metadata image uses it so that a change copies only one short path and old
// images stay valid.
//
// A draft modifies its own nodes in place, so a batch of changes copies each path once. Integer
// keys hash to themselves, which stores partitions as a dense radix trie. Iteration follows hash
// order. That order is stable for equal content, but callers must not rely on it.
import { assert } from '../base/assert.ts'

/** A map key. Numbers must be integers. */
export type MapKey = string | number

interface Leaf<K, V> {
  readonly kind: 'leaf'
  readonly hash: number
  readonly key: K
  readonly value: V
}

/** Leaves with identical 32-bit hashes. */
interface Collision<K, V> {
  readonly kind: 'collision'
  readonly hash: number
  readonly leaves: readonly Leaf<K, V>[]
}

interface Branch<K, V> {
  readonly kind: 'branch'
  /** The draft that created this node and may modify it. Other drafts must copy it. */
  readonly owner: object
  bitmap: number
  readonly nodes: Node<K, V>[]
}

type Node<K, V> = Leaf<K, V> | Collision<K, V> | Branch<K, V>

const BITS = 5

/** A loop over partitions looks the same topic up many times. */
const lastHashed = { key: '', hash: hashText('') }

const hashOf = (key: MapKey): number => {
  if (typeof key === 'number') return key | 0
  if (key !== lastHashed.key) {
    lastHashed.key = key
    lastHashed.hash = hashText(key)
  }
  return lastHashed.hash
}

function hashText(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) | 0
}

const bitOf = (hash: number, shift: number): number => 1 << ((hash >>> shift) & 31)

const countBits = (value: number): number => {
  let v = value - ((value >>> 1) & 0x55555555)
  v = (v & 0x33333333) + ((v >>> 2) & 0x33333333)
  return Math.imul((v + (v >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24
}

const slotOf = (bitmap: number, bit: number): number => countBits(bitmap & (bit - 1))

const find = <K extends MapKey, V>(root: Node<K, V> | null, key: K): Leaf<K, V> | undefined => {
  const hash = hashOf(key)
  let node = root
  for (let shift = 0; node !== null; shift += BITS) {
    if (node.kind === 'leaf') return node.key === key ? node : undefined
    if (node.kind === 'collision') {
      return node.hash === hash ? node.leaves.find((leaf) => leaf.key === key) : undefined
    }
    const bit = bitOf(hash, shift)
    if ((node.bitmap & bit) === 0) return undefined
    node = node.nodes[slotOf(node.bitmap, bit)] ?? null
  }
  return undefined
}

const split = <K, V>(
  owner: object,
  shift: number,
  a: Leaf<K, V> | Collision<K, V>,
  b: Leaf<K, V>,
): Branch<K, V> => {
  assert(shift <= 30, 'Different hashes differ in one of their 32 bits')
  const bitA = bitOf(a.hash, shift)
  const bitB = bitOf(b.hash, shift)
  if (bitA === bitB) {
    return { kind: 'branch', owner, bitmap: bitA, nodes: [split(owner, shift + BITS, a, b)] }
  }
  const nodes = bitA >>> 0 < bitB >>> 0 ? [a, b] : [b, a]
  return { kind: 'branch', owner, bitmap: bitA | bitB, nodes }
}

const editable = <K, V>(branch: Branch<K, V>, owner: object): Branch<K, V> =>
  branch.owner === owner
    ? branch
    : { kind: 'branch', owner, bitmap: branch.bitmap, nodes: [...branch.nodes] }

const put = <K, V>(
  node: Node<K, V> | null,
  shift: number,
  leaf: Leaf<K, V>,
  owner: object,
): Node<K, V> => {
  if (node === null) return leaf
  if (node.kind === 'leaf') {
    if (node.key === leaf.key) return node.value === leaf.value ? node : leaf
    if (node.hash !== leaf.hash) return split(owner, shift, node, leaf)
    return { kind: 'collision', hash: leaf.hash, leaves: [node, leaf] }
  }
  if (node.kind === 'collision') {
    if (node.hash !== leaf.hash) return split(owner, shift, node, leaf)
    const others = node.leaves.filter((other) => other.key !== leaf.key)
    return { kind: 'collision', hash: leaf.hash, leaves: [...others, leaf] }
  }
  const bit = bitOf(leaf.hash, shift)
  const slot = slotOf(node.bitmap, bit)
  if ((node.bitmap & bit) === 0) {
    const branch = editable(node, owner)
    branch.bitmap |= bit
    branch.nodes.splice(slot, 0, leaf)
    return branch
  }
  const before = node.nodes[slot] ?? null
  const after = put(before, shift + BITS, leaf, owner)
  if (after === before) return node
  const branch = editable(node, owner)
  branch.nodes[slot] = after
  return branch
}

const remove = <K, V>(
  node: Node<K, V>,
  shift: number,
  hash: number,
  key: K,
  owner: object,
): Node<K, V> | null => {
  if (node.kind === 'leaf') return node.key === key ? null : node
  if (node.kind === 'collision') {
    const leaves = node.leaves.filter((leaf) => leaf.key !== key)
    if (leaves.length === node.leaves.length) return node
    return leaves.length === 1 ? (leaves[0] ?? null) : { ...node, leaves }
  }
  const bit = bitOf(hash, shift)
  if ((node.bitmap & bit) === 0) return node
  const slot = slotOf(node.bitmap, bit)
  const before = node.nodes[slot]
  assert(before !== undefined, 'A branch has a node for each bit of its bitmap')
  const after = remove(before, shift + BITS, hash, key, owner)
  if (after === before) return node
  const branch = editable(node, owner)
  if (after === null) {
    branch.bitmap &= ~bit
    branch.nodes.splice(slot, 1)
  } else branch.nodes[slot] = after
  if (branch.nodes.length === 0) return null
  const only = branch.nodes.length === 1 ? branch.nodes[0] : undefined
  return only !== undefined && only.kind !== 'branch' ? only : branch
}

const walk = function* <K, V>(node: Node<K, V> | null): Generator<Leaf<K, V>> {
  if (node === null) return
  if (node.kind === 'leaf') yield node
  else if (node.kind === 'collision') yield* node.leaves
  else for (const child of node.nodes) yield* walk(child)
}

const visitLeaves = <K, V>(node: Node<K, V> | null, visit: (leaf: Leaf<K, V>) => void): void => {
  if (node === null) return
  if (node.kind === 'leaf') return visit(node)
  for (const child of node.kind === 'branch' ? node.nodes : node.leaves) visitLeaves(child, visit)
}

const childOf = <K, V>(branch: Branch<K, V>, bit: number): Node<K, V> | null =>
  (branch.bitmap & bit) === 0 ? null : (branch.nodes[slotOf(branch.bitmap, bit)] ?? null)

const collectChanges = <K, V>(a: Node<K, V> | null, b: Node<K, V> | null, keys: K[]): void => {
  if (a === b) return
  if (a?.kind === 'branch' && b?.kind === 'branch') {
    for (let bit = 1; bit !== 0; bit <<= 1) collectChanges(childOf(a, bit), childOf(b, bit), keys)
    return
  }
  if (a?.kind === 'leaf' && b?.kind === 'leaf' && a.key === b.key) {
    if (a.value !== b.value) keys.push(a.key)
    return
  }
  const before = new Map<K, V>()
  visitLeaves(a, ({ key, value }) => before.set(key, value))
  visitLeaves(b, ({ key, value }) => {
    if (before.get(key) !== value) keys.push(key)
    before.delete(key)
  })
  for (const key of before.keys()) keys.push(key)
}

/** An immutable map. Versions share their unchanged nodes. */
export class PersistentMap<K extends MapKey, V> {
  readonly size: number
  readonly #root: Node<K, V> | null

  private constructor(root: Node<K, V> | null, size: number) {
    this.#root = root
    this.size = size
  }

  /** The map without entries. */
  static empty<K extends MapKey, V>(): PersistentMap<K, V> {
    return new PersistentMap<K, V>(null, 0)
  }

  get(key: K): V | undefined {
    return find(this.#root, key)?.value
  }

  has(key: K): boolean {
    return find(this.#root, key) !== undefined
  }

  *keys(): Generator<K> {
    for (const leaf of walk(this.#root)) yield leaf.key
  }

  *values(): Generator<V> {
    for (const leaf of walk(this.#root)) yield leaf.value
  }

  /** Visits every value. Several times faster than `values`. */
  forEach(visit: (value: V) => void): void {
    visitLeaves(this.#root, (leaf) => visit(leaf.value))
  }

  /** The keys that were added, removed or given another value. Skips the shared nodes. */
  keysChangedSince(before: PersistentMap<K, V>): K[] {
    const keys: K[] = []
    collectChanges(before.#root, this.#root, keys)
    return keys
  }

  /** Returns a mutable draft. This map does not change. */
  draft(): MapDraft<K, V> {
    return new MapDraft(this, this.#root, (root, size) => new PersistentMap<K, V>(root, size))
  }
}

/** A map under construction. `freeze` may be called again after more changes. */
export class MapDraft<K extends MapKey, V> {
  #frozen: PersistentMap<K, V> | null
  #root: Node<K, V> | null
  #size: number
  #owner: object = {}
  readonly #make: (root: Node<K, V> | null, size: number) => PersistentMap<K, V>

  /** For PersistentMap.draft() only. */
  constructor(
    from: PersistentMap<K, V>,
    root: Node<K, V> | null,
    make: (root: Node<K, V> | null, size: number) => PersistentMap<K, V>,
  ) {
    this.#frozen = from
    this.#root = root
    this.#size = from.size
    this.#make = make
  }

  get size(): number {
    return this.#size
  }

  get(key: K): V | undefined {
    return find(this.#root, key)?.value
  }

  has(key: K): boolean {
    return find(this.#root, key) !== undefined
  }

  set(key: K, value: V): void {
    assert(typeof key === 'string' || Number.isInteger(key), 'A numeric map key is an integer')
    const isNew = !this.has(key)
    const leaf: Leaf<K, V> = { kind: 'leaf', hash: hashOf(key), key, value }
    const root = put(this.#root, 0, leaf, this.#owner)
    if (isNew) this.#size += 1
    this.#changed(root)
  }

  delete(key: K): boolean {
    if (this.#root === null || !this.has(key)) return false
    this.#changed(remove(this.#root, 0, hashOf(key), key, this.#owner))
    this.#size -= 1
    return true
  }

  #changed(root: Node<K, V> | null): void {
    this.#root = root
    this.#frozen = null
  }

  /** Returns the current content as a map. Returns the original map if nothing changed. */
  freeze(): PersistentMap<K, V> {
    this.#frozen ??= this.#make(this.#root, this.#size)
    this.#owner = {}
    return this.#frozen
  }
}
