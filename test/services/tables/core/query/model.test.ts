// Queries over several indexes agree with a model that looks at every value. Tiny budgets make
// small tables take every plan and many steps. QUERY_RUNS sets the number of tables.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  countOrderOf,
  queryFault,
} from '../../../../../src/services/tables/core/query/condition.ts'
import { merge, type Stretch } from '../../../../../src/services/tables/core/query/order.ts'
import { partitionOf } from '../../../../../src/services/tables/core/record.ts'
import type { SortKey } from '../../../../../src/services/tables/ports/table-index.ts'
import type { Filter, Query, Term } from '../../../../../src/services/tables/ports/tables.ts'
import { TestIndex, bytes, row, text } from './support.ts'

type Comparison = Extract<Filter, { index: string }>
type Document = Readonly<Record<string, unknown>>

const STRINGS = ['', 'a', 'a\0', 'ab', "'; --", 'é', '\ud800', '\udc00', '\uffff', '😀', 'a😀']
const NUMBERS = [-1e15, -2, -0.5, -0, 0, 5e-324, 1, 2, 10, 2 ** 53 - 1]
const string = fc.constantFrom(...STRINGS)
const bound = fc.oneof(string, fc.constantFrom(...NUMBERS))
const term = fc.oneof({ weight: 6, arbitrary: bound }, fc.constantFrom(null, true, false))
const index = fc.constantFrom('a', 'b', 'c')
const list = fc.array(fc.oneof({ weight: 9, arbitrary: term }, fc.constant([1])), { maxLength: 4 })
const document = fc.record(
  { a: term, b: fc.oneof(term, list, fc.constant({})), c: fc.constantFrom(1, 2) },
  { requiredKeys: [] },
)
const { filter } = fc.letrec<{ filter: Filter }>((tie) => ({
  filter: fc.oneof(
    { maxDepth: 3 },
    fc.record({ op: fc.constantFrom('lt', 'lte', 'gt', 'gte'), index, term: bound }),
    fc.record({ op: fc.constant('eq'), index, term: fc.oneof(term, fc.constant(1)) }),
    fc.record({ op: fc.constant('prefix'), index, term: string }),
    fc.record({ op: fc.constant('not'), filter: tie('filter') }),
    ...(['and', 'and', 'or'] as const).map((op) =>
      fc.record({ op: fc.constant(op), filters: fc.array(tie('filter'), { maxLength: 3 }) }),
    ),
  ),
}))
const writes = fc.array(
  fc.record({
    key: fc.nat(60).map(String),
    value: fc.option(document, { freq: 8 }),
    expiresMs: fc.constantFrom(null, null, null, null, 100, 101),
  }),
  { maxLength: 80, size: 'max' },
)
const request = fc.record({
  filter: fc.option(filter, { freq: 10 }),
  orderBy: fc.option(index, { freq: 2 }),
  isDescending: fc.boolean(),
  rowsMax: fc.integer({ min: 1, max: 12 }),
  bytesMax: fc.constantFrom(1, 60, 1e6),
  budget: fc.record({
    lookups: fc.constantFrom(1, 5, 1000),
    steps: fc.constantFrom(1, 3),
    sorted: fc.constantFrom(1, 8, 40, 1000),
  }),
})

const rankOf = (value: Term): number[] =>
  typeof value === 'string'
    ? [4, ...Array.from(value, (point) => point.codePointAt(0) ?? 0)]
    : typeof value === 'number'
      ? [3, value]
      : [[null, false, true].indexOf(value)]

function compare(a: Term, b: Term): number {
  const [x, y] = [rankOf(a), rankOf(b)]
  const at = x.findIndex((part, i) => i < y.length && part !== y[i])
  return at < 0 ? x.length - y.length : (x[at] ?? 0) - (y[at] ?? 0)
}

const termsOf = (value: Document, name: string): Term[] =>
  [value[name]]
    .flat()
    .filter((one) => one === null || !/object|undefined/.test(typeof one)) as Term[]

function holds({ op, term: wanted }: Comparison, found: Term): boolean {
  if (typeof found !== typeof wanted) return false
  const order = compare(found, wanted)
  const prefix = rankOf(wanted).every((part, at) => part === rankOf(found)[at])
  return {
    eq: order === 0,
    lt: order < 0,
    lte: order <= 0,
    gt: order > 0,
    gte: order >= 0,
    prefix,
  }[op]
}

