// The promises that clients were given, and their check against what the cluster holds.

/** Records or keys that one request or transaction has written. */
export interface Write {
  readonly ids: readonly string[]
  /** `partial` is an unknown outcome of a write that is not atomic. */
  fate: 'promised' | 'unknown' | 'partial' | 'refused'
  /** The wall times of the first attempt and of the promise. */
  readonly begunMs: number
  promisedMs: number
}

/** The writes to one topic or table. */
export class Book {
  readonly name: string
  readonly #wallMs: () => number
  readonly #writes: Write[] = []

  constructor(name: string, wallMs: () => number) {
    this.name = name
    this.#wallMs = wallMs
  }

  /** Notes a write with new ids, before it is sent. */
  begin(count = 1, fate: Write['fate'] = 'unknown'): Write {
    const ids = Array.from({ length: count }, (_, at) => `w${this.#writes.length}.${at}`)
    const write = { ids, fate, begunMs: this.#wallMs(), promisedMs: Infinity }
    this.#writes.push(write)
    return write
  }

  promise(write: Write): void {
    write.fate = 'promised'
    write.promisedMs = this.#wallMs()
  }

  /** A disaster at `lostMs` may have taken the writes that were promised from `safeMs` on. */
  excuse(safeMs: number, lostMs: number, fate: Write['fate'] = 'unknown'): void {
    for (const write of this.#writes) {
      if (write.fate === 'promised' && write.promisedMs >= safeMs && write.begunMs <= lostMs) {
        write.fate = fate
      }
    }
  }

  /** Yields a sentence for each broken promise. */
  *problems(found: readonly string[]): Generator<string, void> {
    const left = Map.groupBy(found, (id) => id)
    for (const [id, { length }] of left) {
      if (length > 1) yield `Repeated write: ${this.name} has ${id} ${length} times`
    }
    for (const { ids, fate } of this.#writes) {
      const { length } = ids.filter((id) => left.delete(id))
      const what = `${this.name} has ${length} of ${ids.join(' ')}`
      if (fate === 'promised' && length < ids.length) yield `Lost write: ${what}`
      if (fate === 'refused' && length > 0) yield `Refused write: ${what}`
      if (fate === 'unknown' && length % ids.length !== 0) yield `Torn write: ${what}`
    }
    for (const id of left.keys()) yield `Foreign write: ${this.name} has ${id}`
  }
}
