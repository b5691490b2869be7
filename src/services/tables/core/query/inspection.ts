// Inspects one replica's index for the scrubber, in steps and while updates go on. It verifies the
// checksum of every row and compares the secondary indexes with the values. It also builds a hash
// tree of the rows: a root over 256 leaves, each the sum of the hashes of its rows.
//
// An update behind the walk adjusts the tree, so the finished tree always describes the current
// rows. After `mark` the adjustments are kept, and the tree of any later offset can be computed by
// undoing some. Replicas thus compare the same offset, and none of them stops for it.
//
// The tree omits deletions and history, which each replica prunes by its own clock. It includes
// expired rows until their tombstone.
import { compareBytes } from '../../../../base/bytes.ts'
import { OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import { int32At } from '../../../../record/header.ts'
import type { Inspected, InspectionStep, Row } from '../../ports/table-index.ts'
import { damaged, encodeBody, type Checksum } from '../index/body.ts'
import { STEP_ROWS, type RowStore } from '../index/rows.ts'
import { NO_TERM, rowBytes } from './order.ts'
import { isSame, type Secondary } from './secondary.ts'

const LEAVES = 256
/** The most adjustments that are kept after a mark. */
const CHANGES_MAX = 262_144
/** SQLite's check cannot pause, so it runs only on databases up to this size. */
const CHECKED_BYTES_MAX = 8 * MiB
/** The size that an entry of a secondary index counts as. */
const ENTRY_BYTES = 32
/** The most inspections of one index. A further one replaces the oldest. */
const INSPECTIONS_MAX = 8

const refusal = (why: string): OperatingError =>
  new OperatingError('refused', `Cannot compare the index of a table: ${why}`)

/** The running inspections of an open database. A rollback ends them. */
export class Inspections {
  readonly #running = new Map<number, Inspection>()
  readonly #create: () => Inspection

  constructor(rows: RowStore, secondary: Secondary, checksum: Checksum) {
    this.#create = () => new Inspection(rows, secondary, checksum)
  }

  /** Implements `TableIndex.inspect`. Throws `corrupt` for damage. */
  run({ id, action, offset }: InspectionStep): Inspected {
    const running = this.#running
    if (action === 'end') running.delete(id)
    if (action === 'begin') {
      const [oldest = id] = running.keys()
      if (running.size >= INSPECTIONS_MAX) running.delete(oldest)
      running.set(id, this.#create())
    }
    if (action === 'begin' || action === 'end') return {}
    const inspection = running.get(id)
    if (inspection === undefined) throw refusal('it has been reopened')
    if (action === 'walk') return inspection.step()
    return action === 'mark' ? { offset: inspection.mark() } : { leaves: inspection.at(offset) }
  }

  /** Follows a change of a key's newest row. */
  replace(before: Row | null, after: Row | null): void {
    if (!this.isRunning) return
    for (const inspection of this.#running.values()) inspection.replace(before, after)
  }

  get isRunning(): boolean {
    return this.#running.size > 0
  }
}

class Inspection {
  readonly #rows: RowStore
  readonly #secondary: Secondary
  readonly #checksum: Checksum
  readonly #leaves = new Int32Array(LEAVES)
  /** Yields the number of bytes that each step has read. */
  readonly #steps: Generator<number, void, void>
  /** The tree has the keys below this one, or all keys if it is null. */
  #walkedTo: Uint8Array | null = NO_TERM
  #keys = 0
  #markedAt = Infinity
  #changes: (readonly [offset: number, leaf: number, hash: number])[] = []

  constructor(rows: RowStore, secondary: Secondary, checksum: Checksum) {
    this.#rows = rows
    this.#secondary = secondary
    this.#checksum = checksum
    this.#steps = this.#walk()
  }

  step(): Inspected {
    const next = this.#steps.next()
    return { bytes: next.value ?? 0, isDone: next.done === true }
  }

  /** Follows a change of a key's newest row. */
  replace(before: Row | null, after: Row | null): void {
    const key = (after ?? before)?.key ?? NO_TERM
    if (this.#walkedTo !== null && compareBytes(key, this.#walkedTo) >= 0) return
    if (before !== null) this.#add(before, -1)
    if (after !== null) this.#add(after, 1)
  }

  /** Returns the first offset for which `at` works from now on. */
  mark(): number {
    this.#changes = []
    return (this.#markedAt = this.#rows.state.applied.offset)
  }

  /** Returns the leaves as they were at `offset`. */
  at(offset: number): number[] {
    if (this.#walkedTo !== null || offset < this.#markedAt) throw refusal('it changes too fast')
    const leaves = new Int32Array(this.#leaves)
    for (const [at, leaf, hash] of this.#changes) {
      if (at >= offset) leaves[leaf] = (leaves[leaf] as number) - hash
    }
    return [...leaves]
  }

  #add(row: Row, sign: 1 | -1): void {
    if (row.value === null) return
    const leaf = this.#checksum(row.key) % LEAVES
    const hash = sign * mix(int32At(encodeBody(row, this.#checksum), 0))
    this.#leaves[leaf] = (this.#leaves[leaf] as number) + hash
    this.#keys += sign
    if (this.#markedAt === Infinity) return
    if (this.#changes.push([this.#rows.applying, leaf, hash]) < CHANGES_MAX) return
    this.#changes = []
    this.#markedAt = Infinity
  }

  *#walk(): Generator<number, void, void> {
    const { sql, state } = this.#rows
    // Cached pages would hide the file.
    sql.exec('PRAGMA shrink_memory')
    const pragma = (name: string): unknown => sql.get(`PRAGMA ${name}`)?.[0]
    const bytes = Number(pragma('page_count')) * Number(pragma('page_size'))
    if (bytes <= CHECKED_BYTES_MAX) {
      const verdict = pragma('integrity_check(1)')
      if (verdict !== 'ok') throw damaged(`SQLite reports: ${String(verdict)}`)
      yield bytes
    }
    while (this.#walkedTo !== null) yield this.#walkRows(this.#walkedTo)
    if (this.#keys !== state.keys) throw damaged('it has lost or gained rows')
    yield* this.#walkTerms()
    for (const table of ['history', 'pending']) yield* this.#walkVersions(table)
  }

  #walkRows(from: Uint8Array): number {
    const { sql, state } = this.#rows
    const built = state.secondary.filter(({ buildFrom }) => buildFrom === null)
    const { rows, rest } = this.#rows.slice({ from, to: null })
    const sorted =
      'SELECT 1 FROM terms INDEXED BY terms_by_term WHERE id = ? AND term = ? AND key = ?'
    let [bytes, entryCount] = [0, 0]
    for (const row of rows) {
      this.#walkedTo = row.key
      if (entryCount >= STEP_ROWS) return bytes
      this.#add(row, 1)
      bytes += rowBytes(row)
      if (built.length === 0) continue
      const stored = this.#secondary
        .storedEntries(row.key)
        .filter(([id]) => built.some((index) => index.id === id))
      const isIntact =
        isSame(this.#secondary.entriesOf(row, built), stored) &&
        stored.every(([id, term]) => sql.get(sorted, id, term, row.key) !== undefined)
      if (!isIntact) throw damaged('a secondary index differs from the values')
      entryCount += stored.length
    }
    this.#walkedTo = rest?.from ?? null
    return bytes
  }

  /** Finds the sorted entries that belong to no row. */
  *#walkTerms(): Generator<number, void, void> {
    const { sql, state } = this.#rows
    type Entry = [id: number, term: Uint8Array, key: Uint8Array]
    const text = `SELECT id, term, key, (
        SELECT 1 FROM terms t CROSS JOIN rows r
        WHERE t.key = s.key AND +t.id = s.id AND +t.term = s.term
          AND r.key = s.key AND r.deleted_ms IS NULL
      ) FROM terms s INDEXED BY terms_by_term
      WHERE (id, term, key) > (?, ?, ?) ORDER BY id, term, key LIMIT ?`
    for (let after: Entry = [-1, NO_TERM, NO_TERM]; ;) {
      const entries = sql.all<[...Entry, number | null]>(text, ...after, STEP_ROWS)
      for (const [id, term, key, isOwned] of entries) {
        if (isOwned === null && !state.dropped.includes(id)) {
          throw damaged('a secondary index has a stray entry')
        }
        after = [id, term, key]
      }
      if (entries.length < STEP_ROWS) return
      yield entries.length * ENTRY_BYTES
    }
  }

  *#walkVersions(table: string): Generator<number, void, void> {
    const text = `SELECT revision, key, body FROM ${table} WHERE revision > ? ORDER BY 1 LIMIT 1`
    for (let [after, count, bytes] = [-1, 1, 0]; ; count++) {
      const found = this.#rows.sql.get<[number, Uint8Array, Uint8Array]>(text, after)
      if (found === undefined) return
      const row = this.#rows.decode(found[1], found[2])
      if (row.revision !== found[0]) throw damaged('a version has a wrong revision')
      after = row.revision
      if ((bytes += rowBytes(row)) < MiB && count % STEP_ROWS > 0) continue
      yield bytes
      bytes = 0
    }
  }
}

/** A CRC is linear, so like changes of two rows could cancel. This is MurmurHash3's finalizer. */
function mix(crc: number): number {
  const first = Math.imul(crc ^ (crc >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return second ^ (second >>> 16)
}

/**
 * Compares the trees of a partition's replicas, by leaf. Returns the leaves in which each
 * must be rebuilt: it lacks a majority there, which in a tie holds for all.
 */
export function outvotedLeaves(trees: readonly (readonly number[])[]): number[][] {
  const lacksMajority = (tree: readonly number[], leaf: number): boolean =>
    trees.filter((other) => other[leaf] === tree[leaf]).length * 2 <= trees.length
  return trees.map((tree) => [...tree.keys()].filter((leaf) => lacksMajority(tree, leaf)))
}
