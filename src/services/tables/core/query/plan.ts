// Chooses how a query finds its candidates, and writes the SQL. The text of a statement depends
// only on the shape of the filter. Every term, key and id is a parameter.
//
// Candidates come in the order of the result, from one of three sources:
//   gather   the few keys of the filter's narrowest ranges, sorted
//   range    the entries of the ordering index, or of one term, which are sorted by key
//   keys     all keys
// The rest of the filter costs one lookup for each candidate and comparison.
import { must } from '../../../../base/assert.ts'
import type { SqlValue } from '../../ports/sql.ts'
import type { Search, SortKey } from '../../ports/table-index.ts'
import type { RowStore } from '../index/rows.ts'
import type { SecondaryState } from '../index/schema.ts'
import { conditionOf, conjunctsOf, orderRangeOf } from './condition.ts'
import type { Condition, TermRange } from './condition.ts'

/** A lookup costs about as much as sorting this many entries. */
const LOOKUP_COST = 8

/** A piece of a statement with its parameters. */
export interface Piece {
  readonly text: string
  readonly values: readonly SqlValue[]
}

/** Builds a piece. Only a piece adds to its text, and any other value becomes a parameter. */
export function piece(texts: readonly string[], ...parts: (Piece | SqlValue)[]): Piece {
  let text = texts[0] ?? ''
  const values: SqlValue[] = []
  for (const [at, part] of parts.entries()) {
    const isPiece = typeof part === 'object' && part !== null && 'text' in part
    text += (isPiece ? part.text : '?') + (texts[at + 1] ?? '')
    values.push(...(isPiece ? part.values : [part]))
  }
  return { text, values }
}

const TRUE = piece`1`

const joined = (pieces: readonly Piece[], by: 'AND' | 'OR' | 'UNION ALL'): Piece => ({
  text: pieces.map(({ text }) => text).join(` ${by} `),
  values: pieces.flatMap(({ values }) => values),
})

/** How a query runs. */
export interface Plan {
  /** Selects the term and key of the candidates after a place, in order. */
  source(after: SortKey | null): Piece
  /** Whether a candidate `s` matches. Null if all do. */
  readonly test: Piece | null
  /** The most lookups of one test. */
  readonly lookups: number
}

/** Ranges that hold every match of a condition, and the number of their entries. */
interface Cover {
  readonly ranges: readonly TermRange[]
  readonly size: number
  /** Whether every key in the ranges matches. */
  readonly isExact: boolean
}

/** Plans a query whose indexes are built. It gathers fewer than `sortedMax` entries. */
export const planOf = (rows: RowStore, search: Search, sortedMax: number): Plan =>
  new Planner(rows, search).plan(sortedMax)

class Planner {
  readonly #rows: RowStore
  readonly #search: Search
  readonly #beyond: Piece
  readonly #direction: Piece
  #lookups = 0

  constructor(rows: RowStore, search: Search) {
    this.#rows = rows
    this.#search = search
    this.#beyond = search.isDescending ? piece`<` : piece`>`
    this.#direction = search.isDescending ? piece`DESC` : piece`ASC`
  }

  plan(sortedMax: number): Plan {
    const { query, rowsMax, isCount, nowMs } = this.#search
    const condition = conditionOf(query.filter)
    const parts = conjunctsOf(condition)
    const order = query.orderBy === null ? null : orderRangeOf(condition, query.orderBy)
    const point = parts.find((part): part is TermRange => part.op === 'range' && part.isPoint)
    // A walk needs about rowsMax × keys / size lookups, and a gather handles `size` entries.
    const wanted = isCount || parts.length > 1 ? Infinity : rowsMax * this.#rows.state.keys
    const sizeMax =
      order === null
        ? Math.min(sortedMax, Math.sqrt(wanted * LOOKUP_COST))
        : Math.min(sortedMax / LOOKUP_COST, Math.sqrt(wanted))
    const isAlone = order === null && point !== undefined && parts.length === 1
    const [best, cover] = isAlone ? [] : this.#narrowest(parts, Math.ceil(sizeMax))
    const isSorted = order === null ? best?.op === 'range' && best.isPoint : best === order
    const gathered = isSorted ? undefined : cover
    const walked = order ?? (isSorted ? (best as TermRange) : gathered ? undefined : point)
    const isImplied = (part: Condition): boolean =>
      part === walked || (part === best && gathered?.isExact === true)
    const tests = parts.filter((part) => !isImplied(part)).map((part) => this.#test(part))
    if (order !== null && !order.isPoint && this.#index(order).hasLists) {
      tests.push(this.#isFirstTerm(order))
    }
    if (isCount && this.#rows.sql.get('SELECT 1 FROM rows WHERE due_ms <= ?', nowMs)) {
      this.#lookups++
      tests.push(piece`NOT EXISTS (SELECT 1 FROM rows WHERE key = s.key AND due_ms <= ${nowMs})`)
    }
    return {
      source: (after) => {
        if (gathered !== undefined) return this.#gather(gathered, order, after)
        return walked === undefined ? this.#keys(after) : this.#walk(walked, after)
      },
      test: tests.length === 0 ? null : joined(tests, 'AND'),
      lookups: this.#lookups,
    }
  }

  #index({ index }: TermRange): SecondaryState {
    const found = this.#rows.state.secondary.find(({ name }) => name === index)
    return must(found, 'The index of a planned query exists')
  }

  #within(range: TermRange): Piece {
    const { id } = this.#index(range)
    if (range.isPoint) return piece`id = ${id} AND term = ${range.from}`
    return piece`id = ${id} AND term >= ${range.from} AND term < ${range.to}`
  }

