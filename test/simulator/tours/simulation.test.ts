// Runs a few tours of linked clusters. `npm run soak -- --kind tours` runs fresh ones.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { TOUR_MUTANTS } from '../../mutants/tours.ts'
import { simulateTour } from './tour.ts'

const EVENTS = [
  'home',
  'emptied',
  'accepted',
  'lost source',
  'copied anew',
  'deleted topic',
  'id with two schemas',
  'decoded cut',
  'refused cut',
  'decoded unmirrored',
  'duplicate key',
  'duplicate producer',
  'duplicate transaction',
  'fenced producer',
]

test('Linked clusters keep their last copies, and come home as they left', async () => {
  const events = new Set<string>()
  for (let seed = 1; EVENTS.some((event) => !events.has(event)); seed++) {
    expect(seed, 'seeds until every event has happened').toBeLessThan(40)
    for (const event of Object.keys(await simulateTour(seed))) events.add(event)
  }
}, 300_000)

test('Every mutant of tours still matches the source', () => {
  const outdated = Object.values(TOUR_MUTANTS)
    .flat()
    .filter(({ file, find }) => readFileSync(file, 'utf8').split(find).length !== 2)
  expect(outdated).toEqual([])
})
