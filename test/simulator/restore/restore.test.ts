// Restores simulated clusters at random moments of a pipeline. drill.ts tells the story.
// RESTORE_SEEDS=300 runs more seeds, from RESTORE_SEED on.
import { expect, test } from 'vitest'
import { asError } from '../../../src/base/errors.ts'
import { simulateRestore } from './simulated.ts'

const FIRST_SEED = Number(process.env['RESTORE_SEED'] ?? 1)
const SEEDS = Number(process.env['RESTORE_SEEDS'] ?? ('RESTORE_SEED' in process.env ? 1 : 3))
/** The number of seeds that must have restored some commits and lost others. */
const SEEDS_FOR_COVERAGE = 3

const total = { restores: 0, commits: 0, restoredCommits: 0 }

test.each(Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at))(
  'A restore is one consistent moment with seed %i',
  async (seed) => {
    const summary = await simulateRestore(seed).catch((cause: unknown) => {
      const replay = `RESTORE_SEED=${seed} SIM_LOG=1 vitest run test/simulator/restore/restore`
      throw new Error(`${asError(cause).message}\nReplay: ${replay}`, { cause })
    })
    total.restores += summary.restores
    total.commits += summary.commits
    total.restoredCommits += summary.restoredCommits
  },
)

test.runIf(SEEDS >= SEEDS_FOR_COVERAGE)('The cuts fall in the middle of the work', () => {
  if ('RESTORE_SEEDS' in process.env) console.info(JSON.stringify(total))
  expect(total.restoredCommits).toBeGreaterThan(10 * total.restores)
  expect(total.restoredCommits).toBeLessThan(total.commits)
})