const isBound = (node: Filter): node is Comparison => /^[lg]t/.test(node.op)

/** The groups of comparisons that one term must satisfy, and the other parts of a conjunction. */
function partsOf(node: Filter): (Comparison[] | Filter)[] {
  if (node.op !== 'and') return ['index' in node ? [node] : node]
  const bounds = Map.groupBy(node.filters.filter(isBound), (one) => one.index)
  return [...bounds.values(), ...node.filters.filter((one) => !isBound(one)).flatMap(partsOf)]
}

const termsIn = (value: Document, group: Comparison[]): Term[] =>
  termsOf(value, group[0]?.index ?? '').filter((found) => group.every((one) => holds(one, found)))

const matches = (value: Document, node: Filter): boolean =>
  partsOf(node).every((part) => {
    if (Array.isArray(part)) return termsIn(value, part).length > 0
    if (part.op === 'not') return !matches(value, part.filter)
    return 'filters' in part && part.filters.some((one) => matches(value, one))
  })

function expected(table: Map<string, Document>, query: Query, sign: number): string[] {
  const { orderBy } = query
  const where = query.filter ?? { op: 'and', filters: [] }
  const group = partsOf(where).find((part) => Array.isArray(part) && part[0]?.index === orderBy)
  return [...table]
    .filter(([, value]) => matches(value, where))
    .flatMap(([key, value]) => {
      if (orderBy === null) return { key, first: null as Term }
      const terms = Array.isArray(group) ? termsIn(value, group) : termsOf(value, orderBy)
      const [first] = terms.sort((a, b) => sign * compare(a, b))
      return first === undefined ? [] : { key, first }
    })
    .sort((a, b) => sign * (compare(a.first, b.first) || compare(a.key, b.key)))
    .map(({ key }) => key)
}

test('pages and counts agree with the model', async () => {
  const requests = fc.array(request, { minLength: 12, maxLength: 12 })
  const tables = fc.tuple(writes, writes, fc.integer({ min: 1, max: 3 }), requests)
  const property = fc.property(tables, ([before, after, count, asked]) => {
    const partitions = Array.from({ length: count }, () => new TestIndex(['a:$.a', 'b:$.c']))
    const table = new Map<string, Document>()
    for (const part of [before, after]) {
      for (const { key, value, expiresMs } of part) {
        const written = row(key, value && JSON.stringify(value), { expiresMs })
        partitions[partitionOf(bytes(key), count)]?.write([written])
        if (value === null || expiresMs === 100) table.delete(key)
        else table.set(key, value)
      }
      for (const one of partitions) one.declare(['a:$.a', 'b:$.b', 'c:$.c'])
    }
    for (const one of partitions) one.settle()
    for (const { filter: where, orderBy, budget, ...limits } of asked) {
      const query = { filter: where, orderBy }
      expect(queryFault(query, ['a', 'b', 'c'])).toBeNull()
      const keys: string[] = []
      let next: SortKey | null = null
      do {
        const more = { ...limits, after: next }
        const page: Stretch = partitions
          .map((one): Stretch => one.search(query, more, budget))
          .reduce((a, b) => merge(a, b, limits), { rows: [], next: null })
        expect(page.rows.length).toBeLessThanOrEqual(limits.rowsMax)
        keys.push(...page.rows.map(({ key }) => text(key)))
        expect(page.next ?? 'end', JSON.stringify([query, limits, budget])).not.toEqual(next)
        next = page.next
      } while (next !== null)
      expect(keys, JSON.stringify([query, limits, budget])).toEqual(
        expected(table, query, limits.isDescending ? -1 : 1),
      )
      let total = 0
      for (const one of partitions) {
        do {
          const counted = { filter: where, orderBy: countOrderOf(where) }
          const found = one.search(counted, { isCount: true, rowsMax: 1, after: next }, budget)
          expect(found.next ?? 'end', JSON.stringify([counted, budget])).not.toEqual(next)
          total += found.count
          next = found.next
        } while (next !== null)
      }
      expect(total).toBe(expected(table, { filter: where, orderBy: null }, 1).length)
    }
  })
  await fc.assert(property, {
    endOnFailure: true,
    numRuns: Number(process.env['QUERY_RUNS'] ?? 30),
  })
}, 600_000)
