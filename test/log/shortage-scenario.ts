// One seed of the log store under transient disk errors, for the tests and the soak.
import { Prng } from '../../src/base/prng.ts'
import { RECYCLING, noCounts, runScenario as runLeader } from './crash-checks.ts'
import { runScenario as runTransactions } from './transaction-scenario.ts'
import { runScenario as runFollower } from './truncation/scenario.ts'

/**
 * Runs a leader's logs, a follower's, or logs with transactions and compaction. Returns the calls
 * that failed. `note` receives the events of `ShortageShape.note`.
 */
export async function simulateShortages(
  seed: number,
  note: (event: string) => void = () => undefined,
): Promise<string[]> {
  const failed: string[] = []
  const options = {
    isEncrypted: seed % 8 >= 6,
    ...(seed % 5 < 2 && { openFilesMax: 3 }),
    ...(seed % 7 < 3 && { diskReserveBytes: 4096 }),
  }
  const shortages = { failed, options, note }
  const shape = { ...RECYCLING, acts: 200, images: 4, skipsJournal: seed % 3 === 0, shortages }
  if (seed % 11 >= 6) await runTransactions(seed, shortages)
  else if (seed % 2 === 0) await runLeader(new Prng(seed), shape, noCounts())
  else await runFollower(seed, () => undefined, shortages)
  return failed
}
