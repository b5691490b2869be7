// Checks that every disk state a power cut can leave contains all acknowledged records.
// `STRATALOG_CRASH_IMAGES` sets the number of states, and `STRATALOG_SEED` replays one scenario.
// The `crash-images` lane runs many more.
import { expect, test } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { RECYCLING, SHAPE, runScenario, noCounts, shapeOf } from './crash-checks.ts'

const wanted = Number(process.env['STRATALOG_CRASH_IMAGES'] ?? 300)
const first = Number(process.env['STRATALOG_SEED'] ?? 1)

// Regression seeds: partly restored deleted segments, and frames that outlived their file header.
test.each([42, 233, 321, 326, 409, 966])('LogStore survives crash scenario %i', async (seed) => {
  const counts = noCounts()
  await runScenario(new Prng(seed), SHAPE, counts)
  expect(counts.images).toBeGreaterThan(50)
})

test.each([1, 2, 3, 4, 5, 6])(
  'LogStore survives crash scenario %i on a full disk',
  async (seed) => {
    const counts = noCounts()
    await runScenario(new Prng(seed), { ...SHAPE, writeEnospc: 0.05 }, counts)
    expect(counts.full).toBeGreaterThan(3)
    expect(counts.acked).toBeGreaterThan(0)
  },
)

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'LogStore survives crash scenario %i while archived segments are dropped',
  async (seed) => {
    const counts = noCounts()
    await runScenario(new Prng(seed), { ...SHAPE, acts: 200, archives: true }, counts)
    expect(counts.dropped).toBeGreaterThan(0)
    expect(counts.acked).toBeGreaterThan(0)
  },
)

test.each([{}, { writeEnospc: 0.05 }])(
  'LogStore survives crashes while logs enter and leave the journal, with %j',
  async (shape) => {
    const counts = noCounts()
    for (const seed of [1, 2, 3])
      await runScenario(
        new Prng(seed),
        { ...SHAPE, ...shape, images: 8, skipsJournal: true },
        counts,
      )
    expect(counts.skipped).toBeGreaterThan(100)
    expect(counts.torn).toBeGreaterThan(0)
  },
)

test('LogStore survives crashes while it recycles segment files', async () => {
  const counts = noCounts()
  for (const seed of [1, 2, 3])
    await runScenario(new Prng(seed), { ...RECYCLING, images: 8 }, counts)
  expect(counts.reused).toBeGreaterThan(2)
})

test('LogStore recovers everything acknowledged from every legal crash state', async () => {
  const counts = noCounts()
  for (let seed = first; counts.images < wanted; seed++) {
    try {
      await runScenario(new Prng(seed), shapeOf(seed), counts)
    } catch (error) {
      const replay = `STRATALOG_SEED=${seed} npx vitest run test/log/crash-images.test.ts`
      throw new Error(`seed ${seed}: ${String(error)}; replay: ${replay}`, { cause: error })
    }
  }
  console.info(JSON.stringify(counts))
  expect(counts.acked).toBeGreaterThan(0)
  expect(counts.lost).toBeGreaterThan(0)
}, 600_000)
