// Runs a few seeds of the log store under transient disk errors. The soak runs more:
// `npm run soak -- --kind log`.
import { expect, test } from 'vitest'
import { simulateShortages } from './shortage-scenario.ts'

const SEEDS = 24

test('A log store loses nothing to transient errors, and works again when they end', async () => {
  const failed = new Set<string>()
  const events = new Set<string>()
  const note = (event: string): void => void events.add(event)
  for (let seed = 1; seed <= SEEDS; seed++) {
    const calls = await simulateShortages(seed, note).catch((cause: unknown) => {
      throw new Error(`Replay: npm run soak -- --kind log --replay ${seed}`, { cause })
    })
    for (const call of calls) failed.add(call)
  }
  expect([...failed].sort()).toEqual([
    ...['entries', 'open', 'syncDirectory'].map((kind) => `EMFILE ${kind}`),
    ...['entries', 'open', 'syncDirectory', 'truncate', 'write'].map((kind) => `ENOSPC ${kind}`),
  ])
  const compactions = ['partition compacted', 'partition cannot be compacted']
  for (const event of ['start', 'log open', 'stop', ...compactions]) expect(events).toContain(event)
})
