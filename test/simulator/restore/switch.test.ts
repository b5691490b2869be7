// Runs the stories of switch.ts, and shows that they find bugs. SWITCH_SEEDS=50 runs more seeds.
import { expect, test } from 'vitest'
import { loadMutant } from '../../mutants/load.ts'
import { STORIES, simulateSwitch } from './switch.ts'

const SEEDS = Array.from({ length: Number(process.env['SWITCH_SEEDS'] ?? 1) }, (_, at) => at + 1)
const NAMES = Object.keys(STORIES)

test.for(NAMES.flatMap((name) => SEEDS.map((seed) => [name, seed] as const)))(
  '%s, with seed %i',
  ([name, seed]) => simulateSwitch(name, seed),
)

test.for([
  ['A running', 'broker/history/founding', 'await isSilent(ports, signal)', 'true'],
  ['Blank', 'broker/partitions/topic-rules', 'regrowthOf(image).has(id)', 'false'],
  ['Brokers of', 'peer/handshake', 'own !== other', 'false'],
  ['An unreachable', 'broker/tier/store-sharing', 'bucket.release(error)', 'this.#report(error)'],
] as const)('The story "%s" finds a bug in %s', async ([start, file, find, replace]) => {
  const mutant = await loadMutant<{ simulateSwitch: typeof simulateSwitch }>(
    'test/simulator/restore/switch.ts',
    [{ file: `src/${file}.ts`, find, replace }],
  )
  const name = NAMES.find((one) => one.startsWith(start)) ?? ''
  await expect(mutant.simulateSwitch(name, 1)).rejects.toMatchObject({ code: 'ERR_ASSERTION' })
})
