// Checks that the mutant loader isolates its edits and rejects edits that no longer apply.
import { describe, expect, test } from 'vitest'
import { majority } from '../../src/raft/quorum.ts'
import { type Edit, loadMutant } from './load.ts'

const file = 'src/raft/quorum.ts'
const edit: Edit = { file, find: 'Math.floor(count / 2) + 1', replace: 'count' }
const load = (...edits: Edit[]): Promise<{ majority: typeof majority }> => loadMutant(file, edits)

describe('loadMutant()', () => {
  test('applies edits only to the copy that it returns', async () => {
    expect((await load(edit)).majority(5)).toBe(5)
    expect((await load()).majority(5)).toBe(3)
    expect(majority(5)).toBe(3)
  })

  test('rejects a pattern without a match', async () => {
    await expect(load({ ...edit, find: 'no such text' })).rejects.toThrow('matches 0 times')
  })

  test('rejects a pattern with several matches', async () => {
    await expect(load({ ...edit, find: 'export' })).rejects.toThrow(/matches [1-9]\d* times/)
  })

  test('rejects an edit to a file that the entry does not import', async () => {
    await expect(load({ ...edit, file: 'src/main.ts' })).rejects.toThrow('does not import it')
  })
})
