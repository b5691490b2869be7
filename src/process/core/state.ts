// A task's state: a write-back cache over a store that holds only committed entries. A changed
// entry stays in the cache until its commit is confirmed, so a crash leaves nothing to undo.
//
// Without a local store, entries come from a broker, but operators cannot wait. The task therefore
// rehearses an operator's reads, which collects the missing keys, and runs it once they are here.
import { ProcessorError } from './error.ts'
import { exceeds } from './values.ts'

/** A key and its value, or null for a deletion. Keys are ASCII, so all stores sort them alike. */
export type Entry = readonly [key: string, value: string | null]

/** The first `limit` keys in `(after, before)`. */
export interface Range {
  readonly after: string
  readonly before: string
  readonly limit: number
}

/** Committed entries that can be read at once. */
export interface Store {
  get(key: string): string | null
  scan(range: Range): Entry[]
}

/** The largest value of the state, and the largest record between tasks. */
export const VALUE_BYTES_MAX = 1_000_000
/** The largest key of a stateful step. */
const KEY_BYTES_MAX = 512
/** Two escaped keys, with the name of their step, must fit the key of a table. */
const PAIR_LENGTH_MAX = 3900
/** The estimated memory of a cached entry, and the size of a changelog record, besides the text. */
const CELL_BYTES = 120
const RECORD_BYTES = 24

interface Cell {
  readonly key: string
  value: string | null
  /** The number of the seal that takes its last change. */
  seal: number
  /** Whether the changelog may hold a value, so that a deletion needs a tombstone. */
  isLogged: boolean
}

const SPECIAL = /[^!-$&-~]/
const SPECIALS = new RegExp(SPECIAL, 'g')

/** Turns a user's key into printable ASCII without spaces, which separate the parts of a key. */
export const escapeKey = (key: string): string =>
  SPECIAL.test(key)
    ? key.replace(SPECIALS, (char) => `%${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
    : key

/** The inverse of `escapeKey`. */
export const unescapeKey = (id: string): string =>
  id.includes('%')
    ? id.replace(/%(.{4})/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))
    : id

/** Returns a key, or throws unless a stateful step can take it, and store it beside an id. */
export function checkKey(key: string | null, id?: string): string {
  if (key === null) throw new TypeError('The record has no key: use groupBy, or filter it out')
  if (exceeds(key, KEY_BYTES_MAX) || (id && id.length + escapeKey(key).length > PAIR_LENGTH_MAX))
    throw new RangeError(`The key exceeds ${KEY_BYTES_MAX} bytes: group by a hash of it`)
  return key
}

/** Returns `text`, or throws a RangeError if it is too large to store. */
export function storable(text: string): string {
  if (!exceeds(text, VALUE_BYTES_MAX)) return text
  throw new RangeError(
    `A value or a key's state exceeds ${VALUE_BYTES_MAX} bytes: keep less, or use more keys`,
  )
}

/** The entries of all steps of a task. */
export class State {
  readonly store: Store | null
  /** The keys and ranges that rehearsals have missed. The runtime fetches and clears both. */
  readonly missingKeys: Set<string> = new Set()
  readonly missingRanges: Map<Range, (entries: readonly Entry[]) => void> = new Map()
  /** About the size of the changes since the last seal. */
  changedBytes = 0
  #cells = new Map<string, Cell>()
  #changed: Cell[] = []
  #sealed: Cell[] = []
  #seal = 1
  #cachedBytes = 0
  #misses: number | null = null

  constructor(store: Store | null) {
    this.store = store
  }

  get(key: string): string | null {
    const cell = this.#cells.get(key)
    if (cell !== undefined) return cell.value
    if (this.store !== null) return this.#cache(key, this.store.get(key)).value
    if (this.#misses === null) throw new ProcessorError(`A read of '${key}' was not rehearsed`)
    this.#misses++
    this.missingKeys.add(key)
    return null
  }

  /** Whether the cache knows that a key has no value. */
  lacks(key: string): boolean {
    return this.#cells.get(key)?.value === null
  }

  /** Sets or deletes an entry. Returns false if the key is known to have had a value. */
  set(key: string, value: string | null): boolean {
    const cell = this.#cells.get(key) ?? this.#cache(key, null, true)
    const wasEmpty = cell.value === null
    const growth = (value?.length ?? 0) - (cell.value?.length ?? 0)
    this.#cachedBytes += growth
    if (cell.seal === this.#seal) this.changedBytes += growth
    else {
      cell.seal = this.#seal
      this.#changed.push(cell)
      this.changedBytes += RECORD_BYTES + key.length + (value?.length ?? 0)
    }
    cell.value = value
    return wasEmpty
  }

  /** Caches a committed entry, unless the cache knows better. */
  learn(key: string, value: string | null): void {
    if (!this.#cells.has(key)) this.#cache(key, value)
  }

  /** Runs reads for which a missing key counts as empty. Returns whether none was missing. */
  rehearse(read: () => unknown): boolean {
    this.#misses = 0
    read()
    const isComplete = this.#misses === 0
    this.#misses = null
    return isComplete
  }

  /** Yields the keys with a value that the store may lack. */
  *uncommittedKeys(): Generator<string> {
    for (const cells of [this.#sealed, this.#changed])
      for (const { key, value } of cells) if (value !== null) yield key
  }

  /** Returns the changes for a commit. The previous one must have been confirmed. */
  seal(): Entry[] {
    const entries: Entry[] = []
    for (const cell of this.#changed) {
      if (cell.isLogged || cell.value !== null) entries.push([cell.key, cell.value])
      cell.isLogged = cell.value !== null
    }
    this.#sealed = this.#changed
    this.#changed = []
    this.changedBytes = 0
    this.#seal++
    return entries
  }

  /** Notes that the store has the sealed changes. */
  confirm(): void {
    this.#sealed = []
  }

  /** Drops all committed entries once the cache has grown by `bytesMax`. */
  trim(bytesMax: number): void {
    if (this.#cachedBytes <= bytesMax) return
    this.#cachedBytes = 0
    this.#cells = new Map()
    for (const cells of [this.#sealed, this.#changed])
      for (const cell of cells) this.#cells.set(cell.key, cell)
  }

  #cache(key: string, value: string | null, isLogged = value !== null): Cell {
    const cell = { key, value, seal: 0, isLogged }
    this.#cells.set(key, cell)
    this.#cachedBytes += CELL_BYTES + key.length + (value?.length ?? 0)
    return cell
  }
}
