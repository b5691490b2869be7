// Runs the random follower scenarios. TRUNCATION_SEEDS sets the number of seeds.
import { expect, it } from 'vitest'
import { runScenario } from './scenario.ts'

const SEEDS = Number(process.env['TRUNCATION_SEEDS'] ?? 100)
const EVENTS = [
  'truncate epochs',
  'truncate active',
  'truncate sealed',
  'truncate outside the journal',
  'reset',
  'remove',
  'interrupted',
]

it('a removal on a full disk deletes no files before it is durable', async () => {
  await runScenario(1180, () => undefined)
})

it('a reset keeps its producers if a later segment gets its file first', async () => {
  await runScenario(541, () => undefined)
})

it('a disk read ignores a window that started before the file grew', async () => {
  await runScenario(454, () => undefined)
})

it(
  'a log recovers a prefix of its history after any truncations and restarts',
  async () => {
    const counts = new Map<string, number>()
    for (let seed = 1; seed <= SEEDS; seed++) {
      const trace: string[] = []
      await runScenario(seed, (event, detail = '') => {
        counts.set(event, (counts.get(event) ?? 0) + 1)
        trace.push(`${event} ${detail}`)
      }).catch((cause: unknown) => {
        throw new Error(`Seed ${seed} failed after:\n${trace.slice(-60).join('\n')}`, { cause })
      })
    }
    for (const event of EVENTS) expect(counts.get(event), event).toBeGreaterThan(SEEDS / 2)
  },
  SEEDS * 1_000,
)
