// Runs the stories of switch.ts, and shows that they find bugs. SWITCH_SEEDS=50 runs more seeds.
import { expect, test } from 'vitest'
import { HISTORY_LEVEL, hasLevel } from '../../../src/cluster/decide/features.ts'
import { loadMutant } from '../../mutants/load.ts'
import { SimCluster } from '../cluster.ts'
import { STORIES, loseDisks, simulateSwitch } from './switch.ts'

const SEEDS = Array.from({ length: Number(process.env['SWITCH_SEEDS'] ?? 1) }, (_, at) => at + 1)
const NAMES = Object.keys(STORIES)

test.for(NAMES.flatMap((name) => SEEDS.map((seed) => [name, seed] as const)))(
  '%s, with seed %i',
  ([name, seed]) => simulateSwitch(name, seed),
)

test('A restore raises the level that keeps out brokers which cannot regrow', () => {
  const settings = { 'store.url': 's3://bucket', 'auto.feature.upgrade.enable': 'false' }
  return SimCluster.run({ settings }, async (cluster) => {
    const isRaised = () => hasLevel(cluster.machine(1).broker.member.image(), HISTORY_LEVEL)
    await cluster.client.createTopic('orders')
    await cluster.sleep(15_000)
    expect(isRaised()).toBe(false)
    loseDisks(cluster, 1)
    await cluster.startAll()
    expect(isRaised()).toBe(true)
  })
})

test.for([
  ['A running', 'services/restore/broker/founding', 'await isSilent(ports, options)', 'true'],
  ['A cluster that archives', 'services/restore/broker/founding', '!before.has(commit)', 'false'],
  [
    'Only a store',
    'broker/history/history',
    'ids.includes(metadata.storeIdOf(this.#bucket))',
    'ids.length > 0',
  ],
  ['Blank', 'services/restore/declaration', 'regrowthOf(image).has(topicId)', 'false'],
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
