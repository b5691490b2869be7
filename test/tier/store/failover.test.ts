// Tests read failover when one store never responds.
import { expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { must } from '../../../src/base/assert.ts'
import { FailoverStore, StoreHealth } from '../../../src/tier/store/failover.ts'
import { Frost, freezing } from '../../broker/frozen.ts'
import { Scheduler, SimClock } from '../../sim/clock.ts'

test('FailoverStore waits a second for an unresponsive store, then tries it last', async () => {
  const scheduler = new Scheduler()
  const objects = openMemoryStore()
  await objects.put('key', Uint8Array.of(7))
  const frost = new Frost()
  frost.isFrozen = true
  const store = new FailoverStore({
    clock: new SimClock(scheduler),
    replicas: () => [
      { name: 'main', health, store: freezing(objects, frost) },
      { name: 'mirror', health: new StoreHealth(), store: objects },
    ],
    damaged: () => undefined,
  })
  const health = new StoreHealth()
  for (const tookMs of [1_000, 0, 0]) {
    const beganMs = scheduler.nowMs
    const found = await scheduler.settle(store.get('key'))
    expect(must(found, 'An object').bytes).toEqual(Uint8Array.of(7))
    expect(scheduler.nowMs - beganMs).toBe(tookMs)
  }
})
