// Tests the worker loop against a broker.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { Queue, type QueueRecord } from '../../src/client/client.ts'
import { openFixture } from './fixture.ts'

test('work() settles each record as its handler says, and keeps slow ones leased', async () => {
  await using stage = await openFixture()
  const values = [
    'slow',
    'fails',
    'later',
    'bad',
    ...Array.from({ length: 40 }, (_, at) => `${at}`),
  ]
  await stage.direct.createTopic('jobs', { partitions: 1 })
  await stage.direct.produce(
    'jobs',
    values.map((value) => ({ value })),
  )
  const queue = new Queue({ url: stage.proxy.url, topic: 'jobs', group: 'g', leaseMs: 1500 })
  const stop = new AbortController()
  const [handled, errors]: [string[], unknown[]] = [[], []]
  let [running, runningMax] = [0, 0]
  const handler = async (job: QueueRecord): Promise<unknown> => {
    const name = `${job.text()}#${job.deliveries}`
    runningMax = Math.max(runningMax, ++running)
    await sleep(name === 'slow#1' ? 3000 : 5)
    running--
    if (handled.push(name) === values.length + 2) stop.abort()
    if (name === 'fails#1') throw new Error('down')
    return { 'later#1': 'release', 'bad#1': 'reject' }[name]
  }
  await queue.work(handler, {
    concurrency: 4,
    signal: stop.signal,
    onError: (error) => errors.push(error),
  })
  expect(handled.sort()).toEqual(
    [...values.map((value) => `${value}#1`), 'fails#2', 'later#2'].sort(),
  )
  expect([runningMax, errors]).toEqual([4, [new Error('down')]])
  expect(await queue.receive({ waitMs: 1700 })).toEqual([])
  const missing = new Queue({ url: stage.proxy.url, topic: 'missing', group: 'g' })
  await expect(missing.work(handler)).rejects.toMatchObject({ status: 404 })
})

test('work() tells a handler that its lease is lost', async () => {
  await using stage = await openFixture()
  await stage.direct.produce('jobs', [{ value: 'a' }])
  const queue = new Queue({ url: stage.proxy.url, topic: 'jobs', group: 'g', leaseMs: 1000 })
  const stop = new AbortController()
  const errors: unknown[] = []
  const handler = async (job: QueueRecord, lost: AbortSignal): Promise<void> => {
    stop.abort()
    expect(await Promise.all([queue.release(job), queue.release('x')])).toEqual(['done', 'invalid'])
    await new Promise((resolve) => lost.addEventListener('abort', resolve))
  }
  await queue.work(handler, { signal: stop.signal, onError: (error) => errors.push(error) })
  expect(errors).toMatchObject([{ problem: { outcome: 'expired' } }])
})

test('work() releases the job and rejects if onError throws', async () => {
  await using stage = await openFixture()
  await stage.direct.produce('jobs', [{ value: 'a' }])
  const queue = new Queue({ url: stage.proxy.url, topic: 'jobs', group: 'g', leaseMs: 60_000 })
  const working = queue.work(() => Promise.reject(new Error('down')), {
    onError(error) {
      throw error
    },
  })
  await expect(working).rejects.toThrow('down')
  expect(await queue.receive({ waitMs: 20_000 })).toMatchObject([{ deliveries: 2 }])
})
