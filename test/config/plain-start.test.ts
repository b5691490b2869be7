// A broker's start takes a time in proportion to the modules that it loads, and it keeps them
// in memory. This test fails if the code of a feature joins the plain start: load that with `lazy`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { LAUNCHER } from '../support/launcher.ts'
import { testFolder } from '../support/scratch.ts'

const MODULES_MAX = 1265
const PRINT_LOADS = `
  import { registerHooks } from 'node:module'
  registerHooks({ load: (url, context, next) => (console.log(url), next(url, context)) })`

test('a broker with default settings loads only what it needs', async () => {
  const directory = testFolder()
  const addresses = ['--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0']
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(PRINT_LOADS)}`
  const broker = spawn(LAUNCHER, ['start', '--data-dir', directory, ...addresses], {
    env: { ...process.env, NODE_OPTIONS, STRATALOG_RUNTIME: 'node' },
  })
  const exited = once(broker, 'exit')
  onTestFinished(async () => {
    broker.kill('SIGKILL')
    await exited
  })
  let printed = ''
  broker.stdout.on('data', (chunk) => (printed += String(chunk)))
  await expect.poll(() => printed, { timeout: 100_000 }).toMatch(/^ready /m)
  const loaded = printed.slice(0, printed.search(/^ready /m)).split('\n')
  const heavy = /\/node_modules\/(zod|ws|yaml|ioredis|@aws-sdk|@azure|@google-cloud)\//
  expect(loaded.filter((url) => heavy.test(url))).toEqual([])
  expect(loaded.length).toBeGreaterThan(MODULES_MAX / 2)
  expect(loaded.length).toBeLessThan(MODULES_MAX)
})
