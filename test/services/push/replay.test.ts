// A record that a replay has settled again loses its dead job, and no other job leaves the list.
import { expect, test } from 'vitest'
import type { PushFrom } from '../../../src/services/push/ports/pushes.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { Hook, ask, untilPush, values } from '../../simulator/push/support.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { COMPACTED, SMALL, produce, trim } from '../links/actions.ts'
import { brokerOf, topicIn } from '../links/regions.ts'

const refusing =
  (configs: Record<string, string>, scenario: (cluster: SimCluster, hook: Hook) => Promise<void>) =>
  (): Promise<void> =>
    SimCluster.run(SMALL, async (cluster) => {
      await cluster.client.createTopic('orders', { configs })
      await ask(cluster, 'create', { options: { attempts: 1, concurrency: 1 } })
      const hook = new Hook(cluster)
      hook.answer = () => 422
      await scenario(cluster, hook)
      expect(cluster.logged('background work failed')).toEqual([])
    })

/** Waits for the end of the backlog, and returns the offsets of the dead jobs. */
async function dead(cluster: SimCluster): Promise<number[]> {
  await cluster.sleep(6000)
  const { deadJobs } = await untilPush(cluster, ({ lagRecords }) => lagRecords === 0)
  const { jobs, count } = await ask(cluster, 'dead')
  expect([deadJobs, count]).toEqual([jobs.length, jobs.length])
  return jobs.map(({ offset }) => offset)
}

test(
  'A replay takes the dead jobs of its range, and leaves the others',
  refusing({}, async (cluster, hook) => {
    await produce(cluster, 'orders', ['a', 'b', 'c'])
    expect(await dead(cluster)).toEqual([0, 1, 2])
    await ask(cluster, 'replay', { from: { offset: 1 } })
    expect(await dead(cluster)).toEqual([0, 1, 2])
    await trim(cluster, topicIn(cluster, 'orders'), 1)
    hook.answer = () => 200
    await ask(cluster, 'replay', { from: 'start' })
    await dead(cluster)
    await cluster.machine(1).stop()
    await cluster.startAll()
    expect(await dead(cluster)).toEqual([0])
    expect(await ask(cluster, 'replay', { from: 'dead' })).toEqual({ records: 1 })
    expect([await dead(cluster), hook.accepted.join('')]).toEqual([[], 'bca'])
  }),
)

test(
  'A replay or a new push says so if it asks for deleted records',
  refusing({}, async (cluster, hook) => {
    hook.answer = () => 200
    await produce(cluster, 'orders', ['a', 'b', 'c'])
    await dead(cluster)
    const notesOf = async (from: PushFrom) => (await ask(cluster, 'replay', { from })).notes
    expect(await notesOf({ timeMs: 1 })).toBeUndefined()
    await trim(cluster, topicIn(cluster, 'orders'), 2)
    const note: unknown = expect.stringContaining('orders-0 before offset 2')
    for (const from of [{ offset: 1 }, { timeMs: 1 }]) expect(await notesOf(from)).toEqual([note])
    for (const from of ['start', 'end', { offset: 2 }, { timeMs: 2 ** 50 }] as const)
      expect(await notesOf(from)).toBeUndefined()
    await ask(cluster, 'delete')
    expect((await ask(cluster, 'create', { from: { offset: 1 } })).notes).toEqual([note])
  }),
)

test(
  'A replay also takes the jobs that were sent back and still wait',
  refusing({}, async (cluster, hook) => {
    await produce(cluster, 'orders', ['a', 'b'])
    await dead(cluster)
    await ask(cluster, 'pause')
    await ask(cluster, 'replay', { from: 'dead' })
    hook.answer = () => ({ status: 500, retryAfter: '3600' })
    await ask(cluster, 'alter', { options: { attempts: 2 } })
    await ask(cluster, 'resume')
    await cluster.sleep(6000)
    hook.answer = () => 200
    await ask(cluster, 'replay', { from: { offset: 1 } })
    await untilPush(cluster, ({ lagRecords }) => lagRecords === 1)
    await ask(cluster, 'resume')
    expect([await dead(cluster), hook.accepted.toSorted()]).toEqual([[], ['a', 'b']])
  }),
)

