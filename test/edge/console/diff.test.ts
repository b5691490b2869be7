// Tests the console's line diff against a plain longest common subsequence, and its JSON layout.
import { expect, test } from 'vitest'
import { diffLines, folded, type DiffLine } from '../../../edge/console/ui/diff/lines.ts'
import { indentJson } from '../../../edge/console/ui/json.ts'

const sidesOf = (lines: readonly DiffLine[]): string[] =>
  ['added', 'removed'].map((other) =>
    lines
      .filter(({ kind }) => kind !== other)
      .map(({ text }) => text)
      .join('')
      .slice(0, -1),
  )

function commonLength(a: string, b: string): number {
  if (a === '' || b === '') return 0
  if (a[0] === b[0]) return 1 + commonLength(a.slice(1), b.slice(1))
  return Math.max(commonLength(a.slice(1), b), commonLength(a, b.slice(1)))
}

const numbered = (count: number, name = 'line'): string[] =>
  Array.from({ length: count }, (_, at) => `${name} ${at}`)

test('diffLines() returns a shortest script for all short texts', () => {
  const words = ['', ...Array.from({ length: 120 }, (_, at) => (at + 3).toString(3).slice(1))]
  const wrong = words.flatMap((a) =>
    words.filter((b) => {
      const texts = [a, b].map((word) => word.replaceAll(/\B/g, word && '\n'))
      const lines = diffLines(texts[0] ?? '', texts[1] ?? '')
      const same = lines.filter(({ kind }) => kind === 'same').length
      return same !== commonLength(a, b) || sidesOf(lines).join() !== texts.join()
    }),
  )
  expect(wrong).toEqual([])
})

test('diffLines() stays correct beyond its bound, and exact for few changes in a huge text', () => {
  const before = numbered(100_000)
  const other = ['line 0', ...numbered(5000, 'other'), 'line 7'].join('\n')
  expect(sidesOf(diffLines(before.join('\n'), other))).toEqual([before.join('\n'), other])
  const after = before.with(10, 'x').toSpliced(99_000, 1)
  const rows = folded(diffLines(before.join('\n'), after.join('\n')))
  expect(rows.filter(({ kind }) => kind !== 'same')).toEqual([
    { kind: 'gap', count: 7 },
    { kind: 'removed', text: 'line 10\n', before: 11, after: null },
    { kind: 'added', text: 'x\n', before: null, after: 11 },
    { kind: 'gap', count: 98_983 },
    { kind: 'removed', text: 'line 99000\n', before: 99_001, after: null },
    { kind: 'gap', count: 996 },
  ])
})

test('diffLines() finds a change far into one long line', () => {
  const start = '😀'.repeat(100_000)
  const changes = diffLines(`${start}a`, `${start}b`).filter(({ kind }) => kind !== 'same')
  expect(changes).toMatchObject([
    { text: 'a\n', before: 1 },
    { text: 'b\n', after: 1 },
  ])
})

test('indentJson() changes only white space', () => {
  const data = { a: [1, {}, [], { b: null }], 'c"\\': ' {[,: ]}', d: [[true]] }
  expect(indentJson(JSON.stringify(data, null, '\t'))).toBe(JSON.stringify(data, null, 2))
  expect(indentJson('{"n":9007199254740993,"n":1.0e400}')).toBe(
    '{\n  "n": 9007199254740993,\n  "n": 1.0e400\n}',
  )
  expect(indentJson('{"a": }')).toBeNull()
  expect(indentJson('['.repeat(5000) + ']'.repeat(5000))?.length).toBeLessThan(400_000)
})
