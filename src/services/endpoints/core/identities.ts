// The identities that a partition has stored lately, with their offsets. They lie in hash tables
// of typed arrays, which cost the garbage collector nothing. A full table is followed by a new one,
// and is dropped whole once its newest event has expired. No step therefore moves or deletes
// entries, and none pauses the broker.
import { assert } from '../../../base/assert.ts'
import { int32At } from '../../../record/header.ts'
import { LABEL_AT, REMEMBERED_MS, type Sighting } from './record.ts'

/** A slot has an identity, an offset and a time. */
const SLOT_BYTES = 28
/** The words of an identity before its label. */
const WORDS = LABEL_AT / 4
const SLOTS_MIN = 256
const SLOTS_MAX = 2 ** 20
/** Linear probing is fast up to this load. */
const LOAD_MAX = 0.75

/** A hash table with a power of two of slots. */
class Table {
  readonly words: Int32Array
  readonly offsets: Float64Array
  /** The time of each event, rounded up. It is 0 in a free slot. */
  readonly seconds: Uint32Array
  count = 0
  newestMs = 0

  constructor(slots: number) {
    this.words = new Int32Array(4 * slots)
    this.offsets = new Float64Array(slots)
    this.seconds = new Uint32Array(slots)
  }

  /** The slot that has an identity, or else the free slot for it. */
  slotOf(wanted: Int32Array, hash: number): number {
    const { words, seconds } = this
    const mask = seconds.length - 1
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      let same = 0
      while (same < WORDS && words[4 * slot + same] === wanted[same]) same++
      if (same === WORDS || seconds[slot] === 0) return slot
    }
  }
}

/** The memory from which tables are taken. */
export interface Budget {
  /** The size of the largest table. */
  readonly tableBytesMax: number
  /** Makes room for a new table. It may call `dropOldest` on any identities. */
  reserve(bytes: number): void
}

/** The recent identities of one partition. */
export class Identities {
  readonly #budget: Budget
  readonly #seed: number
  /** Newest first. */
  #tables: Table[] = []
  /** The identity of the current call. */
  readonly #words = new Int32Array(4)

  /** A random `seed` keeps a writer from choosing identities that share a slot. */
  constructor(budget: Budget, seed: number) {
    this.#budget = budget
    this.#seed = seed
  }

  get bytes(): number {
    return this.#tables.reduce((sum, { seconds }) => sum + seconds.length * SLOT_BYTES, 0)
  }

  /** Returns the offset of an event that has not expired, or null. */
  find(identity: Uint8Array, nowMs: number): number | null {
    const hash = this.#hash(identity)
    for (const table of this.#tables) {
      const slot = table.slotOf(this.#words, hash)
      const storedMs = (table.seconds[slot] as number) * 1000
      if (storedMs > 0 && storedMs + REMEMBERED_MS > nowMs) return table.offsets[slot] as number
    }
    return null
  }

  /** Whether an event is known, but by another label. */
  hasOtherLabel(identity: Uint8Array): boolean {
    const hash = this.#hash(identity)
    for (const table of this.#tables) {
      const slot = table.slotOf(this.#words, hash)
      if (table.seconds[slot] !== 0) return table.words[4 * slot + WORDS] !== this.#words[WORDS]
    }
    return false
  }

  /** Notes an event's latest record, unless it has expired. `isNew` saves a search. */
  add({ identity, offset, storedMs }: Sighting, nowMs: number, isNew = false): void {
    if (storedMs + REMEMBERED_MS <= nowMs) return
    if (!isNew && (this.find(identity, nowMs) ?? -1) >= offset) return
    const table = this.#withRoom()
    const slot = table.slotOf(this.#words, this.#hash(identity))
    if (table.seconds[slot] === 0) table.count++
    assert(table.count < table.seconds.length, 'A free slot ends each search')
    for (let i = 0; i < 4; i++) table.words[4 * slot + i] = this.#words[i] as number
    table.offsets[slot] = offset
    table.seconds[slot] = Math.max(1, Math.ceil(storedMs / 1000))
    table.newestMs = Math.max(table.newestMs, storedMs)
  }

  /** Frees the tables whose events have all expired. */
  expire(nowMs: number): void {
    this.#tables = this.#tables.filter(({ newestMs }) => newestMs + REMEMBERED_MS > nowMs)
  }

  /** Forgets the oldest events before their time. Returns their number and the newest time. */
  dropOldest(): { readonly count: number; readonly newestMs: number } | undefined {
    return this.#tables.pop()
  }

  #withRoom(): Table {
    const [newest] = this.#tables
    if (newest !== undefined && newest.count < newest.seconds.length * LOAD_MAX) return newest
    const wanted = Math.min(this.bytes, this.#budget.tableBytesMax) / SLOT_BYTES
    const slots = 2 ** Math.floor(Math.log2(Math.min(Math.max(wanted, SLOTS_MIN), SLOTS_MAX)))
    this.#budget.reserve(slots * SLOT_BYTES)
    const table = new Table(slots)
    this.#tables.unshift(table)
    return table
  }

  /** Also copies the identity to `#words`. */
  #hash(identity: Uint8Array): number {
    let hash = this.#seed
    this.#words[WORDS] = int32At(identity, LABEL_AT)
    for (let i = 0; i < WORDS; i++) {
      const word = (this.#words[i] = int32At(identity, 4 * i))
      hash = Math.imul(hash ^ word, 0x85ebca6b)
      hash = Math.imul(hash ^ (hash >>> 15), 0xc2b2ae35)
      hash ^= hash >>> 13
    }
    return hash
  }
}