test(
  'A dead job stays if compaction has removed its record',
  refusing(COMPACTED, async (cluster, hook) => {
    for (const key of 'aabc') {
      await produce(cluster, 'orders', encodeBatch([{ key, value: key }], cluster.clock.wallMs()))
      await cluster.sleep(1000)
    }
    hook.answer = () => 200
    await ask(cluster, 'replay', { from: 'start' })
    expect([await dead(cluster), hook.accepted.join('')]).toEqual([[0], 'abc'])
  }),
)

test(
  'A record that dies again is listed, even if the first append of its job fails',
  refusing({}, async (cluster) => {
    await produce(cluster, 'orders', ['a'])
    await dead(cluster)
    await ask(cluster, 'pause')
    await ask(cluster, 'replay', { from: 'start' })
    const { log } = brokerOf(cluster)
    const append = log.append.bind(log)
    log.append = () => {
      log.append = append
      return Promise.reject(new Error('planted'))
    }
    await ask(cluster, 'resume')
    expect(await dead(cluster)).toEqual([0])
  }),
)

test(
  'A later filter makes no replay delete a dead job unsent',
  refusing({}, async (cluster, hook) => {
    await produce(cluster, 'orders', ['a'])
    await dead(cluster)
    hook.answer = () => 200
    await ask(cluster, 'alter', { options: { filter: { type: 'new' } } })
    await ask(cluster, 'replay', { from: 'start' })
    expect([await dead(cluster), hook.accepted]).toEqual([[0], []])
    await ask(cluster, 'replay', { from: 'dead' })
    expect([await dead(cluster), hook.accepted]).toEqual([[], ['a']])
  }),
)

test.each([
  ['compaction', 503],
  ['retention', 503],
  ['compaction', 422],
  ['retention', 422],
])('A dead job stays if %s overtakes its replay, which gets %i', (cause, status) =>
  refusing(cause === 'compaction' ? COMPACTED : {}, async (cluster, hook) => {
    const write = async (key: string, value = key): Promise<void> => {
      await produce(cluster, 'orders', encodeBatch([{ key, value }], cluster.clock.wallMs()))
      await cluster.sleep(1000)
    }
    await write('a', 'first')
    hook.answer = () => cluster.sleep(10_000).then(() => status)
    await ask(cluster, 'replay', { from: 'start' })
    await cluster.until(() => hook.calls.length === 2)
    for (const key of 'abc') await write(key)
    if (cause === 'retention') await trim(cluster, topicIn(cluster, 'orders'), 1)
    hook.answer = () => 200
    await dead(cluster)
    await ask(cluster, 'replay', { from: 'dead' })
    await dead(cluster)
    expect(hook.accepted).toContain('first')
  })(),
)

test(
  'A job that dies during a deletion does not pass to the next push of that name',
  refusing({}, async (cluster, hook) => {
    hook.answer = () => cluster.sleep(Math.ceil(hook.calls.length / 2)).then(() => 422)
    await ask(cluster, 'alter', { options: { concurrency: 200 } })
    await cluster.sleep(2000)
    await produce(cluster, 'orders', values(200))
    await cluster.sleep(30)
    await ask(cluster, 'delete')
    await ask(cluster, 'create')
    expect(await dead(cluster)).toEqual([])
  }),
)

test(
  'A replayed job that fails again has a lag that grows',
  refusing({}, async (cluster) => {
    await produce(cluster, 'orders', ['a'])
    await dead(cluster)
    await ask(cluster, 'alter', { options: { attempts: 25 } })
    await ask(cluster, 'replay', { from: 'dead' })
    await cluster.sleep(10_000)
    const { lagSeconds, retentionUsed } = await ask(cluster, 'describe')
    expect([Number(lagSeconds) > 10, retentionUsed]).toEqual([true, 0])
  }),
)
