// A disk that is slower than its producers must pace them evenly, and never stop them for long.
import { expect, test } from 'vitest'
import { MiB } from '../../src/base/units.ts'
import { scenario, type Scenario, type ScenarioOptions } from './scenario.ts'

/** A segment has four writes of 1 MiB in flight, so the disk takes 10 MiB/s. */
const WRITE_MS = 400
const CACHE_BYTES = 48 * MiB

const SLOW: ScenarioOptions = {
  configs: { 'ack.after': 'memory', 'flush.bytes': String(64 * MiB), 'flush.ms': '60000' },
  disk: { latencies: { transferMs: [WRITE_MS, WRITE_MS], syncMs: [1, 1], entriesMs: [0, 0] } },
}

/** Writes more than the cache holds, and returns the longest wait for an acknowledgement. */
async function longestWaitMs(it: Scenario): Promise<number> {
  const value = 'v'.repeat(MiB / 2)
  let longest = 0
  for (let sent = 0; sent < CACHE_BYTES * 1.5; sent += value.length) {
    const beganMs = it.cluster.clock.monotonicMs()
    await it.produce(value)
    longest = Math.max(longest, it.cluster.clock.monotonicMs() - beganMs)
  }
  return longest
}

test.each([
  ['its leader', [1], () => CACHE_BYTES],
  ['its followers', [1, 2, 3], (id: number) => (id === 1 ? 3 : 1) * CACHE_BYTES],
])('A producer waits for one write if the disk of %s is slow', (_, replicas, cacheBytes) =>
  scenario(
    { ...SLOW, replicas, settings: (id) => ({ 'cache.bytes': String(cacheBytes(id)) }) },
    async (it) => {
      await it.produce('opens the log')
      const waitMs = await longestWaitMs(it)
      expect(waitMs).toBeGreaterThan(WRITE_MS / 4)
      expect(waitMs).toBeLessThan(WRITE_MS * 1.2)
    },
  )(),
)
