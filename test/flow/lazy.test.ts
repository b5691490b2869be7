// Loading code and opening a service's part at the first use.
import { expect, test } from 'vitest'
import { onDemand, type OnDemand } from '../../src/broker/assembly/on-demand.ts'
import type { ImageDelta } from '../../src/cluster/image-delta.ts'
import { lazy, loadAll } from '../../src/flow/lazy.ts'
import { Supervisor } from '../../src/flow/supervisor.ts'
import { ManualClock } from '../services/groups/fakes.ts'

const DELTA = {} as ImageDelta

test('loadAll() also loads the modules that loaded ones declare, each once', async () => {
  const loads: string[] = []
  const load = (name: string): Promise<object> => Promise.resolve([loads.push(name)])
  const outer = lazy(() => {
    lazy(() => load('inner'))
    return load('outer')
  })
  expect(loads).toEqual([])
  await loadAll()
  await outer()
  expect(loads).toEqual(['outer', 'inner'])
})

function scene() {
  const events: string[] = []
  const state = { isNeeded: false }
  const supervisor = new Supervisor((name) => void events.push(`${name} failed`), new ManualClock())
  const part = onDemand(supervisor, {
    name: 'the part',
    code: () => Promise.resolve(null),
    open: () => ({
      start: () => void events.push('start'),
      onMetadata: () => void events.push('metadata'),
      close: () => void events.push('close'),
      double: (value: number) => Promise.resolve(2 * value),
    }),
    isNeeded: () => state.isNeeded,
  })
  return { events, state, part }
}

test('onDemand() opens a part once, with its first requests', async () => {
  const { events, part } = scene()
  await part.start()
  part.onMetadata(DELTA)
  expect(part.loaded()).toBeNull()
  const { double } = part.methods('double')
  expect(await Promise.all([double(1), double(2)])).toEqual([2, 4])
  part.onMetadata(DELTA)
  await part.close(true)
  expect(events).toEqual(['start', 'metadata', 'close'])
})

test('onDemand() opens a part once the metadata calls for it', async () => {
  const { events, state, part } = scene()
  state.isNeeded = true
  part.onMetadata(DELTA)
  await expect.poll(() => events).toEqual(['start'])
})

test('onDemand() opens nothing and logs nothing if the broker stops during the load', async () => {
  const { events, state, part } = scene()
  state.isNeeded = true
  part.onMetadata(DELTA)
  void part.close(true)
  await expect(part.service()).rejects.toMatchObject({ kind: 'closed' })
  await new Promise(setImmediate)
  expect(events).toEqual([])
})

test('onDemand() loads again after a failure', async () => {
  let loads = 0
  const part = onDemand(new Supervisor(() => undefined, new ManualClock()), {
    name: 'the part',
    code: () => (loads++ === 0 ? Promise.reject(new Error('EMFILE')) : Promise.resolve(null)),
    open: () => ({ isOpen: true }),
    isNeeded: (delta) => delta === null,
  })
  await part.start()
  await new Promise(setImmediate)
  part.onMetadata(DELTA)
  await expect.poll(() => part.loaded()).toEqual({ isOpen: true })
})

interface Shortage {
  readonly clock: ManualClock
  readonly state: { isShort: boolean; loads: number; lines: number }
  readonly part: OnDemand<object>
}

/** A part whose code cannot be loaded for now. Only DELTA calls for it. */
function shortage(): Shortage {
  const clock = new ManualClock()
  const state = { isShort: true, loads: 0, lines: 0 }
  const part = onDemand(new Supervisor(() => void state.lines++, clock), {
    name: 'the part',
    code() {
      state.loads++
      return state.isShort ? Promise.reject(new Error('EMFILE')) : Promise.resolve(null)
    },
    open: () => ({}),
    isNeeded: (delta) => delta === DELTA,
  })
  return { clock, state, part }
}

test('onDemand() retries a due part on an idle cluster, and logs once a minute', async () => {
  const { clock, state, part } = shortage()
  part.onMetadata(DELTA)
  await clock.pass(100_000)
  expect(state.loads).toBeLessThan(25)
  state.isShort = false
  await clock.pass(8_000)
  expect(part.loaded()).not.toBeNull()
  expect([state.lines, clock.timers.size]).toEqual([2, 0])
})

test("onDemand() retries a part that became due during a request's load", async () => {
  const { clock, state, part } = shortage()
  const loading = part.service()
  part.onMetadata(DELTA)
  await expect(loading).rejects.toThrow('EMFILE')
  state.isShort = false
  await clock.pass(1_000)
  expect(part.loaded()).not.toBeNull()
})

test('onDemand() does not retry a part that only a request has wanted', async () => {
  const { clock, part } = shortage()
  await expect(part.service()).rejects.toThrow('EMFILE')
  expect(clock.timers.size).toBe(0)
})

test.for([true, false])('onDemand() stops retrying at close. In a load: %s', async (isLoading) => {
  const { clock, part } = shortage()
  for (let change = 0; change < 3; change++) {
    part.onMetadata(DELTA)
    await clock.settle()
  }
  expect(clock.timers.size).toBe(1)
  if (isLoading) part.onMetadata(DELTA)
  await part.close(true)
  await clock.settle()
  expect(clock.timers.size).toBe(0)
})
