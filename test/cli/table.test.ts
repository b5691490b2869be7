// Tests table layout and the display width of Unicode text.
import { describe, expect, test } from 'vitest'
import { tableLines, widthOf } from '../../src/cli/table.ts'
import { cpuNow } from '../cpu-time.ts'

const columns = [
  { title: 'NAME', align: 'left' },
  { title: 'COUNT', align: 'right' },
  { title: 'NOTE', align: 'left' },
] as const

describe('tableLines()', () => {
  test('aligns columns and leaves no space at the end of a line', () => {
    const rows = [
      ['orders', '3', '-'],
      ['a', '12345678', 'long note'],
    ]
    expect(tableLines(columns, rows)).toEqual([
      'NAME       COUNT  NOTE',
      'orders         3  -',
      'a       12345678  long note',
    ])
  })

  test('excludes title styling from column widths', () => {
    const bold = (text: string): string => `<b>${text}</b>`
    const lines = tableLines(columns, [['orders', '3', 'x']], bold)
    expect(lines).toEqual(['<b>NAME</b>    <b>COUNT</b>  <b>NOTE</b>', 'orders      3  x'])
  })

  test('expands multi-line cells', () => {
    expect(tableLines(columns, [['a\nbb', '1', 'x\n\ny']])).toEqual([
      'NAME  COUNT  NOTE',
      'a         1  x',
      'bb',
      '             y',
    ])
  })

  test('prints rows in linear time', () => {
    const rows = (count: number) =>
      Array.from({ length: count }, (_, i) => [`topic-${i}`, String(i), 'é日本'])
    const time = (count: number): number => {
      const input = rows(count)
      const startMs = cpuNow()
      expect(tableLines(columns, input)).toHaveLength(count + 1)
      return cpuNow() - startMs
    }
    time(1000)
    expect(time(50_000)).toBeLessThan(2000)
  })
})

test.each([
  ['orders', 6],
  ['', 0],
  ['naïve', 5],
  ['e\u0301', 1],
  ['日本', 4],
  ['한국', 4],
  ['🚀', 2],
  ['a\u200bb', 2],
])('widthOf(%j) is %i', (text, width) => {
  expect(widthOf(text)).toBe(width)
})
