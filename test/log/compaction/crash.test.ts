// Tests power cuts during compaction. `STRATALOG_SEED` replays one scenario. The `crash-images`
// lane runs many more.
import { expect, test } from 'vitest'
import { Prng } from '../../../src/base/prng.ts'
import { COMPACTED_SHAPE, runCompactionScenario, noCompactedCounts } from './crash-scenario.ts'

const wanted = Number(process.env['STRATALOG_CRASH_IMAGES'] ?? 60)
const first = Number(process.env['STRATALOG_SEED'] ?? 1)

test('A compacted log recovers from every legal crash state', async () => {
  const counts = noCompactedCounts()
  for (let seed = first; counts.images < wanted; seed++) {
    try {
      await runCompactionScenario(new Prng(seed), COMPACTED_SHAPE, counts)
    } catch (error) {
      const replay = `STRATALOG_SEED=${seed} npx vitest run test/log/compaction/crash.test.ts`
      throw new Error(`seed ${seed}: ${String(error)}; replay: ${replay}`, { cause: error })
    }
  }
  console.info(JSON.stringify(counts))
  expect(counts.rounds).toBeGreaterThan(3)
  expect(counts.removed).toBeGreaterThan(100)
}, 600_000)

test.each([
  // The log start is inside a compacted segment, and a power cut restores one of its sources.
  // Recovery must not mistake the compacted segment for a deleted one.
  121, 185,
])('Seed %i, which once lost a compacted segment, recovers', async (seed) => {
  await runCompactionScenario(new Prng(seed), COMPACTED_SHAPE, noCompactedCounts())
})
