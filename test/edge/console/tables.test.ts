// Tests the pure parts of the console's Tables area. Above all, bytes must survive the way from a
// response through the editor.
import { expect, test } from 'vitest'
import {
  bytesOf,
  comparable,
  keyText,
  previewOf,
  typedOf,
} from '../../../edge/console/tables/bytes.ts'
import { parsePage } from '../../../edge/console/tables/entries.ts'
import { durationText, expiryOf, parseDuration } from '../../../edge/console/tables/expiry.ts'
import { whereOf } from '../../../edge/console/tables/where.ts'
import type { Entry, Value } from '../../../src/services/tables/ports/tables.ts'
import { pageJson } from '../../../src/services/tables/routes/json-out.ts'

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)
const valueOf = (text: string, contentType: string | null = null): Value => {
  return { bytes: utf8(text), contentType }
}
const ENTRY: Entry = {
  key: utf8('k'),
  revision: 7,
  timestampMs: 1000,
  expiresMs: null,
  values: [],
  context: null,
}
const SAMPLES = [
  ...['', 'null', ' 18446744073709551615\n', '{"value": {"value":1.0}, "value":"}\\"\\\\"}'].map(
    utf8,
  ),
  ...['"value":', '\ufeff{}', 'a\r\nb\r\n', 'a\r\nb\n', 'a\rb', '\0', '"\\ud800"', '\ufffd'].map(
    utf8,
  ),
  Uint8Array.from({ length: 256 }, (_, byte) => byte),
]

test('parsePage() restores the bytes that the gateway has encoded', () => {
  const values = [null, 'application/json', 'text/plain', 'application/octet-stream'].flatMap(
    (contentType) => SAMPLES.map((bytes) => ({ bytes, contentType })),
  )
  const entries = [
    ...values.map((value) => ({ ...ENTRY, key: value.bytes, values: [value] })),
    { ...ENTRY, key: utf8('value'), expiresMs: 5, values },
    ENTRY,
  ]
  expect(parsePage(pageJson({ entries, cursor: 'c' }))).toEqual({ entries, cursor: 'c' })
  expect(parsePage('{"entries":[null]}')).toEqual({ entries: [], cursor: null })
})

test('typedOf() returns text that a text area keeps, and that gives the same bytes', () => {
  for (const bytes of SAMPLES) {
    const { form, text } = typedOf(bytes)
    expect(text).not.toMatch(/[\r\0]/)
    expect(bytesOf(text, form)).toEqual(bytes)
  }
  expect(typedOf(utf8('a\r\nb'))).toEqual({ form: 'crlf', text: 'a\nb' })
})

test('a key is hex if its text would hide something', () => {
  const isHex = (text: string): boolean => keyText(utf8(text)).isHex
  expect(['a/../b c', '<b>', '.', 'größe'].filter(isHex)).toEqual([])
  expect(['a ', 'a  b', 'a\n', 'a\u202eb', '\ufeffa'].every(isHex)).toBe(true)
})

test('previewOf() shows text that it cuts within a character as text', () => {
  expect(previewOf(valueOf(`a${'€'.repeat(1000)}`))).toMatch(/^a€{79}…$/)
})

test('comparable() hides no difference', () => {
  const versions = [
    [],
    ...[valueOf(''), valueOf('{"a":1}'), valueOf('{"a": 1}'), valueOf('{"a":1}', 'a/b')].map(
      (one) => [one],
    ),
    ...[[valueOf('00')], [valueOf('\0')], [valueOf('a\nb')], [valueOf('a'), valueOf('b')]],
  ]
  for (const a of versions) {
    for (const b of versions) {
      const { before, after } = comparable(a, b)
      expect(before === after).toBe(a === b)
    }
  }
})

test("expiryOf() tells a key's own expiry from the table's", () => {
  const expiring = { ...ENTRY, expiresMs: 1500 }
  expect([0, 500, 900].map((ttlMs) => expiryOf(expiring, ttlMs))).toEqual(['keep', 'table', 'keep'])
  expect([0, 500].map((ttlMs) => expiryOf(ENTRY, ttlMs))).toEqual(['table', 'never'])
})

test('durations are exact, and need a unit', () => {
  const all = [0, 1, 1001, 90_000, 3_600_000, 7 * 86_400_000]
  expect(all.map(durationText).map(parseDuration)).toEqual(all)
  expect(['1.5h', '0.1 ms', '5', '-1 s'].map(parseDuration)).toEqual([5_400_000, 1, null, null])
})

test('whereOf() translates conditions, and passes numbers as they are', () => {
  expect(JSON.parse(whereOf('a>=18 AND b = "x and y" and c != true and d ^= 12') ?? '')).toEqual({
    $and: [
      { a: { gte: 18 } },
      { b: { eq: 'x and y' } },
      { $not: { c: { eq: true } } },
      { d: { prefix: '12' } },
    ],
  })
  expect(whereOf('n = 9007199254740993')).toContain(':9007199254740993}')
  expect(whereOf(' {"$or": []}')).toBe('{"$or": []}')
  const invalid = ['a', 'a =', 'a >=', 'a = 1 or b = 2', 'a = 1 and', 'a = "\\x"', '{}, "limit": 1']
  expect(invalid.filter((text) => whereOf(text) !== null)).toEqual([])
})
