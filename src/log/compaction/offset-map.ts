// A fixed-size map from each record key to its latest offset. It uses open addressing over two
// typed arrays, with 24 bytes per slot. A full map rejects new keys, and the caller stops there.
//
// Keys are identified by 128 bits of their SHA-256. A collision would delete the latest value of
// the older key. Clients choose the keys, so the hash must resist deliberate collisions.
import { assert } from '../../base/assert.ts'
import type { Crypto } from '../../ports/crypto.ts'

/** Bytes of memory per slot: four words of hash and an offset. */
export const SLOT_BYTES = 24
/** Minimum number of slots. */
const SLOTS_MIN = 16
/** Marks an empty slot. */
const EMPTY = -1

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
  readonly #hashes: Uint32Array
  readonly #offsets: Float64Array
  #size = 0
  #h0 = 0
  #h1 = 0
  #h2 = 0
  #h3 = 0

  constructor(crypto: Pick<Crypto, 'sha256'>, size: OffsetMapSize) {
    assert(size.loadFactor > 0, 'The load factor is positive')
    assert(size.loadFactor <= 1, 'The load factor is at most 1')
    const wanted = Math.ceil(size.keysMax / size.loadFactor) + 1
    const slots = Math.min(Math.floor(size.bytesMax / SLOT_BYTES), wanted)
    this.#crypto = crypto
    this.#slots = Math.max(SLOTS_MIN, slots)
    // Keep at least one slot empty, so that every probe terminates.
    this.#keysMax = Math.min(Math.floor(this.#slots * size.loadFactor), this.#slots - 1)
    this.#hashes = new Uint32Array(this.#slots * 4)
    this.#offsets = new Float64Array(this.#slots).fill(EMPTY)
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
   * nothing if the key is new and the map is full.
   */
  put(key: Uint8Array, offset: number): boolean {
    assert(offset >= 0, 'An offset is not negative')
    const slot = this.#find(key)
    const known = this.#offsets[slot] as number
    if (known === EMPTY) {
      if (this.#size === this.#keysMax) return false
      this.#size++
      const at = slot * 4
      this.#hashes[at] = this.#h0
      this.#hashes[at + 1] = this.#h1
      this.#hashes[at + 2] = this.#h2
      this.#hashes[at + 3] = this.#h3
    }
    assert(offset > known, 'The offsets of a key increase')
    this.#offsets[slot] = offset
    return true
  }

  /** Returns the latest offset of `key`, or -1 if the key is absent. */
  get(key: Uint8Array): number {
    return this.#offsets[this.#find(key)] as number
  }

  /** Returns the slot of `key`, or the empty slot for it. Stores its hash in `#h0` to `#h3`. */
  #find(key: Uint8Array): number {
    const hash = this.#crypto.sha256(key)
    this.#h0 = wordAt(hash, 0)
    this.#h1 = wordAt(hash, 4)
    this.#h2 = wordAt(hash, 8)
    this.#h3 = wordAt(hash, 12)
    let slot = this.#h0 % this.#slots
    while (this.#offsets[slot] !== EMPTY) {
      const at = slot * 4
      if (
        this.#hashes[at] === this.#h0 &&
        this.#hashes[at + 1] === this.#h1 &&
        this.#hashes[at + 2] === this.#h2 &&
        this.#hashes[at + 3] === this.#h3
      ) {
        return slot
      }
      slot = slot + 1 === this.#slots ? 0 : slot + 1
    }
    return slot
  }
}

/** Reads a big-endian uint32. */
const wordAt = (bytes: Uint8Array, at: number): number =>
  (((bytes[at] as number) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)) >>>
  0
