// Tests the pure parts of the console's bucket views: mirror lag, a verification's run, the form of
// an export, and the lines to paste.
import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { partitionsOf, topicsOf, type Listing } from '../../../edge/console/bucket/inventory.ts'
import { lagOf } from '../../../edge/console/bucket/lake.ts'
import { offsetsIn, parametersOf, partitionsIn } from '../../../edge/console/bucket/selection.ts'
import { linesFor, shellLine } from '../../../edge/console/bucket/snippets.ts'
import { FINDINGS_MAX, unverified, verify } from '../../../edge/console/bucket/verification.ts'
import type { ArchivedPartition } from '../../../edge/inventory/types.ts'

describe('partitionsOf()', () => {
  const base = { topic: 't', partition: 0, start: 10, end: 100, fromMs: 1, toMs: 5000 }
  const sizes = { segments: 1, records: 90, dataBytes: 1, objectBytes: 2 ** 30 }
  const listing = (name: string, ...copies: Partial<ArchivedPartition>[]): Listing => ({
    store: { name, kind: name === 'main' ? 's3' : 'gcs' },
    partitions: copies.map((copy) => {
      return { ...base, ...sizes, isMirror: name !== 'main', stores: ['main', 'cold'], ...copy }
    }),
    findings: [],
    isComplete: true,
  })
  const lags = (...listings: Listing[]) => partitionsOf(listings).flatMap((row) => row.lags)

  test('counts a partition once, and prices each copy in its own store', () => {
    const [topic] = topicsOf(partitionsOf([listing('cold', {}), listing('main', {})]))
    expect(topic).toMatchObject({ records: 90, partitions: [{ store: 'main' }] })
    expect(topic?.dollars).toBeCloseTo(0.023 + 0.02)
  })

  test('measures how far a mirror is behind', () => {
    const main = listing('main', {})
    const lag = (offsets: number, ms: number | null) => [{ store: 'cold', offsets, ms }]
    expect(lags(main, listing('cold', { end: 70, toMs: 2000 }))).toEqual(lag(30, 3000))
    expect(lags(main, listing('cold'))).toEqual(lag(90, null))
    // The stores are read at different moments.
    expect(lags(main, listing('cold', { end: 120, toMs: 6000 }))).toEqual(lag(0, 0))
  })

  test('claims no lag of a store that is unread or unwanted, or without the primary', () => {
    expect(lags(listing('main', {}), { ...listing('cold'), isComplete: false })).toEqual([])
    expect(lags(listing('main', { stores: ['main'] }), listing('cold', { end: 70 }))).toEqual([])
    expect(partitionsOf([listing('cold', { end: 70 }), listing('far', {})])).toMatchObject([
      { store: 'far', isMirror: true, lags: [] },
    ])
  })
})

describe('verify()', () => {
  const places = [0, 1, 2].map((partition) => ({ topic: 't', partition }))
  const finding = { topic: 't', partition: 0, fault: 'missing', key: 'k', text: '' }
  const ignore = (): void => undefined

  test('counts each step once, however often it is stopped', async () => {
    const progress = unverified(places)
    for (let runs = 0; progress.partitions < 3; runs++) {
      expect(runs).toBeLessThan(20)
      const stop = new AbortController()
      let calls = 0
      const step = ({ partition, cursor }: (typeof progress.targets)[number]) => {
        if (++calls === 4) stop.abort()
        const next = Number(cursor) < 3 ? String(Number(cursor) + 1) : null
        const result = { segments: 1, bytes: 10, findings: [finding], next }
        return Promise.resolve(partition === 1 ? null : result)
      }
      await verify(progress, stop.signal, step, ignore)
    }
    expect(progress).toMatchObject({ partitions: 3, skipped: 1, segments: 8, bytes: 80 })
    expect(progress.findings.size).toBe(1)
  })

  test('stops by itself in a bucket that is all damage', async () => {
    const progress = unverified(places)
    let count = 0
    const step = () => {
      const findings = [{ ...finding, key: String(count++) }]
      return Promise.resolve({ segments: 1, bytes: 1, findings, next: 'more' })
    }
    await verify(progress, new AbortController().signal, step, ignore)
    expect(count).toBeLessThan(FINDINGS_MAX + 2)
  })
})

test('lagOf() skips deleted offsets, and is exact only if brokers know every end', () => {
  const bounds = [
    { start: 0, end: 10 },
    { start: 50, end: 60 },
  ]
  expect(lagOf([4], bounds)).toEqual({ offsets: 16, isExact: true })
  expect(lagOf([4], [...bounds, null]).isExact).toBe(false)
  const archived = [{ start: 0, end: 3, isArchiveEnd: true }]
  expect(lagOf([4], archived)).toEqual({ offsets: 0, isExact: false })
})

test("the export's form becomes the route's parameters", () => {
  expect(partitionsIn('0-2, 5,1', 6)).toEqual([0, 1, 2, 5])
  expect(partitionsIn('', 5000)).toHaveLength(64)
  for (const bad of ['6', '3-1', 'a', '1,']) expect(partitionsIn(bad, 6)).toBeTypeOf('string')
  expect(partitionsIn('0-999999999999', Infinity)).toBeTypeOf('string')
  const form = { range: 'time', from: '2026-01-02T03:04', fromOffset: '7', format: 'csv' }
  const from = new Date(2026, 0, 2, 3, 4).toISOString()
  expect(parametersOf(form, [0, 2], 3)).toEqual({ format: 'csv', partitions: '0,2', from, to: '' })
  expect(offsetsIn('0:17-20,3:0-5')).toBe(8)
})

test('shellLine() keeps each word whole in a shell', () => {
  const words = ['plain', "file:///it's here", 'a?b=$HOME&c=`d`', '']
  const line = shellLine("printf '%s\\n'", ...words)
  expect(execFileSync('sh', ['-c', line], { encoding: 'utf8' })).toBe(`${words.join('\n')}\n`)
})

test.each([
  ['DuckDB', `ENDPOINT 'http://h/o''b/iceberg'`, 'lake.topics."1.a-b"'],
  ['pyiceberg', `uri="http://h/o'b/iceberg"`, '("topics", "1.a-b")'],
  ['Spark', `"http://h/o'b/iceberg"`, '"lake.topics.`1.a-b`"'],
] as const)('the lines for %s quote the URL and the name', (engine, catalog, table) => {
  const lake = { catalog: "http://h/o'b/iceberg", namespace: 'topics', topic: '1.a-b' } as const
  const lines = linesFor(engine, { ...lake, isSecured: true, location: 'file:///t' })
  for (const part of [catalog, table, 'STRATALOG_TOKEN']) expect(lines).toContain(part)
  expect(lines).not.toMatch(/bundle|SECRET/)
})

test.each([
  ['s3://b/t', 'iceberg-aws-bundle:', 'TYPE s3', 'pandas]'],
  ['gs://b/t', 'iceberg-gcp-bundle:', 'TYPE gcs', 'pandas]'],
  ['abfss://c@a.example/t', 'iceberg-azure-bundle:', 'TYPE azure', 'adlfs]'],
])('the lines for a table at %s name a client for its store', (location, bundle, secret, extra) => {
  const lake = { catalog: '', namespace: 'topics', topic: 't', isSecured: false, location } as const
  expect(linesFor('Spark', lake)).toContain(bundle)
  expect(linesFor('DuckDB', lake)).toContain(secret)
  expect(linesFor('pyiceberg', lake)).toContain(extra)
})
