// Tests the pure parts of the console's frame: URLs, formats and the order of rows.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { request } from '../../../edge/console/app/api.ts'
import { href, placeOf, url } from '../../../edge/console/app/url.ts'
import * as format from '../../../edge/console/ui/format.ts'
import { pageRange, sorted } from '../../../edge/console/ui/rows.ts'

test('placeOf() reads what href() writes', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a/?#%&=+. é😀'.split(/(?:)/u)), minLength: 1 })
  await fc.assert(
    fc.property(fc.array(text), fc.dictionary(text, text), (path, query) => {
      expect(placeOf(href(path, query))).toEqual({ path, query })
    }),
  )
})

test("placeOf() understands the tail page's links, and survives broken ones", () => {
  const records = { path: ['topics', 'orders', 'records'], query: { offset: '7' } }
  expect(placeOf('#topic=orders&offset=7')).toEqual(records)
  expect(placeOf('#/groups?topic=orders').path).toEqual(['groups'])
  expect(placeOf('#/topics/%e0').path).toEqual(['topics', '%e0'])
  expect(placeOf('')).toEqual({ path: [], query: {} })
})

test('url`` keeps a name in its segment', () => {
  expect(url`/v1/groups/${'a/b?c#d'}/x`).toBe('/v1/groups/a%2Fb%3Fc%23d/x')
})

test('request() refuses a name that would address another resource', async () => {
  for (const path of [url`/v1/tables/t/keys/${'..'}`, url`/v1/groups/${'.'}/offsets?a=1`]) {
    await expect(request(path, { method: 'DELETE' })).rejects.toThrow('cannot hold')
  }
})

test('figures have three digits, and never round up to a full next unit', () => {
  const sizes = [0, 999, 1023, 1024, 1_234_567, 2 ** 20 - 1, null].map(format.formatBytes)
  expect(sizes).toEqual(['0 B', '999 B', '1 KiB', '1 KiB', '1.18 MiB', '1 MiB', '–'])
  expect([999_999, 0.004, NaN].map(format.formatCompact)).toEqual(['1M', '0', '–'])
  expect([0.25, 59_990, 7 * 864e5].map(format.formatDuration)).toEqual(['0.25 ms', '1 min', '7 d'])
  expect([0, 399_000, 1e6].map((ms) => format.formatAgo(ms, 4e5))).toEqual([
    '6 min ago',
    'just now',
    'in 10 min',
  ])
  expect(format.formatTime(9e15)).toBe('–')
  expect(format.cut('ab😀c', 3)).toBe('ab…')
})

test('sorted() orders digits as numbers, and unknown values last', () => {
  const names = ['p10', null, 'p9']
  expect(sorted(names, (name) => name, false)).toEqual(['p9', 'p10', null])
  expect(sorted(names, (name) => name, true)).toEqual(['p10', 'p9', null])
})

test('pageRange() returns the nearest page that exists', () => {
  expect(pageRange({ page: 9, pageSize: 50, total: 120 })).toEqual({ page: 3, from: 100, to: 120 })
  expect(pageRange({ page: 2, pageSize: 50, total: 0 })).toEqual({ page: 1, from: 0, to: 0 })
})
