// Runs a scan, a query or a count on one replica. It works in steps of a few milliseconds, between
// which gets and updates run. A call ends after a fixed number of steps and tells how far it came,
// so the work for a caller that has gone ends too.
import { compareBytes } from '../../../../base/bytes.ts'
import type { SqlValue } from '../../ports/sql.ts'
import type { Row, Search, Searched, SortKey } from '../../ports/table-index.ts'
import type { KeyRange } from '../../ports/tables.ts'
import { damaged } from '../index/body.ts'
import { Collector, keyAfter, type RowStore, type Steps } from '../index/rows.ts'
import { NO_TERM } from './order.ts'
import { piece, planOf, type Piece, type Plan } from './plan.ts'
import type { Secondary } from './secondary.ts'

/** The most lookups of one step, steps of one call, and entries that one step sorts. */
const BUDGET = { lookups: 2048, steps: 16, sorted: 32_768 }

type Place = [term: Uint8Array | null, key: Uint8Array]
type Found = Pick<Searched, 'rows' | 'count' | 'next'>

const NOTHING: Searched = { rows: [], count: 0, next: null, isLocked: false, unbuilt: null }

/** Implements `TableIndex.search`. */
export function* search(
  rows: RowStore,
  secondary: Secondary,
  request: Search,
  budget: typeof BUDGET = BUDGET,
): Steps<Searched> {
  const { query, isCount, isDescending, nowMs } = request
  // Searches take turns, however many arrive at once.
  yield
  const range = query.orderBy === null ? rangeAfter(request) : request.range
  const locked = firstLocked(rows, range, request)
  let found: Found | string
  if (query.filter !== null || query.orderBy !== null)
    found = yield* run(rows, secondary, request, budget)
  else if (isCount) found = { ...NOTHING, count: yield* rows.count(nowMs) }
  else {
    const result = yield* rows.scan(range, request)
    const sorted = result.rows.map((row) => ({ ...row, term: NO_TERM }))
    found = { rows: sorted, count: 0, next: result.hasMore ? placeOf(sorted.at(-1)) : null }
  }
  if (typeof found === 'string') return { ...NOTHING, unbuilt: found }
  for (const spec of request.indexes) {
    const key = secondary.overflowingKey(spec)
    if (key !== undefined) return { ...NOTHING, overflow: { index: spec.name, key } }
  }
  const end = query.orderBy === null ? found.next?.key : undefined
  const isLocked =
    locked !== undefined &&
    (end === undefined || compareBytes(locked, end) * (isDescending ? -1 : 1) <= 0)
  return { ...found, isLocked, unbuilt: null }
}

const placeOf = (row: SortKey | undefined): SortKey | null =>
  row === undefined ? null : { term: row.term, key: row.key }

function rangeAfter({ range: { from, to }, after, isDescending }: Search): KeyRange {
  if (after === null) return { from, to }
  if (isDescending) return { from, to: to && compareBytes(to, after.key) < 0 ? to : after.key }
  return { from: from && compareBytes(from, after.key) > 0 ? from : keyAfter(after.key), to }
}

/** Returns the first key in the range that an old enough open transaction has written. */
function firstLocked(rows: RowStore, range: KeyRange, request: Search): Uint8Array | undefined {
  if (request.lockedBelow <= 0) return undefined
  const from = range.from === null ? piece`1` : piece`key >= ${range.from}`
  const to = range.to === null ? piece`1` : piece`key < ${range.to}`
  const { text, values } = piece`SELECT key FROM pending
    WHERE ${from} AND ${to} AND +revision < ${request.lockedBelow}
    ORDER BY key ${request.isDescending ? piece`DESC` : piece`ASC`} LIMIT 1`
  return rows.sql.get<[Uint8Array]>(text, ...values)?.[0]
}

/** Returns the name of an index instead, if that index is not built. */
function* run(
  rows: RowStore,
  secondary: Secondary,
  request: Search,
  budget: typeof BUDGET,
): Steps<Found | string> {
  const { isCount, rowsMax, nowMs } = request
  while (isCount && rows.retime()) yield
  const all = <Columns extends SqlValue[]>({ text, values }: Piece): Columns[] =>
    rows.sql.all<Columns>(text, ...values)
  const sortKey = ([term, key]: Place): SortKey => {
    return { term: request.query.orderBy === null ? NO_TERM : (term as Uint8Array), key }
  }
  const result = new Collector<Row & SortKey>(request)
  let [count, next] = [0, request.after]
  let planned = null as { plan: Plan; shape: string } | null
  for (let step = 0; step < budget.steps; step++) {
    const unbuilt = request.indexes.find((spec) => secondary.find(spec)?.buildFrom !== null)
    if (unbuilt !== undefined) return unbuilt.name
    // A plan depends on the ids of the indexes, and on whether they hold lists.
    const shape = rows.state.secondary.map(({ id, hasLists }) => [id, hasLists]).join()
    if (planned?.shape !== shape) planned = { plan: planOf(rows, request, budget.sorted), shape }
    const { test, lookups } = planned.plan
    const source = planned.plan.source(next)
    const wanted = rowsMax - result.rows.length
    const sizeMax = Math.ceil(budget.lookups / (lookups || 1 / 8))
    const size = isCount || test !== null ? sizeMax : Math.min(sizeMax, wanted)
    const matches = piece`FROM (${source} LIMIT ${size}) s WHERE ${test ?? piece`1`}`
    if (isCount) count += all<[number]>(piece`SELECT count(*) ${matches}`)[0]?.[0] ?? 0
    const hits = isCount ? [] : all<Place>(piece`SELECT term, key ${matches} LIMIT ${wanted}`)
    for (const hit of hits) {
      const row = rows.row(hit[1])
      if (row === null || row.value === null) throw damaged('a secondary index has a stray entry')
      if (rows.isLive(row, nowMs) && !result.add({ ...row, ...sortKey(hit) })) {
        return { rows: result.rows, count, next: placeOf(result.rows.at(-1)) }
      }
    }
    const isShort = !isCount && test === null && hits.length < size
    const last =
      !isCount && hits.length === Math.min(wanted, size)
        ? hits.at(-1)
        : isShort
          ? undefined
          : all<Place>(piece`${source} LIMIT 1 OFFSET ${size - 1}`)[0]
    next = last === undefined ? null : sortKey(last)
    if (next === null || result.rows.length === rowsMax) break
    yield
  }
  return { rows: result.rows, count, next }
}
