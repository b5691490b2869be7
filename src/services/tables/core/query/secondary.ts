// Maintains the secondary indexes of one replica. Each entry of the table `terms` is a key, the id
// of an index and a term. Every write maintains every declared index. A new index also walks the
// existing keys in steps, and a dropped one is deleted in steps.
//
// The progress is part of the stored state, so a restart continues it. A changed path makes a new
// index with a new id.
import { compareBytes } from '../../../../base/bytes.ts'
import type { Row } from '../../ports/table-index.ts'
import type { IndexSpec } from '../../ports/tables.ts'
import { valuesOf } from '../conflicts/siblings.ts'
import { STEP_ROWS, type RowStore } from '../index/rows.ts'
import type { SecondaryState } from '../index/schema.ts'
import { OVERFLOW, documentsOf, pathOf, termsAt, type Path } from './terms.ts'

/** An entry of a key: the id of an index, and a term. */
export type TermEntry = readonly [id: number, term: Uint8Array]

/** The most entries that a step writes, besides those of its last key. */
const STEP_ENTRIES = 512
/** Earlier releases kept only this many terms of a key. */
const TRUNCATED_TERMS = 256

/** The secondary indexes of an open database. */
export class Secondary {
  readonly #rows: RowStore
  readonly #paths = new WeakMap<SecondaryState, Path>()

  constructor(rows: RowStore) {
    this.#rows = rows
  }

  /** Starts to build the new indexes and to drop the missing ones. */
  configure(specs: readonly IndexSpec[]): void {
    const { state } = this.#rows
    const kept = specs.map(
      (spec): SecondaryState =>
        this.#whole(spec) ?? {
          name: spec.name,
          path: spec.path,
          id: state.nextSecondaryId++,
          buildFrom: state.keys === 0 ? null : [],
          keysBuilt: 0,
          hasLists: false,
          isUncut: true,
        },
    )
    for (const index of state.secondary) if (!kept.includes(index)) state.dropped.push(index.id)
    state.secondary = kept
  }

  /** Returns the index with this name and path. */
  find({ name, path }: IndexSpec): SecondaryState | undefined {
    return this.#rows.state.secondary.find((index) => index.name === name && index.path === path)
  }

  /** Like `find`, but omits an index that may lack terms. */
  #whole(spec: IndexSpec): SecondaryState | undefined {
    const index = this.find(spec)
    if (index === undefined || index.isUncut) return index
    const longest = 'SELECT 1 FROM terms WHERE +id = ? GROUP BY key HAVING count(*) >= ? LIMIT 1'
    if (index.hasLists && this.#rows.sql.get(longest, index.id, TRUNCATED_TERMS)) return undefined
    index.isUncut = true
    return index
  }

  /** Returns a key that has too many terms for this index. */
  overflowingKey(spec: IndexSpec): Uint8Array | undefined {
    const text = 'SELECT key FROM terms INDEXED BY terms_by_term WHERE id = ? AND term = ? LIMIT 1'
    return this.#rows.sql.get<[Uint8Array]>(text, this.find(spec)?.id ?? -1, OVERFLOW)?.[0]
  }

  /** The built share of each index. Only a finished one has 1. */
  get progress(): Record<string, number> {
    const { secondary, keys } = this.#rows.state
    const shareOf = ({ buildFrom, keysBuilt }: SecondaryState): number =>
      buildFrom === null ? 1 : Math.min(0.99, keysBuilt / Math.max(keys, 1))
    return Object.fromEntries(secondary.map((index) => [index.name, shareOf(index)]))
  }

  /** Follows a change of a key's newest row. */
  replace(before: Row | null, after: Row | null): void {
    const { sql, state } = this.#rows
    if (state.secondary.length === 0 || after === null) return
    const entries = this.entriesOf(after, state.secondary)
    if (before !== null && before.value !== null) {
      if (isSame(entries, this.storedEntries(after.key))) return
      this.#rows.written += sql.run('DELETE FROM terms WHERE key = ?', after.key)
    }
    this.#insert(after.key, entries)
  }

  /** Returns the entries that a row must have in these indexes. */
  entriesOf(row: Row, indexes: readonly SecondaryState[]): TermEntry[] {
    const documents = documentsOf(valuesOf(row).map(({ bytes }) => bytes))
    return indexes.flatMap((index) => {
      let path = this.#paths.get(index)
      if (path === undefined) this.#paths.set(index, (path = pathOf(index.path)))
      const terms = termsAt(documents, path)
      if (terms.length > 1) index.hasLists = true
      return terms.map((term): TermEntry => [index.id, term])
    })
  }

  /** Returns the entries that a key has. */
  storedEntries(key: Uint8Array): TermEntry[] {
    return this.#rows.sql.all<[number, Uint8Array]>('SELECT id, term FROM terms WHERE key = ?', key)
  }

  /** Whether an index is being built or dropped. */
  get isBusy(): boolean {
    const { dropped, secondary } = this.#rows.state
    return dropped.length > 0 || secondary.some(({ buildFrom }) => buildFrom !== null)
  }

  /** Does one step of that work. Dropping comes first, because it frees space. */
  step(): void {
    const { sql, state } = this.#rows
    const [id] = state.dropped
    if (id === undefined) return this.#build()
    const some = 'SELECT key, id, term FROM terms WHERE id = ? LIMIT ?'
    const removed = sql.run(`DELETE FROM terms WHERE (key, id, term) IN (${some})`, id, STEP_ROWS)
    this.#rows.written += removed
    if (removed === 0) state.dropped.shift()
  }

  /** Indexes that were declared together share their walk, so each value is parsed once. */
  #build(): void {
    const building = this.#rows.state.secondary.filter(({ buildFrom }) => buildFrom !== null)
    const from = building[0]?.buildFrom ?? null
    if (from === null) return
    const group = building.filter(({ buildFrom }) => String(buildFrom) === String(from))
    const { rows, rest } = this.#rows.slice({ from: new Uint8Array(from), to: null })
    let next = rest?.from ?? null
    let entryCount = 0
    for (const row of rows) {
      if (entryCount >= STEP_ENTRIES) {
        next = row.key
        break
      }
      const entries = this.entriesOf(row, group)
      this.#insert(row.key, entries)
      entryCount += entries.length
      if (row.value !== null) for (const index of group) index.keysBuilt++
    }
    for (const index of group) index.buildFrom = next && [...next]
  }

  #insert(key: Uint8Array, entries: readonly TermEntry[]): void {
    for (const [id, term] of entries) {
      this.#rows.sql.run('INSERT OR IGNORE INTO terms VALUES (?, ?, ?)', key, id, term)
    }
    this.#rows.written += entries.length
  }
}

/** Whether two lists of distinct entries are equal, in any order. */
export function isSame(a: readonly TermEntry[], b: readonly TermEntry[]): boolean {
  if (a.length !== b.length) return false
  const [left, right] = [a.toSorted(compareEntries), b.toSorted(compareEntries)]
  return left.every((entry, at) => compareEntries(entry, right[at] as TermEntry) === 0)
}

const compareEntries = (a: TermEntry, b: TermEntry): number =>
  a[0] - b[0] || compareBytes(a[1], b[1])
