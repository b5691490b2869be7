// The thread pool with real threads. A job of the test's entry reads bytes, throws or exits.
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, expect, test } from 'vitest'
import { MiB } from '../../src/base/units.ts'
import { createClock } from '../../src/platform/clock.ts'
import { THREAD_LIMITS, ThreadPool } from '../../src/platform/process/threads.ts'

const module = new URL('../../src/platform/process/threads.ts', import.meta.url)
const source = `import { threadId } from 'node:worker_threads'
  import { serveJobs } from '${module.href}'
  serveJobs((job, views) => {
    if (job === 'exit') process.exit(3)
    if (job === 'throw') throw new Error('Thrown')
    return { threadId, firsts: views.map((view) => view[0]) }
  })`
const ENTRY = new URL(`data:text/javascript,${encodeURIComponent(source)}`)

let pool: ThreadPool<string, { threadId: number; firsts: number[] }>
let errors: unknown[]

function open(limits: Partial<typeof THREAD_LIMITS>, entry = ENTRY): void {
  errors = []
  const log = (_: string, __: string, fields = {}): void => void errors.push(fields)
  const deps = { name: 'test', entry, clock: createClock(), telemetry: { log } }
  pool = new ThreadPool(deps, { ...THREAD_LIMITS, threadsMax: 1, ...limits })
}

const threadOfJob = async (): Promise<number | undefined> =>
  (await pool.run('', []))?.result.threadId

afterEach(() => pool.close())

test('ThreadPool copies the bytes, and declines jobs beyond its queue', async () => {
  open({ queuedBytesMax: MiB })
  const bytes = new Uint8Array(MiB - 1).fill(1)
  const running = pool.run('', [bytes, Uint8Array.of(2)])
  bytes.fill(9)
  expect(pool.run('', [])).toBeNull()
  expect((await running)?.result.firsts).toEqual([1, 2])
  expect((await pool.run('', [bytes]))?.result.firsts).toEqual([9])
})

test('ThreadPool starts threads on need up to its limit, and stops idle ones', async () => {
  open({ threadsMax: 2, idleMs: 20 })
  const first = await threadOfJob()
  expect(await threadOfJob()).toBe(first)
  const ids = new Set(await Promise.all([1, 2, 3, 4].map(threadOfJob)))
  expect(ids.size).toBe(2)
  await sleep(50)
  expect(await threadOfJob()).toBeGreaterThan(Math.max(...[...ids].map(Number)))
  expect(errors).toEqual([])
})

test.each([
  ['exit', 'The thread exited with code 3'],
  ['throw', 'Error: Thrown'],
])('ThreadPool returns the jobs of a thread that ends by %s, and backs off', async (job, error) => {
  open({ backoffMs: 20 })
  expect(await Promise.all([pool.run(job, []), pool.run('', [])])).toEqual([null, null])
  expect(pool.run('', [])).toBeNull()
  await sleep(50)
  expect(await threadOfJob()).toBeGreaterThan(0)
  expect(errors).toEqual([{ thread: 'test', error }])
})

test('ThreadPool survives a missing entry', async () => {
  open({}, new URL('./missing.ts', import.meta.url))
  expect(await pool.run('', [])).toBeNull()
  expect(errors).toHaveLength(1)
})

test('ThreadPool.close() returns the waiting jobs and declines later ones', async () => {
  open({})
  const waiting = pool.run('', [])
  await pool.close()
  expect([await waiting, pool.run('', []), errors]).toEqual([null, null, []])
})
