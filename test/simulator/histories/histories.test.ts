// Runs a few seeds of forked clusters. `npm run soak -- --kind histories` runs fresh ones.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { HISTORY_MUTANTS } from '../../mutants/histories.ts'
import { simulateHistories } from './drill.ts'

const EVENTS = [
  'backup tested',
  'way back',
  'adoption',
  'conflict',
  'lost disk',
  'old disk',
  'restore',
  'tables and intake',
]

test('Copies of disks neither swap nor delete the records of another history', async () => {
  const events = new Set<string>()
  for (let seed = 1; EVENTS.some((event) => !events.has(event)); seed++) {
    expect(seed, 'seeds until every event has happened').toBeLessThan(40)
    for (const event of Object.keys(await simulateHistories(seed))) events.add(event)
  }
}, 300_000)

test('Every mutant of histories still matches the source', () => {
  const outdated = Object.values(HISTORY_MUTANTS)
    .flat()
    .filter(({ file, find }) => readFileSync(file, 'utf8').split(find).length !== 2)
  expect(outdated).toEqual([])
})
