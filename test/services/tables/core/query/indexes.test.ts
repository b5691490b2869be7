// Terms, the online build, the limits of queries, cursors, and the inspection of one index.
import { DatabaseSync } from 'node:sqlite'
import { describe, expect, test } from 'vitest'
import { sqlOf } from '../../../../../src/platform/tables/sqlite.ts'
import { fieldsOf } from '../../../../../src/services/tables/core/conflicts/siblings.ts'
import { indexesFault } from '../../../../../src/services/tables/core/indexes.ts'
import { queryFault } from '../../../../../src/services/tables/core/query/condition.ts'
import * as cursors from '../../../../../src/services/tables/core/query/cursor.ts'
import { outvotedLeaves } from '../../../../../src/services/tables/core/query/inspection.ts'
import {
  documentsOf,
  encodeTerm,
  pathOf,
  termsAt,
} from '../../../../../src/services/tables/core/query/terms.ts'
import type { Sql } from '../../../../../src/services/tables/ports/sql.ts'
import type {
  IndexStatus,
  Inspected,
} from '../../../../../src/services/tables/ports/table-index.ts'
import type { Filter, Term } from '../../../../../src/services/tables/ports/tables.ts'
import { TestIndex, bytes, row, text } from './support.ts'

const eq = (term: Term, index = 'n'): Filter => ({ op: 'eq', index, term })
const keysOf = (index: TestIndex, filter: Filter): string[] =>
  index.search({ filter, orderBy: null }).rows.map(({ key }) => text(key))
const numbered = (count: number) =>
  Array.from({ length: count }, (_, n) => row(`k${1000 + n}`, `{"n":${n % 10},"m":${n}}`))

describe('termsAt()', () => {
  const deep = '['.repeat(100_000) + ']'.repeat(100_000)
  test.each<[string, string | Uint8Array, Term[]]>([
    ['$', '7', [7]],
    ['$.a', '{"a":null}', [null]],
    ['$.a', '{"b":1}', []],
    ['$.a', '{"a":{"b":1}}', []],
    ['$.a', '{"a":[1,"1",1,[2],{},false]}', [1, '1', false]],
    ['$.a[1].é', '{"a":[{"é":1},{"é":2}]}', [2]],
    ['$.a[*].b', '{"a":[{"b":1},3,{"b":[2,3]}]}', [1, 2, 3]],
    ['$.a[0]', '{"a":{"0":1}}', []],
    ['$.a.length', '{"a":[1]}', []],
    ['$.constructor.name', '{}', []],
    ['$.__proto__', '{"__proto__":1}', [1]],
    ['$.a', '{"a":-1e999}', [-Infinity]],
    ['$.a', '{"a":1', []],
    ['$', Uint8Array.of(0x22, 0xff, 0x22), []],
    ['$.a', `{"deep":${deep},"a":1}`, [1]],
    ['$', JSON.stringify([...Array(300).keys()]), [...Array(300).keys()]],
  ])('finds the terms at %s, case %#', (path, value, terms) => {
    expect(indexesFault([`name:${path}`])).toBeNull()
    const documents = documentsOf([typeof value === 'string' ? bytes(value) : value])
    expect(termsAt(documents, pathOf(path))).toEqual(terms.map(encodeTerm))
  })

  test('stores well-formed text as UTF-8, and numbers in a fixed form', () => {
    const edges = String.fromCodePoint(0, 0x7f, 0x80, 0x7ff, 0x800, 0xffff, 0x10000, 0x10ffff)
    expect(encodeTerm(edges)).toEqual(Uint8Array.of(5, ...bytes(edges)))
    expect([...encodeTerm(1)]).toEqual([4, 0xbf, 0xf0, 0, 0, 0, 0, 0, 0])
  })
})

