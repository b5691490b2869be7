// The in-memory Raft log of one node. It holds the entries after a base index and tracks how many
// are durable, committed and applied. It implements log matching and is independent of roles, time
// and files.
//
// Invariants: base ≤ applied ≤ committed ≤ last, and base ≤ stable ≤ last. Entries in (stable,
// persisting] belong to a Ready that is being persisted. Truncation lowers both indexes, so a
// replacement entry never counts as durable before it is written.
import { assert, must } from '../base/assert.ts'
import type { Term } from '../base/units.ts'
import { term } from '../base/units.ts'
import type { Entry } from './messages.ts'
import { entryBytes } from './messages.ts'

/** The initial state of a log. */
export interface LogStart {
  readonly baseIndex: number
  readonly baseTerm: Term
  /** The durable entries, contiguous from `baseIndex + 1`. */
  readonly entries: readonly Entry[]
  /** The last index known to be committed. Entries up to `applied` are in the state machine. */
  readonly committed: number
  readonly applied: number
}

/** A log addressed by absolute index. Compaction does not change indexes. */
export class RaftLog {
  #baseIndex: number
  #baseTerm: Term
  #entries: Entry[]
  #stable: number
  #persisting: number
  #committed: number
  #applied: number

  constructor(start: LogStart) {
    this.#baseIndex = start.baseIndex
    this.#baseTerm = start.baseTerm
    this.#entries = [...start.entries]
    this.#stable = this.lastIndex
    this.#persisting = this.lastIndex
    this.#committed = start.committed
    this.#applied = start.applied
    assert(start.applied >= start.baseIndex, 'Applied index is below the base index')
    assert(start.committed >= start.applied, 'Applied index exceeds the commit index')
    assert(start.committed <= this.lastIndex, 'Commit index exceeds the last index')
    assert(
      this.#entries.every((e, i) => e.index === start.baseIndex + 1 + i),
      'A log has a gap',
    )
  }

  /** Index before the first entry held. */
  get baseIndex(): number {
    return this.#baseIndex
  }

  get lastIndex(): number {
    return this.#baseIndex + this.#entries.length
  }

  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#baseTerm
  }

  /** Last index that is durable on this node's disk. */
  get stable(): number {
    return this.#stable
  }

  get committed(): number {
    return this.#committed
  }

  /** Last index returned for applying. */
  get applied(): number {
    return this.#applied
  }

  /** Term of the entry at `index`; null before the base or after the end. */
  termAt(index: number): Term | null {
    if (index === this.#baseIndex) return this.#baseTerm
    if (index < this.#baseIndex || index > this.lastIndex) return null
    return this.at(index).term
  }

  /** The entry at `index`, which must be held. */
  at(index: number): Entry {
    return must(this.#entries[index - this.#baseIndex - 1], 'Index is outside the log')
  }

  /** Entries in [from, to), limited to `bytesMax`. Always includes the first entry. */
  slice(range: { readonly from: number; readonly to: number; readonly bytesMax: number }): Entry[] {
    assert(range.from > this.#baseIndex, 'A slice begins before the log')
    assert(range.to <= this.lastIndex + 1, 'A slice ends after the log')
    const out: Entry[] = []
    let bytes = 0
    for (let index = range.from; index < range.to; index++) {
      const entry = this.at(index)
      bytes += entryBytes(entry)
      if (out.length > 0 && bytes > range.bytesMax) break
      out.push(entry)
    }
    return out
  }

  /** Whether a log that ends at `end` is at least as up to date as this one (5.4.1). */
  isUpToDate(end: { readonly index: number; readonly term: Term }): boolean {
    if (end.term !== this.lastTerm) return end.term > this.lastTerm
    return end.index >= this.lastIndex
  }

  /** Finds the last possible match: the largest index ≤ `index` with a term ≤ `maxTerm`. */
  findConflict(index: number, maxTerm: Term): { readonly index: number; readonly term: Term } {
    for (let i = Math.min(index, this.lastIndex); i > this.#baseIndex; i--) {
      const entryTerm = this.at(i).term
      if (entryTerm <= maxTerm) return { index: i, term: entryTerm }
    }
    // Entries at or below the base are committed, so the leader has them too.
    return {
      index: Math.min(index, this.#baseIndex),
      term: term(Math.min(this.#baseTerm, maxTerm)),
    }
  }

  /** Appends entries, which must be contiguous with the log. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assert(entry.index === this.lastIndex + 1, 'An appended entry leaves a gap')
      assert(entry.term >= this.lastTerm, 'An appended entry has an older term')
      this.#entries.push(entry)
    }
  }

  /** Removes the entries at and after `from`. They must be uncommitted. */
  truncateFrom(from: number): void {
    assert(from > this.#committed, 'Cannot truncate a committed entry')
    assert(from > this.#baseIndex, 'Cannot truncate below the base index')
    this.#entries.length = Math.min(this.#entries.length, from - this.#baseIndex - 1)
    this.#stable = Math.min(this.#stable, from - 1)
    this.#persisting = Math.min(this.#persisting, from - 1)
  }

  /** The index of the first of `entries` that is missing or conflicts, or 0 if all match. */
  firstNew(entries: readonly Entry[]): number {
    for (const entry of entries) {
      if (this.termAt(entry.index) !== entry.term) return entry.index
    }
    return 0
  }

  /** Raises the commit index; never lowers it. */
  commitTo(index: number): boolean {
    assert(index <= this.lastIndex, 'Cannot commit beyond the last index')
    if (index <= this.#committed) return false
    this.#committed = index
    return true
  }

  /** Whether `takeUnstable` has entries to return. */
  get hasUnstable(): boolean {
    return this.#persisting < this.lastIndex
  }

  /** Returns the entries to persist next. Call `markPersisted` once they are durable. */
  takeUnstable(): readonly Entry[] {
    const out = this.#entries.slice(this.#persisting - this.#baseIndex)
    this.#persisting = this.lastIndex
    return out
  }

  /** Marks the entries from `takeUnstable` as durable, except those truncated since. */
  markPersisted(): void {
    assert(this.#persisting >= this.#stable, 'A log lost durable entries')
    this.#stable = this.#persisting
  }

  /** Returns the next committed entries to apply. Each entry is returned exactly once. */
  takeCommitted(bytesMax: number): readonly Entry[] {
    if (this.#applied === this.#committed) return []
    const out = this.slice({ from: this.#applied + 1, to: this.#committed + 1, bytesMax })
    this.#applied += out.length
    assert(this.#applied <= this.#committed, 'An entry is applied before it is committed')
    return out
  }

  /** Discards all entries and restarts the log after a snapshot from the leader. */
  reset(index: number, baseTerm: Term): void {
    assert(index > this.#committed, 'Snapshot must be ahead of the commit index')
    this.#baseIndex = index
    this.#baseTerm = baseTerm
    this.#entries = []
    this.#stable = index
    this.#persisting = index
    this.#committed = index
    this.#applied = index
  }

  /** Discards the entries up to `to`. They must be applied and covered by a snapshot. */
  compact(to: number): void {
    if (to <= this.#baseIndex) return
    assert(to <= this.#applied, 'An entry is compacted before it was applied')
    assert(to <= this.#stable, 'An entry is compacted before it was durable')
    const baseTerm = must(this.termAt(to), 'A compacted entry is not in the log')
    this.#entries = this.#entries.slice(to - this.#baseIndex)
    this.#baseIndex = to
    this.#baseTerm = baseTerm
  }
}
