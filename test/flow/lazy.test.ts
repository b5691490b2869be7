// Loading code and opening a service's part at the first use.
import { expect, test } from 'vitest'
import { onDemand } from '../../src/broker/assembly/on-demand.ts'
import type { ImageDelta } from '../../src/cluster/image-delta.ts'
import { lazy, loadAll } from '../../src/flow/lazy.ts'
import { Supervisor } from '../../src/flow/supervisor.ts'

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
  const supervisor = new Supervisor((name) => void events.push(`${name} failed`))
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
  const part = onDemand(new Supervisor(() => undefined), {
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
