// A fixed-size map from each record key to its latest offset. It uses open addressing over one
// typed array. A full map rejects new keys, and the caller stops there.
//
// A key is identified by its SHA-256: 32 bits choose the slot, which stores 96 others. A collision
// would delete the latest value of the older key. Clients choose the keys, so the hash must resist
// deliberate collisions.
import { assert } from '../../base/assert.ts'
import type { Crypto } from '../../ports/crypto.ts'

/** A slot has three words of hash, and the distance of its offset from the map's base. */
const SLOT_WORDS = 4
/** Bytes of memory per slot. */
export const SLOT_BYTES = SLOT_WORDS * 4
/** Minimum number of slots. */
const SLOTS_MIN = 16
/** The distance in an empty slot. */
const EMPTY = 0
const DISTANCE_MAX = 2 ** 32 - 1

/** Size limits of an OffsetMap. */
export interface OffsetMapSize {
  /** Maximum memory in bytes: `log.cleaner.dedupe.buffer.size`. */
  readonly bytesMax: number
  /** Maximum fraction of occupied slots, in (0, 1]. */
  readonly loadFactor: number
  /** Upper bound on the number of keys. The map allocates no more than they need. */
  readonly keysMax: number
}

/** Keys and their newest offsets. */
export class OffsetMap {
  readonly #crypto: Pick<Crypto, 'sha256'>
  readonly #slots: number
  readonly #keysMax: number
  readonly #words: Uint32Array
  #size = 0
  /** The offset before the first one in the map. */
  #base = 0

  constructor(crypto: Pick<Crypto, 'sha256'>, size: OffsetMapSize) {
    assert(size.loadFactor > 0, 'The load factor is positive')
    assert(size.loadFactor <= 1, 'The load factor is at most 1')
    const wanted = Math.ceil(size.keysMax / size.loadFactor) + 1
    const slots = Math.min(Math.floor(size.bytesMax / SLOT_BYTES), wanted)
    this.#crypto = crypto
    this.#slots = Math.max(SLOTS_MIN, slots)
    // Keep at least one slot empty, so that every probe terminates.
    this.#keysMax = Math.min(Math.floor(this.#slots * size.loadFactor), this.#slots - 1)
    this.#words = new Uint32Array(this.#slots * SLOT_WORDS)
    assert(this.#keysMax > 0, 'A map has room for a key')
  }

  /** Keys in the map. */
  get size(): number {
    return this.#size
  }

  /** Allocated memory in bytes. */
  get memoryBytes(): number {
    return this.#slots * SLOT_BYTES
  }

  /**
   * Sets the latest offset of `key`. Offsets must increase between calls. Returns false and changes
   * nothing if the key is new and the map is full, or if the offset is too far beyond the first.
   */
  put(key: Uint8Array, offset: number): boolean {
    assert(offset >= 0, 'An offset is not negative')
    if (this.#size === 0) this.#base = offset - 1
    const distance = offset - this.#base
    if (distance > DISTANCE_MAX) return false
    const words = this.#words
    const hash = this.#crypto.sha256(key)
    const at = this.#find(hash)
    const known = words[at] as number
    assert(distance > known, 'The offsets of a key increase')
    if (known === EMPTY) {
      if (this.#size === this.#keysMax) return false
      this.#size++
      for (let word = 1; word < SLOT_WORDS; word++) words[at + word] = wordAt(hash, word)
    }
    words[at] = distance
    return true
  }

  /** Returns the latest offset of `key`, or -1 if the key is absent. */
  get(key: Uint8Array): number {
    const distance = this.#words[this.#find(this.#crypto.sha256(key))] as number
    return distance === EMPTY ? -1 : this.#base + distance
  }

  /** Returns the first word of the slot that has `hash`, or of the empty slot for it. */
  #find(hash: Uint8Array): number {
    const words = this.#words
    const h1 = wordAt(hash, 1)
    const h2 = wordAt(hash, 2)
    const h3 = wordAt(hash, 3)
    let at = (wordAt(hash, 0) % this.#slots) * SLOT_WORDS
    while (words[at] !== EMPTY) {
      if (words[at + 1] === h1 && words[at + 2] === h2 && words[at + 3] === h3) break
      at = (at + SLOT_WORDS) % words.length
    }
    return at
  }
}

/** Reads the big-endian uint32 with this index. */
const wordAt = (bytes: Uint8Array, index: number): number =>
  (((bytes[index * 4] as number) << 24) |
    ((bytes[index * 4 + 1] as number) << 16) |
    ((bytes[index * 4 + 2] as number) << 8) |
    (bytes[index * 4 + 3] as number)) >>>
  0
