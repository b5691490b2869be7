// Checks that the published figures have the form that `npm run bench -- --table` prints.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import type { Figures } from '../bench/report.ts'
import { ROWS } from '../bench/rows.ts'
import { resultsTable, TABLE_ROWS } from '../bench/table.ts'

const read = (path: string): string =>
  readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')
const page = read('docs/reference/benchmarks.md')

const tableUnder = (heading: string): string[] =>
  (page.split(`\n## ${heading}\n`)[1]?.split('\n## ')[0] ?? '')
    .split('\n')
    .filter((line) => line.startsWith('|'))

const figures = (mibPerS: number, p99Us: number, cpuMsPerMib: number): Figures => ({
  perSecond: mibPerS * 64,
  mibPerS,
  p50Us: 1,
  p99Us,
  cpuMsPerMib,
  idleMib: null,
  loadedMib: null,
})

test('resultsTable() rounds ratios, and marks figures that a row lacks', () => {
  const [ours, kafka] = [figures(1234, 1500, 2.56), figures(200, 6000, 40.4)]
  const table = resultsTable(
    [
      { name: 'delivery-write', figures: { ours, kafka } },
      { name: 'one-fsync', figures: { bare: figures(1500, 900, 1.5), ours, kafka } },
      { name: 'fetch-cache', figures: { ours } },
      { name: 'random', figures: { ours } },
    ].map((report) => ({ ...report, title: '', checks: [] })),
  )
  expect(table.split('\n').slice(2)).toEqual([
    '| `one-fsync` | 16 KiB batches, 1 connection, fsync | 1,200 | 1.5 | 0.82 | 6.2 | 0.25 | ' +
      '1.5 · 2.6 · 40 |',
    '| `fetch-cache` | Fetch of the newest 64 MiB | 1,200 | 1.5 | – | – | – | – · 2.6 · – |',
    '| `delivery-write` | Send to delivery at 1,000 records/s | – | 1.5 | – | – | 0.25 | – |',
  ])
})

test('every published row exists', () => {
  const names = ROWS.map(({ name }) => name)
  expect(TABLE_ROWS.filter(({ name }) => !names.includes(name))).toEqual([])
})

test('docs/reference/benchmarks.md has the columns and loads of --table', () => {
  const [title, rule, ...rows] = tableUnder('Equal durability')
  expect(`${title}\n${rule}`).toBe(resultsTable([]))
  const starts = TABLE_ROWS.map(({ name, load }) => `| \`${name}\` | ${load} |`)
  expect(rows.length).toBeGreaterThan(5)
  expect(rows.filter((row) => !starts.some((start) => row.startsWith(start)))).toEqual([])
})

test('the README repeats the figures of docs/reference/benchmarks.md', () => {
  const table = tableUnder('Defaults against defaults')
  expect(table.length).toBeGreaterThan(2)
  expect(read('README.md')).toContain(`\n\n${table.join('\n')}\n\n`)
})