describe('a secondary index', () => {
  test('compares long strings exactly with every string that a filter may have', () => {
    const index = new TestIndex(['n:$'])
    const longest = 'x'.repeat(511)
    index.write([511, 512, 9000].map((n) => row(String(n), JSON.stringify('x'.repeat(n)))))
    expect(keysOf(index, eq(longest))).toEqual(['511'])
    expect(keysOf(index, { op: 'gt', index: 'n', term: longest })).toEqual(['512', '9000'])
    expect(keysOf(index, { op: 'prefix', index: 'n', term: longest })).toHaveLength(3)
  })

  test('finds a key by the last term of a long list, once in any order', () => {
    const index = new TestIndex(['n:$'])
    index.write([row('long', JSON.stringify([...Array(5000).keys()]))])
    expect(keysOf(index, eq(4999))).toEqual(['long'])
    for (const isDescending of [false, true]) {
      const { rows, next } = index.search({ filter: null, orderBy: 'n' }, { isDescending })
      expect([rows.map(({ term }) => term), next]).toEqual([
        [encodeTerm(isDescending ? 4999 : 0)],
        null,
      ])
    }
  })

  test('is built again only if an earlier release has cut a list', () => {
    const index = new TestIndex(['n:$.n', 'm:$.m'])
    index.write([row('long', JSON.stringify({ n: [...Array(300).keys()], m: [1, 2] }))])
    index.sql.run('DELETE FROM terms WHERE term > ?', encodeTerm(255))
    for (const state of index.database.rows.state.secondary) delete state.isUncut
    index.reopen()
    index.declare(['n:$.n', 'm:$.m'])
    expect(index.call<IndexStatus>('status').indexProgress).toEqual({ n: 0, m: 1 })
    index.settle()
    expect(keysOf(index, eq(299))).toEqual(['long'])
  })

  test('has the terms of all siblings', () => {
    const index = new TestIndex(['n:$.n'])
    const origin = '00000000-0000-0000-0000-000000000001'
    const siblings = ['{"n":1}', 'no JSON', '{"n":2}'].map((value, offset) => {
      return { dot: { origin, offset }, value: { bytes: bytes(value), contentType: null } }
    })
    index.write([row('cart', '', fieldsOf({ vector: [{ origin, offset: 2 }], siblings }))])
    expect(keysOf(index, { op: 'and', filters: [eq(1), eq(2)] })).toEqual(['cart'])
  })

  test('is built in steps beside writes, continues after a restart, and is dropped', () => {
    const index = new TestIndex([])
    const progress = () => index.call<IndexStatus>('status').indexProgress['n']
    index.write(numbered(1000))
    index.declare(['n:$.n'])
    index.database.step()
    index.write([row('k1000', '{"n":77}'), row('k1999', '{"n":77}'), row('k1010', null)])
    index.reopen()
    index.declare(['n:$.n'])
    expect(progress()).toBeCloseTo(0.256, 2)
    expect(index.search({ filter: eq(77), orderBy: null }).unbuilt).toBe('n')
    expect(index.settle()).toBe(3)
    expect(progress()).toBe(1)
    expect(keysOf(index, eq(77))).toEqual(['k1000', 'k1999'])
    expect(keysOf(index, eq(0))).toHaveLength(98)
    index.declare(['n:$.m'])
    expect(progress()).toBe(0)
    index.settle()
    expect(keysOf(index, eq(77))).toEqual(['k1077'])
    index.declare([])
    expect(index.settle()).toBeGreaterThan(3)
    expect(index.sql.get('SELECT count(*) FROM terms')).toEqual([0])
  })

  test('reports only the locks that could change the result', () => {
    const index = new TestIndex(['n:$.n'])
    index.write(numbered(10))
    index.write([row('k1005', '{}')], { transactional: true, producerId: 1 })
    const isLocked = (more: object, orderBy: string | null = null): boolean =>
      index.search({ filter: null, orderBy }, { lockedBelow: 11, ...more }).isLocked
    expect([5, 6].map((rowsMax) => isLocked({ rowsMax }))).toEqual([false, true])
    expect([4, 5].map((rowsMax) => isLocked({ rowsMax, isDescending: true }))).toEqual([
      false,
      true,
    ])
    expect(isLocked({ rowsMax: 1 }, 'n')).toBe(true)
    expect(isLocked({ lockedBelow: 10 })).toBe(false)
  })
})

const nested = (depth: number): Filter =>
  depth === 1 ? eq(1) : { op: 'not', filter: nested(depth - 1) }

test.each<[Filter, RegExp]>([
  [eq(1, 'other'), /no index "other".*are: n$/],
  [nested(9), /8 levels/],
  [{ op: 'or', filters: Array<Filter>(64).fill(eq(1)) }, /64 parts/],
  [eq('é'.repeat(256)), /shorter than 512 bytes/],
  [eq(2 ** 53), /store them as strings/],
  [eq(NaN), /finite/],
  [{ op: 'prefix', index: 'n', term: 1 }, /must be a string/],
  [{ op: 'lt', index: 'n', term: null }, /number or a string/],
])('queryFault() explains a bad filter, case %#', (filter, reason) => {
  expect(queryFault({ filter, orderBy: null }, ['n'])).toMatch(reason)
})

