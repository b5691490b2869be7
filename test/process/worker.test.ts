// Runs the example Worker in workerd, and bounds the size of the library.
import { gzipSync } from 'node:zlib'
import { expect, onTestFinished, test } from 'vitest'
import { bundle } from '../../infra/release/bundle.ts'
import { connect } from '../../src/client/client.ts'
import { startBroker } from '../../src/main.ts'
import { openMiniflare } from '../edge/worker.ts'
import { eventually } from '../support/wait.ts'
import { SMALL } from './fixture.ts'

test('the Worker counts by cron and by alarm', { timeout: 180_000 }, async () => {
  const broker = await startBroker({ memory: true, settings: SMALL })
  onTestFinished(() => broker.close())
  const url = `http://127.0.0.1:${broker.http.port}`
  const { miniflare, stop } = openMiniflare({
    modules: true,
    script: (await bundle('infra/demo/processor/worker.js')).code,
    bindings: { LOG_URL: url },
    durableObjects: { PUMP: { className: 'Pump', useSQLite: true } },
    unsafeTriggerHandlers: true,
  })
  onTestFinished(stop)
  const { origin } = await miniflare.ready
  const ask = async (path: string, method = 'GET') =>
    (await fetch(origin + path, { method })).text()
  const write = () => connect({ url }).produce('words', [{ value: 'tea' }, { value: 'tea' }])
  await write()
  // On a slow machine, one budget may not be enough.
  await eventually(async () => {
    const crons = [1, 2].map(() => ask('/cdn-cgi/local/scheduled'))
    expect(await Promise.all(crons)).toEqual(['ok', 'ok'])
    expect(await ask('/tea')).toBe('2')
  })
  await write()
  await ask('/wake', 'POST')
  await eventually(async () => expect(await ask('/tea')).toBe('4'))
})

test('the library takes under 45.5 kB', { timeout: 60_000 }, async () => {
  const { code } = await bundle('src/process/process.ts')
  expect(gzipSync(code).length).toBeLessThan(45_500)
})