  /** Returns the part with the smallest cover below `sizeMax`, if any. */
  #narrowest(parts: readonly Condition[], sizeMax: number): [Condition, Cover] | [] {
    let best: [Condition, Cover] | [] = []
    for (const part of parts) {
      const cover = this.#cover(part, best[1]?.size ?? sizeMax)
      if (cover !== undefined) best = [part, cover]
    }
    return best
  }

  #cover(condition: Condition, sizeMax: number): Cover | undefined {
    if (condition.op === 'not') return undefined
    if (condition.op === 'range') {
      const entries = piece`SELECT 1 FROM terms WHERE ${this.#within(condition)} LIMIT ${sizeMax}`
      const { text, values } = piece`SELECT count(*) FROM (${entries})`
      const size = this.#rows.sql.get<[number]>(text, ...values)?.[0] ?? 0
      return size < sizeMax ? { ranges: [condition], size, isExact: true } : undefined
    }
    if (condition.op === 'and') {
      const [, cover] = this.#narrowest(condition.parts, sizeMax)
      return cover && { ...cover, isExact: cover.isExact && condition.parts.length === 1 }
    }
    let sum: Cover = { ranges: [], size: 0, isExact: true }
    for (const part of condition.parts) {
      const cover = this.#cover(part, sizeMax - sum.size)
      if (cover === undefined) return undefined
      const ranges = [...sum.ranges, ...cover.ranges]
      sum = { ranges, size: sum.size + cover.size, isExact: sum.isExact && cover.isExact }
    }
    return sum
  }

  #test(condition: Condition): Piece {
    if (condition.op === 'not') return piece`NOT ${this.#test(condition.part)}`
    if (condition.op === 'range') return this.#hasTerm(this.#within(condition))
    const tests = condition.parts.map((part) => this.#test(part))
    if (condition.op === 'and') return piece`(${joined([TRUE, ...tests], 'AND')})`
    return piece`(${joined([piece`0`, ...tests], 'OR')})`
  }

  /** A key with several terms in the range appears at the first. */
  #isFirstTerm(order: TermRange): Piece {
    // With two bounds on one side, SQLite may walk all terms of the key.
    const earlier = this.#search.isDescending
      ? piece`term > s.term AND term < ${order.to}`
      : piece`term >= ${order.from} AND term < s.term`
    return piece`NOT ${this.#hasTerm(piece`id = ${this.#index(order).id} AND ${earlier}`)}`
  }

  #hasTerm(within: Piece): Piece {
    this.#lookups++
    const where = piece`key = s.key AND ${within}`
    // A scalar subquery, because SQLite may turn EXISTS into a join with another order.
    return piece`((SELECT 1 FROM terms WHERE ${where} LIMIT 1) IS NOT NULL)`
  }

  #keyBeyond(after: SortKey | null): Piece {
    return after === null ? TRUE : piece`key ${this.#beyond} ${after.key}`
  }

  #keys(after: SortKey | null): Piece {
    return piece`SELECT NULL AS term, key FROM rows
      WHERE deleted_ms IS NULL AND ${this.#keyBeyond(after)} ORDER BY key ${this.#direction}`
  }

  #walk(range: TermRange, after: SortKey | null): Piece {
    const { id } = this.#index(range)
    const way = this.#direction
    let where = piece`${this.#within(range)} AND ${this.#keyBeyond(after)}`
    if (after !== null && !range.isPoint) {
      // The plus sign keeps SQLite from seeking the bound that the place has replaced.
      const bounds = this.#search.isDescending
        ? piece`term >= ${range.from} AND +term < ${range.to}`
        : piece`+term >= ${range.from} AND term < ${range.to}`
      where = piece`id = ${id} AND ${this.#placeBeyond(after)} AND ${bounds}`
    }
    return piece`SELECT term, key FROM terms INDEXED BY terms_by_term
      WHERE ${where} ORDER BY term ${way}, key ${way}`
  }

  #placeBeyond(after: SortKey | null): Piece {
    return after === null ? TRUE : piece`(term, key) ${this.#beyond} (${after.term}, ${after.key})`
  }

  #gather({ ranges }: Cover, order: TermRange | null, after: SortKey | null): Piece {
    const way = this.#direction
    const selects = ranges.map(
      (range) => piece`SELECT key AS found FROM terms INDEXED BY terms_by_term
        WHERE ${this.#within(range)} AND ${this.#keyBeyond(order === null ? after : null)}`,
    )
    let keys = ranges.length > 0 ? joined(selects, 'UNION ALL') : piece`SELECT 1 AS found WHERE 0`
    if (ranges.length > 1 || ranges.some((range) => this.#index(range).hasLists)) {
      keys = piece`SELECT DISTINCT found FROM (${keys})`
    }
    if (order === null) {
      return piece`SELECT NULL AS term, found AS key FROM (${keys}) ORDER BY found ${way}`
    }
    return piece`SELECT term, key FROM (${keys}) CROSS JOIN terms
      WHERE key = found AND ${this.#within(order)} AND ${this.#placeBeyond(after)}
      ORDER BY term ${way}, key ${way}`
  }
}
