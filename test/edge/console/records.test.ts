// Tests the pure parts of the Records view: formats, the bounded rows, URLs and the produce form.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { formatted, textOf } from '../../../edge/console/records/bytes.ts'
import { prepare, type Draft } from '../../../edge/console/records/draft.ts'
import { Rows } from '../../../edge/console/records/rows.ts'
import { positionOf } from '../../../edge/console/records/selection.ts'
import type { LogRecord } from '../../../edge/search/messages.ts'

const recordsOf = (count: number, valueOf: (offset: number) => string): LogRecord[] =>
  Array.from({ length: count }, (_, offset) => {
    return { partition: 0, offset, timestamp: 0, key: null, value: valueOf(offset), headers: [] }
  })

describe('formatted()', () => {
  test('indents like JSON.stringify()', async () => {
    const agrees = (values: unknown[]): boolean =>
      formatted(JSON.stringify(values, null, '\t')).text === JSON.stringify(values, null, 2)
    await fc.assert(fc.property(fc.array(fc.jsonValue()), agrees))
  })

  test('keeps all digits, and leaves other text alone', () => {
    expect(formatted('{"id":9007199254740993}').text).toBe('{\n  "id": 9007199254740993\n}')
    expect(formatted('{"id":')).toEqual({ kind: 'text', text: '{"id":' })
  })

  test('shows binary data as hex, even if it is valid UTF-8', () => {
    expect([textOf({ base64: 'AP8=' }), textOf('\0\0é')]).toEqual(['00 ff', '00 00 c3 a9'])
    expect(formatted('\0'.repeat(10_000)).text.split('\n')).toHaveLength(256)
  })
})

describe('Rows', () => {
  test('merges partitions by time, and keeps the order within each', () => {
    const rows = new Rows()
    for (const [partition, times] of [
      [10, 30, 50],
      [20, 40, 5],
    ].entries()) {
      const records = recordsOf(3, String).map((one) => {
        return { ...one, partition, timestamp: times[one.offset] ?? 0 }
      })
      rows.add(records, { byTime: true })
    }
    expect(rows.shown.map(({ timestamp }) => timestamp)).toEqual([10, 20, 30, 40, 5, 50])
  })

  test('evicts the records that fail the filter first', () => {
    const rows = new Rows()
    rows.filter('RARE', 'all')
    rows.add(recordsOf(30_000, (offset) => (offset === 3 ? 'rare' : 'usual')))
    expect([rows.all.length, rows.shown[0]?.offset, rows.evicted]).toEqual([10_000, 3, 0])
  })

  test('keeps the start of large records, and reads few of them ahead', () => {
    const rows = new Rows()
    const large = 'x'.repeat(10_000_000)
    rows.add(recordsOf(2, () => large))
    expect(rows.shown[1]).toMatchObject({ isCut: true, value: large.slice(0, 256_000) })
    expect(rows.hasRoom).toBe(false)
    rows.seen = 1
    expect(rows.hasRoom).toBe(true)
  })

  test('is bounded by size', () => {
    const rows = new Rows()
    const value = 'x'.repeat(200_000)
    rows.add(recordsOf(1_000, () => value))
    expect(rows.all.length).toBeLessThan(320)
    expect([rows.all.at(-1)?.offset, rows.evicted]).toEqual([999, 1_000 - rows.all.length])
  })
})

test.each([
  [{ partition: '2', offset: '7' }, 2, { kind: 'offset', at: 7 }],
  [{ partition: '3', offset: '-1', from: 'start' }, null, { kind: 'start' }],
  [{ time: '1970-01-01T00:00:01Z' }, null, { kind: 'time', at: 1_000 }],
  [
    { time: '2026-01-06T13:30' },
    null,
    { kind: 'time', at: new Date(2026, 0, 6, 13, 30).getTime() },
  ],
  [{ time: 'soon' }, null, { kind: 'end' }],
])('positionOf(%j)', (query, partition, start) => {
  expect(positionOf(query, 3)).toEqual({ partition, start })
})

test('prepare() names each invalid field', () => {
  const draft: Draft = {
    key: '0g',
    keyFormat: 'hex',
    value: '{',
    valueFormat: 'schema',
    headers: 'a=b\nc',
    partition: '3',
  }
  expect(Object.values(prepare(draft, 3).errors).filter(Boolean)).toHaveLength(4)
  const { body } = prepare({ ...draft, key: '', valueFormat: 'null', headers: 'a=b=c\n\n' }, 4)
  expect(JSON.parse(body)).toEqual({
    key: null,
    value: null,
    headers: [['a', 'b=c']],
    partition: 3,
  })
})
