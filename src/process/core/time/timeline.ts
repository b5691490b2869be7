// Entries of the state that fall due at a time: windows, buffered records and timers. Their keys
// sort by time, so an entry is its own timer. A heap holds all keys up to a horizon, and the rest
// is read from the store in pages, so memory does not grow with the number of entries.
import type { Entry, State } from '../state.ts'

const TIME_DIGITS = 11
const PAGE_MIN = 16
const PAGE_MAX = 1000
const PAGE_BYTES = 1 << 20
const HEAP_MAX = 50_000
const PREFIXES_MAX = 256

/** An entry that has fallen due. */
export interface Due {
  readonly time: number
  readonly id: string
  readonly value: string
}

/** An operator's handling of due entries. */
export interface Expiry {
  /** Entries up to this time are due. */
  until(): number
  /** Set if results wait for these entries' event time. */
  readonly emits?: boolean
  /** Set if the entries are records on their way, which only their program may finish. */
  readonly holds?: boolean
  /** Performs all reads of `fire`. */
  read?(due: Due): unknown
  /** Handles an entry, which has been deleted. */
  fire?(due: Due): void
}

/** One ordered part of a step's state. */
export class Timeline {
  readonly expiry: Expiry
  readonly #state: State
  readonly #prefix: string
  readonly #end: string
  readonly #prefixes = new Map<number, string>()
  /** It may also hold duplicates and deleted keys. */
  #heap: string[] = []
  #horizon: string
  #page = PAGE_MIN
  #earliest = -Infinity

  constructor(state: State, prefix: string, expiry: Expiry) {
    this.expiry = expiry
    this.#state = state
    this.#prefix = prefix
    this.#horizon = prefix
    this.#end = `${prefix}~`
  }

  /** No entry is due before this time. */
  get earliest(): number {
    return this.#earliest
  }

  /** Returns the state's key of an entry. */
  key(time: number, id: string): string {
    let prefix = this.#prefixes.get(time)
    if (prefix === undefined) {
      if (this.#prefixes.size >= PREFIXES_MAX) this.#prefixes.clear()
      prefix = [this.#prefix, time.toString(36).padStart(TIME_DIGITS, '0'), ' '].join('')
      this.#prefixes.set(time, prefix)
    }
    return prefix + id
  }

  /** Sets the entry whose key `key` has returned for `time`. */
  set(time: number, key: string, value: string): void {
    if (!this.#state.set(key, value)) return
    if (time < this.#earliest) this.#earliest = time
    if (key > this.#horizon) return
    push(this.#heap, key)
    if (this.#heap.length < HEAP_MAX) return
    this.#heap.sort().length = HEAP_MAX / 2
    this.#horizon = this.#heap.at(-1) as string
  }

  /** Adds an entry that does not exist. If it goes before the next commit, it is never written. */
  add(time: number, id: string, value: string): void {
    const key = this.key(time, id)
    this.#state.learn(key, null)
    this.set(time, key, value)
  }

  delete(time: number, id: string): void {
    const heap = this.#heap
    this.#state.set(this.key(time, id), null)
    // A deleted entry must not look like a result that waits.
    while (heap[0] !== undefined && this.#state.lacks(heap[0])) pop(heap)
    if (heap[0] !== undefined) this.#earliest = this.#timeOf(heap[0])
    else if (this.#horizon === this.#end) this.#earliest = Infinity
  }

  /** Deletes and returns the first due entry. It is `missing` until the runtime has fetched it. */
  take(): Due | 'missing' | null {
    const until = this.expiry.until()
    while (this.#earliest <= until) {
      const key = this.#heap[0]
      if (key === undefined) {
        if (this.#horizon === this.#end) this.#earliest = Infinity
        else if (!this.#readPage()) return 'missing'
        continue
      }
      this.#earliest = this.#timeOf(key)
      if (this.#earliest > until) break
      if (this.#state.store === null && !this.#rehearse(key)) {
        for (const next of this.#heap) if (this.#timeOf(next) <= until) this.#rehearse(next)
        return 'missing'
      }
      pop(this.#heap)
      const due = this.#read(key)
      if (due === null) continue
      this.#state.set(key, null)
      return due
    }
    return null
  }

  #timeOf(key: string): number {
    return parseInt(key.substring(this.#prefix.length, this.#prefix.length + TIME_DIGITS), 36)
  }

  #read(key: string): Due | null {
    const value = this.#state.get(key)
    const id = key.substring(this.#prefix.length + TIME_DIGITS + 1)
    return value === null ? null : { time: this.#timeOf(key), id, value }
  }

  #rehearse(key: string): boolean {
    return this.#state.rehearse(() => {
      const due = this.#read(key)
      if (due !== null) this.expiry.read?.(due)
    })
  }

  #readPage(): boolean {
    const state = this.#state
    const range = { after: this.#horizon, before: this.#end, limit: this.#page }
    const accept = (entries: readonly Entry[]): void => {
      if (this.#horizon !== range.after) return
      this.#horizon = entries[range.limit - 1]?.[0] ?? this.#end
      let bytes = 0
      for (const [key, value] of entries) {
        state.learn(key, value)
        push(this.#heap, key)
        bytes += value?.length ?? 0
      }
      for (const key of state.uncommittedKeys())
        if (key > range.after && key <= this.#horizon) push(this.#heap, key)
      this.#page = bytes > PAGE_BYTES ? PAGE_MIN : Math.min(PAGE_MAX, 4 * this.#page)
    }
    if (state.store === null) state.missingRanges.set(range, accept)
    else accept(state.store.scan(range))
    return state.store !== null
  }
}

function push(heap: string[], key: string): void {
  let at = heap.length
  for (let up = (at - 1) >> 1; at > 0 && (heap[up] as string) > key; up = (at - 1) >> 1) {
    heap[at] = heap[up] as string
    at = up
  }
  heap[at] = key
}

function pop(heap: string[]): void {
  const key = heap.pop() as string
  if (heap.length === 0) return
  let at = 0
  for (let down = 1; down < heap.length; down = 2 * at + 1) {
    if (down + 1 < heap.length && (heap[down + 1] as string) < (heap[down] as string)) down++
    if (key <= (heap[down] as string)) break
    heap[at] = heap[down] as string
    at = down
  }
  heap[at] = key
}
