// Tests the split of the suite into `npm test` and the long rest.
import { globSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { SLOW, SMOKE, partOf, projectFiles } from '../projects.ts'

const cwd = join(import.meta.dirname, '../..')
const PROJECTS = projectFiles()
const filesOf = (prefix: string): string[] =>
  Object.entries(PROJECTS).flatMap(([name, files]) => (name.startsWith(prefix) ? files : []))

test('every test file outside the lanes is either quick or long', () => {
  const files = globSync('test/**/*.test.ts', { cwd, exclude: ['test/lanes'] })
  expect([...filesOf('quick-'), ...filesOf('long-')].sort()).toEqual(files.sort())
})

test('every part of the product that has tests has quick ones', () => {
  const folders = globSync(['src/*', 'src/services/*', 'adapters', 'edge'], { cwd })
  const parts = folders.map((folder) => folder.replace('src/', ''))
  const tested = new Set(filesOf('').map(partOf))
  const expected = parts.filter((part) => tested.has(part))
  expect(expected).toEqual(expect.arrayContaining(['cli', 'edge', 'services/tables']))
  const quick = new Set(filesOf('quick-').map(partOf))
  expect(expected.filter((part) => !quick.has(part))).toEqual([])
})

test('each name of a slow file still matches one', () => {
  const files = filesOf('long-')
  const isFound = (name: string) => files.some((file) => file.endsWith(`/${name}.test.ts`))
  expect(SLOW.filter((name) => !isFound(name))).toEqual([])
})

test('the smoke tests exist, and stay few', () => {
  expect(PROJECTS['quick-smoke']?.toSorted()).toEqual(SMOKE)
  expect(SMOKE.length).toBeLessThanOrEqual(15)
})
