// One seed of the log store under transient disk errors, for the tests and the soak.
import { Prng } from '../../src/base/prng.ts'
import { RECYCLING, noCounts, runScenario as runLeader } from './crash-checks.ts'
import { runScenario as runFollower } from './truncation/scenario.ts'

/** Runs a leader's logs for an even seed, or a follower's. Returns the calls that failed. */
export async function simulateShortages(seed: number): Promise<string[]> {
  const failed: string[] = []
  const options = {
    isEncrypted: seed % 8 >= 6,
    ...(seed % 5 < 2 && { openFilesMax: 3 }),
    ...(seed % 7 < 3 && { diskReserveBytes: 4096 }),
  }
  const shortages = { failed, options }
  const shape = { ...RECYCLING, acts: 200, images: 4, skipsJournal: seed % 3 === 0, shortages }
  if (seed % 2 === 0) await runLeader(new Prng(seed), shape, noCounts())
  else await runFollower(seed, () => undefined, shortages)
  return failed
}
