// Runs one gateway per runtime on a shared bucket and Redis. After one has read the data, the
// others fetch only the manifest head. All must keep serving when Redis hangs.
import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { archiveTopic } from '../../edge/bucket/fixture.ts'
import { startFakeS3, type FakeS3 } from '../../fakes/s3-server.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { startRedis, type RedisServer } from './server.ts'

const keys = { accessKeyId: 'access-for-tests', secretAccessKey: 'secret-for-tests' }
const secrets = {
  AWS_ACCESS_KEY_ID: keys.accessKeyId,
  AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
}

let requests = 0
let s3: FakeS3
let redis: RedisServer
let store: string
const gateways: Gateway[] = []

interface Gateway {
  readonly child: ChildProcess
  readonly url: string
  errors: string
}

beforeAll(async () => {
  s3 = await startFakeS3({ ...keys, heard: () => requests++ })
  redis = await startRedis()
  store = `s3://bucket/log?endpoint=${s3.endpoint}&region=us-east-1&pathStyle=true`
  const bucket = await openObjectStore(store, secrets)
  await archiveTopic(bucket)
  await bucket.close()
})
afterAll(async () => {
  for (const { child } of gateways) child.kill('SIGKILL')
  await redis.stop()
  await s3.stop()
})

async function start(runtime: string): Promise<Gateway> {
  const cache = `redis://127.0.0.1:${redis.port}/1`
  const child = spawn(LAUNCHER, ['gateway', '--http', '127.0.0.1:0', '--store', store], {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...secrets, STRATALOG_RUNTIME: runtime, STRATALOG_CACHE: cache },
  })
  const [ready] = (await once(child.stdout, 'data')) as [Uint8Array]
  const url = `http://${/http=(\S+)/.exec(String(ready))?.[1] ?? ''}/v1/topics/orders`
  const gateway = { child, url, errors: '' }
  child.stderr.on('data', (data: Uint8Array) => (gateway.errors += String(data)))
  gateways.push(gateway)
  expect((await fetch(url)).status).toBe(200)
  return gateway
}

/** Reads records. Returns the body and the number of bucket requests. */
async function read({ url }: Gateway, from: number): Promise<[string, number]> {
  const before = requests
  const response = await fetch(`${url}/partitions/0/records?offset=${from}&limit=5`)
  const text = await response.text()
  expect(response.status, text).toBe(200)
  return [text, requests - before]
}

async function untilAllLog(line: string): Promise<void> {
  const end = performance.now() + 30_000
  while (!gateways.every(({ errors }) => errors.includes(line)) && performance.now() < end)
    await pause(50)
}

it('gateways share cached blocks and fetch only the head, on every runtime', async () => {
  const [text, taken] = await read(await start('node'), 100)
  // The head and a block, or two blocks. The timing of the archive decides where they end.
  expect(taken).toBeOneOf([2, 3])
  for (const runtime of ['deno', 'bun'])
    expect(await read(await start(runtime), 100)).toEqual([text, 1])
  expect(gateways.map(({ errors }) => errors)).toEqual(['', '', ''])
})

it('a hung Redis adds little latency and logs two lines', async () => {
  for (const gateway of gateways) gateway.errors = ''
  redis.kill('SIGSTOP')
  const slowest = await Promise.all(
    gateways.map(async (gateway) => {
      let most = 0
      for (let from = 0; from < 450; from += 5) {
        const start = performance.now()
        await read(gateway, from)
        most = Math.max(most, performance.now() - start)
      }
      return most
    }),
  )
  // Some reads wait for the 30 ms cache timeout. The rest of the limit allows for a busy machine.
  for (const ms of slowest) expect(ms).toBeLessThan(1_000)
  // The reads may end before the silent socket times out.
  await untilAllLog('shared cache is unreachable')
  redis.kill('SIGCONT')
  await untilAllLog('shared cache reconnected')
  for (const { errors } of gateways) {
    expect(errors.trim().split('\n')).toEqual([
      expect.stringContaining('shared cache is unreachable'),
      expect.stringContaining('shared cache reconnected'),
    ])
  }
})

it('gateways exit on SIGTERM while connected to Redis', async () => {
  for (const { child } of gateways) {
    child.kill('SIGTERM')
    expect(await once(child, 'exit')).toEqual([0, null])
  }
})
