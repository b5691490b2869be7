// A repair ends all waits. Nothing that a user or a leader does lets a record overtake its key.
import { expect, test } from 'vitest'
import { SimCluster } from '../../simulator/cluster.ts'
import { Hook, SECRET, ask, untilPush, values } from '../../simulator/push/support.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { produce } from '../links/actions.ts'
import { brokerOf, topicIn } from '../links/regions.ts'

const LATER = { status: 500, retryAfter: '3600' }
const NEXT = { url: 'https://next.example/', secrets: [SECRET] }

const pushing = (options: object, scenario: (cluster: SimCluster, hook: Hook) => Promise<void>) =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    await cluster.client.createTopic('orders', { partitions: 2 })
    await ask(cluster, 'create', { options })
    await scenario(cluster, new Hook(cluster))
    expect(cluster.logged('background work failed')).toEqual([])
  })

/** Writes a batch in which the first letter of each value is its key. */
async function add(cluster: SimCluster, ...all: string[]): Promise<void> {
  const records = all.map((value) => ({ key: value.charAt(0), value }))
  await produce(cluster, 'orders', encodeBatch(records, cluster.clock.wallMs()))
  await cluster.sleep(1000)
}

function dropLeases(cluster: SimCluster): void {
  const key = { ...topicIn(cluster, 'orders'), partition: 0, groupId: '__stratalog.push.hook' }
  brokerOf(cluster).parts.queueLeader.loaded()?.queues.reset(key)
}

test.each<[string, string, (cluster: SimCluster) => unknown]>([
  ['a resumption', 'k1 k2', (cluster) => ask(cluster, 'resume')],
  ['a replay', 'k1 k1 k2', (cluster) => ask(cluster, 'replay', { from: 'start' })],
  ['the loss of its lease', 'k1 k1 k2', dropLeases],
])('A slow request holds its key through %s', (_, sent, act) =>
  pushing({ ordered: true }, async (cluster, hook) => {
    hook.answer = async ({ records: [record] }) => {
      if (record?.value === 'bad') return LATER
      if (record?.value === 'k1' && hook.attemptsOf('k1').length === 1) await cluster.sleep(5000)
      return 200
    }
    await add(cluster, 'bad', 'k1', 'k2')
    await act(cluster)
    await cluster.sleep(10_000)
    expect(hook.accepted.join(' ')).toBe(sent)
  }),
)

test('A skip that waits for its record outlasts other skips and replays', () =>
  pushing({ ordered: true }, async (cluster, hook) => {
    hook.answer = () => LATER
    await add(cluster, 'k0', 'k1', 'k2', 'k3')
    for (const offset of [1, 2]) await ask(cluster, 'resume', { skip: { partition: 0, offset } })
    for (const from of ['dead', 'start'] as const) await ask(cluster, 'replay', { from })
    hook.answer = () => 200
    await ask(cluster, 'resume')
    const { deadJobs } = await untilPush(cluster, ({ lagRecords }) => lagRecords === 0)
    expect([deadJobs, hook.accepted]).toEqual([2, ['k0', 'k3']])
  }))

test.each([410, 503])('A user can give up a record that always gets %i', (status) =>
  pushing({ ordered: true }, async (cluster, hook) => {
    const skip = { partition: 0, offset: 1 }
    await expect(ask(cluster, 'resume', { skip })).rejects.toThrow('no such record')
    hook.answer = ({ records }) => (records[0]?.value === 'k2' ? status : 200)
    await add(cluster, 'k1', 'k2', 'k3')
    const skipped = async (): Promise<void> => {
      await cluster.sleep(60_000)
      expect(await ask(cluster, 'describe')).toMatchObject({ deadJobs: 0 })
      await ask(cluster, 'resume', { skip })
      await untilPush(cluster, ({ lagRecords, deadJobs }) => lagRecords === 0 && deadJobs === 1)
      expect((await ask(cluster, 'dead')).jobs).toMatchObject([{ ...skip, hasRecord: true }])
    }
    await skipped()
    await ask(cluster, 'replay', { from: 'dead' })
    await skipped()
    hook.answer = () => 200
    await ask(cluster, 'replay', { from: 'start' })
    await cluster.sleep(1000)
    expect(hook.accepted.join(' ')).toBe('k1 k3 k1 k2 k3')
  }),
)

test('A resumption repeats no request that still runs', () =>
  pushing({}, async (cluster, hook) => {
    hook.answer = ({ records }) =>
      records[0]?.value === 'bad' ? LATER : cluster.sleep(5000).then(() => 200)
    await add(cluster, 'bad', 'slow')
    await ask(cluster, 'resume')
    await cluster.sleep(10_000)
    expect([hook.attemptsOf('bad').length, hook.accepted]).toEqual([2, ['slow']])
  }))

test('A new receiver gets the probes, the replayed jobs and the late failures at once', () =>
  pushing({ attempts: 1 }, async (cluster, hook) => {
    const next = new Hook(cluster, NEXT.url)
    hook.answer = () => 422
    await add(cluster, 'dead')
    await ask(cluster, 'alter', { options: { attempts: 25 } })
    hook.answer = () => LATER
    await ask(cluster, 'replay', { from: 'dead' })
    await add(cluster, ...values(16))
    await produce(cluster, 'orders', ['probe'], 1)
    await cluster.until(() => hook.attemptsOf('probe').length > 0)
    hook.answer = () => cluster.sleep(2000).then(() => LATER)
    await produce(cluster, 'orders', ['late'], 1)
    await cluster.until(() => hook.attemptsOf('late').length > 0)
    await ask(cluster, 'alter', NEXT)
    await cluster.sleep(3000)
    expect(next.accepted.toSorted()).toEqual(['dead', 'late', 'probe', ...values(16)].sort())
  }))

test('A wait that has ended stays so after a restart', () =>
  pushing({ rate: 1 }, async (cluster, hook) => {
    hook.answer = () => LATER
    await add(cluster, ...values(8))
    await cluster.sleep(9000)
    hook.answer = () => 200
    await ask(cluster, 'resume')
    await cluster.machine(1).stop()
    await cluster.startAll()
    await untilPush(cluster, ({ lagRecords }) => lagRecords === 0)
  }))

test('A resumption ends a wait that a new leader has interrupted to learn a key', () =>
  pushing({ ordered: true }, async (cluster, hook) => {
    hook.answer = () => LATER
    await add(cluster, 'bad')
    dropLeases(cluster)
    await add(cluster, 'b2')
    hook.answer = () => 200
    await ask(cluster, 'resume')
    await cluster.sleep(1000)
    expect(hook.accepted).toEqual(['bad', 'b2'])
  }))

test('A batch that a busy receiver has refused comes again whole', () =>
  pushing({ batch: 100 }, async (cluster, hook) => {
    hook.answer = () => (hook.calls.length === 1 ? 429 : 200)
    await add(cluster, ...values(100))
    await cluster.sleep(10_000)
    expect(hook.calls.map(({ records }) => records.length)).toEqual([100, 100])
  }))

test('The end of the order frees the records that wait for their key', () =>
  pushing({ ordered: true }, async (cluster, hook) => {
    hook.refuseBad(422)
    await add(cluster, 'bad', 'behind')
    await cluster.sleep(2000)
    expect(hook.accepted).toEqual([])
    await ask(cluster, 'alter', { options: { ordered: false } })
    await cluster.until(() => hook.accepted.length === 1, 2000)
  }))
