// Tests the parts of the release build that need no registry. test/lanes/release runs the whole.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { licenseTable } from '../../infra/release/bill.ts'
import { toJavaScript } from '../../infra/release/files.ts'
import { tar, type Entry } from '../../infra/release/tar.ts'

const archive = (entries: readonly Entry[]): Buffer => Buffer.concat([...tar(entries)])

test('tar() ignores the order of its entries, and the system reads its archive', () => {
  const entries = [0, 1, 512, 513].map((size, index) => ({
    path: `top/${'é'.repeat(23)}/${'x'.repeat(48 + index)}`,
    bytes: Buffer.alloc(size, `${index}`),
  }))
  const input = archive(entries)
  expect(input.equals(archive(entries.toReversed()))).toBe(true)
  for (const { path, bytes } of entries) {
    expect(execFileSync('tar', ['-xOf', '-', path], { input })).toEqual(bytes)
  }
})

test('tar() refuses a name that does not fit', () => {
  expect(() => archive([{ path: `top/${'x'.repeat(101)}`, target: 'y' }])).toThrow('too long')
})

test('toJavaScript() rewrites only imports and keeps positions', () => {
  const source = "export * from './a.ts'\nlet b: B = import(\n'../b.ts')\nlet c = './c.ts'"
  const built = "export * from './a.js'\nlet b    = import(\n'../b.js')\nlet c = './c.ts'"
  expect(toJavaScript(source)).toBe(built)
})

test('licenseTable() refuses an unreviewed licence', () => {
  const item = { name: 'a', version: '1', path: '', integrity: '', notices: [] }
  expect(() => licenseTable([{ ...item, license: 'AGPL-3.0-only' }])).toThrow('review it')
})