test('a cursor has a fixed form, and is refused if it is changed or foreign', () => {
  const scope = { topicId: 'id', request: 'all' }
  const position = { phase: 'values', key: bytes('k'), offsets: [0, 2 ** 40] } as const
  const cursor = cursors.watchCursor(scope, position)
  expect(cursor).toMatchInlineSnapshot(`"AVkXDWacg5EZAAFrAICAgICAIGlDdE4"`)
  expect(cursors.watchPosition(scope, cursor, 2)).toEqual(position)
  expect(() => cursors.watchPosition({ ...scope, topicId: 'new' }, cursor, 2)).toThrow(/deleted/)
  expect(() => cursors.watchPosition({ ...scope, request: '' }, cursor, 2)).toThrow(/range/)
  for (const count of [1, 3])
    expect(() => cursors.watchPosition(scope, cursor, count)).toThrow(/malformed/)
  for (let at = 0; at < cursor.length; at++) {
    for (const bad of [cursor.slice(0, at), `${cursor.slice(0, at)}A${cursor.slice(at)}`]) {
      expect(() => cursors.watchPosition(scope, bad, 2)).toThrow(/malformed/)
    }
  }
})

describe('an inspection', () => {
  const step = (index: TestIndex, action: string, offset = 0): Inspected =>
    index.call('inspect', { id: 1, action, offset })
  const walk = (index: TestIndex, between = (): void => undefined): void => {
    step(index, 'begin')
    while (step(index, 'walk').isDone !== true) between()
    step(index, 'mark')
  }

  test('gives the tree of an offset, whatever was written or pruned meanwhile', () => {
    const [busy, idle] = [new TestIndex(['n:$.n']), new TestIndex([])]
    const both = (act: (index: TestIndex) => void): void => [busy, idle].forEach(act)
    both((index) => index.write(numbered(1000)))
    let n = 0
    const change = (index: TestIndex): void => {
      const keys = [1000 + n, 1256, 1999 - n].map((at) => `k${at}`)
      index.write([...keys.map((key, i) => row(key, (n + i) % 2 ? null : '1')), row(`a${n}`, '2')])
    }
    walk(busy, () => {
      n++
      both(change)
      busy.database.rows.prune(1e9)
    })
    both((index) => index.write([row('k1500', '3')], { transactional: true, producerId: 1 }))
    const { offset } = idle
    busy.commit(1)
    change(busy)
    walk(idle)
    const tree = step(idle, 'leaves', offset).leaves
    expect(step(busy, 'leaves', offset).leaves).toEqual(tree)
    expect(step(busy, 'leaves', offset + 1).leaves).not.toEqual(tree)
  })

  // The padding makes the database too large for SQLite's own check.
  const sorted = (body: string): string => `
    DROP INDEX terms_by_term;
    CREATE TABLE copy (id, term, key, PRIMARY KEY (id, term, key)) WITHOUT ROWID;
    INSERT INTO copy SELECT id, term, key FROM terms; ${body};
    CREATE INDEX terms_by_term ON terms (id, term, key); PRAGMA writable_schema = ON;
    UPDATE sqlite_schema SET rootpage = (SELECT rootpage FROM sqlite_schema WHERE name = 'copy')
      WHERE name = 'terms_by_term';
    DELETE FROM sqlite_schema WHERE name = 'copy'; PRAGMA writable_schema = RESET`
  const PADDING = 'CREATE TABLE padding AS SELECT zeroblob(9e6);'
  const KEY = "CAST('k1300' AS BLOB)"
  test.each([
    [`UPDATE rows SET body = zeroblob(40) WHERE key = ${KEY}`, /checksum/],
    [`DELETE FROM rows WHERE key = ${KEY}`, /lost or gained rows/],
    [`UPDATE terms SET term = x'01' WHERE key = ${KEY}`, /differs from the values/],
    [`DELETE FROM terms WHERE key = ${KEY}`, /differs from the values/],
    ["INSERT INTO terms VALUES (x'00', 0, x'01')", /stray entry/],
    ['UPDATE history SET body = zeroblob(40)', /checksum/],
    [sorted(`DELETE FROM copy WHERE key = ${KEY}`), /SQLite reports/],
    [PADDING + sorted(`DELETE FROM copy WHERE key = ${KEY}`), /differs from the values/],
    [PADDING + sorted(`INSERT INTO copy VALUES (0, x'01', ${KEY})`), /stray entry/],
  ])('finds damage without another replica, case %#', (damage, reason) => {
    const index = new TestIndex(['n:$.n'], lenientSql())
    index.write([...numbered(400), ...numbered(1)])
    walk(index)
    index.sql.exec(damage)
    expect(() => walk(index)).toThrow(reason)
  })

  test('outvotedLeaves() names minorities by leaf, and all sides of a tie', () => {
    expect(
      outvotedLeaves([
        [1, 5],
        [2, 6],
        [1, 6],
      ]),
    ).toEqual([[1], [0], []])
    expect(
      outvotedLeaves([
        [1, 5],
        [1, 6],
      ]),
    ).toEqual([[1], [1]])
    expect(outvotedLeaves([[1]])).toEqual([[]])
  })
})

/** A connection that may edit its schema. */
function lenientSql(): Sql {
  const database = new DatabaseSync(':memory:', { returnArrays: true, defensive: false })
  return sqlOf(database)
}
