// Compares the linear-time matcher with JavaScript's engine, and feeds it costly patterns.
import { expect, test } from 'vitest'
import { FormatError } from '../../src/base/errors.ts'
import { compileRegex } from '../../src/base/regex/regex.ts'

const textsOf = (length: number): string[] =>
  length === 0 ? [''] : ['', ...textsOf(length - 1).flatMap((t) => [`${t}a`, `${t}b`, `${t}.`])]

test('compileRegex() agrees with JavaScript on all short texts', () => {
  const atoms = ['a', '.', '\\.', '[^a]', '[a-b]', '\\w', '(a|b.)', '(?:a*)', '(|b)', '(^a|b$)']
  const parts = atoms.flatMap((atom) =>
    ['', '*', '+', '?', '{2}', '{1,2}', '{2,}', '*?'].map((suffix) => atom + suffix),
  )
  const texts = textsOf(4)
  for (const [index, part] of parts.entries()) {
    const other = parts[(index * 7 + 3) % parts.length] ?? ''
    for (const source of [part, part + other, `${part}|${other}`, `(${part}${other})+b`]) {
      const expected = new RegExp(`^(?:${source})$`)
      expect(texts.filter(compileRegex(source)), source).toEqual(
        texts.filter((text) => expected.test(text)),
      )
    }
  }
})

test.each([
  ['(?i)ab\\-\\p{L}', 'AB-ü'],
  ['(?P<name>a)[\\]\\-]}', 'a]}'],
  ['.', '😀'],
])('compileRegex() accepts %s', (source, text) => {
  expect([text, `${text}x`].map(compileRegex(source))).toEqual([true, false])
})

test('compileRegex() does not backtrack', () => {
  expect(compileRegex('(a+)+(a|aa)*b')('a'.repeat(5000))).toBe(false)
})

test.each([
  ...['(', 'a)', '[a', '*', 'a**', '\\', '[z-a]', 'a{2,1}', '(a)\\1', '(?=a)', '\\b'],
  ...['((){999}){999}', 'a{99999999999}', '('.repeat(1024), 'a'.repeat(1025)],
])('compileRegex() refuses pattern %#', (source) => {
  expect(() => compileRegex(source)).toThrow(FormatError)
})
