// Compact storage for the search. A state of the model is a short list of integers, each of which
// names an interned value. States are told apart by 64-bit hashes.
import { assert } from '../../../src/base/assert.ts'

/** The element at `index`, which must exist. */
export function at<T>(items: readonly T[], index: number): T {
  const item = items[index]
  assert(item !== undefined, 'The index is within the list')
  return item
}

/** Gives equal values the same small integer. */
export class Interned<T> {
  readonly #ids = new Map<string, number>()
  readonly #values: T[] = []

  idOf(value: T, key: string = JSON.stringify(value)): number {
    const known = this.#ids.get(key)
    if (known !== undefined) return known
    this.#ids.set(key, this.#values.length)
    return this.#values.push(value) - 1
  }

  get(id: number): T {
    return at(this.#values, id)
  }
}

/** Interned immutable lists of integers. The empty list is 0. */
export class Lists {
  readonly #lists = [{ items: [] as number[], rest: 0, longer: new Map<number, number>() }]

  items(list: number): readonly number[] {
    return at(this.#lists, list).items
  }

  /** The list without its first item. */
  shift(list: number): number {
    return at(this.#lists, list).rest
  }

  /** The list with one more item at its end. */
  push(list: number, item: number): number {
    const { items, rest, longer } = at(this.#lists, list)
    let id = longer.get(item)
    if (id === undefined) {
      const shifted = list === 0 ? 0 : this.push(rest, item)
      id = this.#lists.push({ items: [...items, item], rest: shifted, longer: new Map() }) - 1
      longer.set(item, id)
    }
    return id
  }
}

/** A hash set of states with one mark for each. A new state has mark 0. */
export class Visited {
  readonly marks: Uint8Array
  readonly #hashes: Int32Array

  /** The caller must add at most `statesMax` states. */
  constructor(statesMax: number) {
    this.marks = new Uint8Array(2 ** Math.ceil(Math.log2(statesMax * 1.3)))
    this.#hashes = new Int32Array(this.marks.length * 2)
  }

  /** The index of the state's mark. The caller adds the state by setting the mark. */
  slotOf(state: readonly number[]): number {
    let a = 0x243f6a88
    let b = 0x13198a2e
    for (const value of state) {
      a = Math.imul(a ^ value, 0x85ebca6b)
      a ^= a >>> 15
      b = Math.imul(b + value + a, 0xc2b2ae35)
      b ^= b >>> 13
    }
    const hashes = this.#hashes
    const mask = this.marks.length - 1
    let slot = b & mask
    while (this.marks[slot] !== 0 && (hashes[2 * slot] !== a || hashes[2 * slot + 1] !== b)) {
      slot = (slot + 1) & mask
    }
    hashes[2 * slot] = a
    hashes[2 * slot + 1] = b
    return slot
  }
}
