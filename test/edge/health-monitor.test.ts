// Tests when a gateway gives up a broker, and when it tries that broker again.
import { expect, test } from 'vitest'
import { HealthMonitor } from '../../edge/upstream/health-monitor.ts'
import { ManualClock } from '../services/groups/fakes.ts'

/** Returns a monitor that has just given up its broker. */
async function givenUp() {
  const clock = new ManualClock()
  const broker = { isHung: true, checks: 0 }
  const check = (): Promise<unknown> => {
    broker.checks++
    return broker.isHung ? new Promise(() => undefined) : Promise.resolve()
  }
  const monitor = new HealthMonitor(clock, check, () => 2)
  monitor.watch(0, 0, () => undefined)
  while (!monitor.isUnresponsive) await clock.pass(100)
  return { clock, broker, monitor }
}

test('only one request at a time waits for a broker that hangs', async () => {
  const { clock, broker, monitor } = await givenUp()
  broker.checks = 0
  for (let ms = 0; ms < 30_000; ms += 100) {
    void monitor.hasRecovered()
    await clock.pass(100)
  }
  expect(broker.checks).toBeGreaterThan(8)
  expect(broker.checks).toBeLessThan(11)
})

test('a burst of requests is not refused for a hang that ended long ago', async () => {
  const { clock, broker, monitor } = await givenUp()
  broker.isHung = false
  await clock.pass(60_000)
  expect(await Promise.all([1, 2, 3].map(() => monitor.hasRecovered()))).toEqual([true, true, true])
})
