// Finds a mutant that a change of the source has outdated, without running a simulation.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { Edit } from './load.ts'

const ROOT = join(import.meta.dirname, '../..')
const TABLES = [
  ...globSync('*.ts', { cwd: import.meta.dirname, exclude: ['*.test.ts', 'found.ts', 'load.ts'] }),
  '../replication/core/mutants.ts',
]

const isEdit = (value: unknown): value is Edit => value instanceof Object && 'replace' in value

/** Returns the lists of edits anywhere in a module's exports. */
function mutantsIn(value: unknown): Edit[][] {
  if (typeof value !== 'object' || value === null) return []
  const items = Object.values(value)
  return items.length > 0 && items.every(isEdit) ? [items] : items.flatMap(mutantsIn)
}

test.for(TABLES)('each pattern of %s occurs once in its file', async (table) => {
  const mutants = mutantsIn(await import(join(import.meta.dirname, table)))
  expect(mutants).not.toEqual([])
  const outdated = mutants.flatMap((edits) => {
    const texts = new Map<string, string>()
    return edits.filter(({ file, find, replace }) => {
      const parts = (texts.get(file) ?? readFileSync(join(ROOT, file), 'utf8')).split(find)
      texts.set(file, parts.join(replace))
      return parts.length !== 2
    })
  })
  expect(outdated).toEqual([])
})
