// Small searches over the replication core. The `search` lane has the large ones and all mutants.
import { expect, test } from 'vitest'
import { loadMutant } from '../../mutants/load.ts'
import * as explorer from './explore.ts'
import { PLANTED_BUGS } from './mutants.ts'
import { SMALL_SEARCHES, THREE, WALKS } from './scenarios.ts'

const STATES_MAX = 300_000

test.each(Object.entries(SMALL_SEARCHES))('every schedule is safe and live: %s', (_, scenario) => {
  const { count, violation } = explorer.search(scenario, STATES_MAX)
  expect(violation).toBeNull()
  expect(count).toBeGreaterThan(1000)
})

test.each(Object.entries(WALKS))('random schedules are safe and live: %s', (_, scenario) => {
  expect(explorer.walk(scenario, { from: 0, to: 50 }).violation).toBeNull()
})

test('an available quorum can lose an acknowledged record', () => {
  const scenario = { ...THREE, quorum: 'available', limits: { elect: 1, append: 1 } } as const
  expect(explorer.walk(scenario, { from: 0, to: 500 }).violation).toMatch(/^safety/)
})

const SAMPLE = ['ack-w-1', 'silent-after-reconnect', 'begin-answered-by-promise']

test.each(Object.entries(PLANTED_BUGS).filter(([name]) => SAMPLE.includes(name)))(
  'the search finds the planted bug %s',
  async (_, { edits, scenario, breaks }) => {
    const mutant = await loadMutant<typeof explorer>('test/replication/core/explore.ts', edits)
    expect(mutant.search(scenario, STATES_MAX).violation).toMatch(new RegExp(`^${breaks}`))
  },
)
