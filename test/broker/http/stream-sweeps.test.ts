// Tests when a broker sweeps the expired streams.
import { expect, test } from 'vitest'
import { startStreamSweeps } from '../../../src/broker/http/stream-sweeps.ts'
import { sleep } from '../../../src/flow/backoff.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'

const MINUTE_MS = 60_000

test.each([
  { electedAt: 0, sweeps: [5, 65] },
  { electedAt: 12, sweeps: [15, 75] },
  { electedAt: Infinity, sweeps: [] },
])('A controller from minute $electedAt sweeps at $sweeps', async ({ electedAt, sweeps }) => {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const startMs = clock.monotonicMs()
  const minute = (): number => Math.round((clock.monotonicMs() - startMs) / MINUTE_MS)
  const swept: number[] = []
  const rounds = startStreamSweeps({
    clock,
    background: () => undefined,
    isController: () => minute() >= electedAt,
    sweep: () => Promise.resolve(void swept.push(minute())),
  })
  await scheduler.settle(sleep(clock, 100 * MINUTE_MS))
  await rounds.close()
  expect(swept).toEqual(sweeps)
})
