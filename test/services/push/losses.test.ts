// A record that a push has not delivered shows in its status: as waiting, as dead or as lost.
import { expect, test } from 'vitest'
import { buildBatch } from '../../../src/record/builder.ts'
import { judgePushes } from '../../../src/services/push/commands/doctor.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { Hook, SECRET, URL, ask, untilPush, values } from '../../simulator/push/support.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { COMPACTED, SMALL, produce, producerOf, remove, transact, trim } from '../links/actions.ts'
import { configure } from '../links/actions.ts'
import { caughtUp, end, link, regions, sever, topicIn } from '../links/regions.ts'

const withTopic =
  (configs: Record<string, string>, scenario: (cluster: SimCluster, hook: Hook) => Promise<void>) =>
  (): Promise<void> =>
    SimCluster.run(SMALL, async (cluster) => {
      await cluster.client.createTopic('orders', { configs })
      await scenario(cluster, new Hook(cluster))
      expect(cluster.logged('background work failed')).toEqual([])
    })

async function drained(cluster: SimCluster) {
  await cluster.sleep(2000)
  return untilPush(cluster, ({ lagRecords }) => lagRecords === 0)
}

/** Writes one batch for each text, with a record for each letter as its key. It then compacts. */
async function write(cluster: SimCluster, ...batches: string[]): Promise<void> {
  for (const keys of batches) {
    const records = Array.from(keys, (key) => ({ key, value: key }))
    await produce(cluster, 'orders', encodeBatch(records, cluster.clock.wallMs()))
    await cluster.sleep(1000)
  }
}

test(
  'Compaction counts as a loss, but not in the history or in a replay',
  withTopic(COMPACTED, async (cluster, hook) => {
    await write(cluster, 'x', 'xy', 'x', 'z')
    const { notes } = await ask(cluster, 'create', { from: 'start' })
    const omitted = expect.stringContaining('The losses omit') as string
    expect(notes).toEqual([expect.stringContaining('min.compaction.lag.ms'), omitted])
    expect([(await drained(cluster)).lost, hook.accepted.splice(0).join('')]).toEqual([0, 'yxz'])
    await ask(cluster, 'pause')
    await write(cluster, 'a', 'ab', 'a', 'c', 'd')
    await ask(cluster, 'resume')
    expect([(await drained(cluster)).lost, hook.accepted.join('')]).toEqual([2, 'bacd'])
    expect((await ask(cluster, 'replay', { from: 'start' })).notes).toEqual([omitted])
    expect((await drained(cluster)).lost).toBe(2)
  }),
)

test.each(['create', 'replay'] as const)('Compaction counts if it begins after a %s', (action) =>
  withTopic({ ...COMPACTED, 'cleanup.policy': 'delete' }, async (cluster, hook) => {
    if (action === 'replay') await ask(cluster, 'create')
    await write(cluster, 'a', 'a', 'a')
    hook.answer = () => 410
    await ask(cluster, action, { from: 'start' })
    await configure(cluster, 'orders', 'cleanup.policy', 'compact')
    await write(cluster, 'a', 'b', 'c')
    hook.answer = () => 200
    await ask(cluster, 'resume')
    expect((await drained(cluster)).lost).toBe(3)
  })(),
)

test("Compaction counts also beside a failover's gap", () =>
  regions(SMALL, async (east, west) => {
    const hook = new Hook(east)
    await east.client.createTopic('orders', { configs: COMPACTED })
    await ask(east, 'create')
    await ask(east, 'pause')
    await write(east, 'x', 'a')
    await link(west, east)
    await ask(west, 'create')
    await ask(west, 'pause')
    await caughtUp(west)
    sever(east, west)
    await end(west, 'failover')
    await write(west, 'a', 'a', 'b', 'c')
    await ask(west, 'resume')
    expect([(await drained(west)).lost, hook.accepted.join('')]).toEqual([2, 'xabc'])
  }))

test("Compaction beside a restore's gap is a loss of unknown size", () =>
  SimCluster.run(
    { ...SMALL, settings: { ...SMALL.settings, 'store.url': 's3://bucket' } },
    async (cluster) => {
      const hook = new Hook(cluster)
      const tiered = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
      await cluster.client.createTopic('orders', { configs: { ...COMPACTED, ...tiered } })
      await ask(cluster, 'create')
      await ask(cluster, 'pause')
      await write(cluster, 'x', 'a')
      await cluster.sleep(60_000)
      await restoreMachine(cluster)
      await cluster.startAll()
      await write(cluster, 'a', 'a', 'b', 'c')
      await cluster.sleep(60_000)
      await ask(cluster, 'alter', { url: URL, secrets: [SECRET] })
      await ask(cluster, 'resume')
      expect([(await drained(cluster)).lost, hook.accepted.join('')]).toEqual([null, 'xabc'])
    },
  ))

test(
  'Compaction counts also if the record waits behind its key',
  withTopic(COMPACTED, async (cluster, hook) => {
    await ask(cluster, 'create', { options: { ordered: true } })
    hook.answer = () => 422
    await write(cluster, 'a', 'a', 'a', 'b')
    hook.answer = () => 200
    expect([(await drained(cluster)).lost, hook.accepted.toSorted()]).toEqual([2, ['a', 'b']])
  }),
)

test(
  'Markers and aborted records are no loss',
  withTopic({}, async (cluster, hook) => {
    await ask(cluster, 'create')
    await ask(cluster, 'pause')
    const [producer, topic] = [await producerOf(cluster), topicIn(cluster, 'orders')]
    for (const commits of [false, true, false])
      await transact(producer, [topic], String(commits), commits)
    await ask(cluster, 'resume')
    expect([(await drained(cluster)).lost, hook.accepted]).toEqual([0, ['true']])
  }),
)

test(
  'A deleted topic is a loss of unknown size, until a user drops it',
  withTopic({}, async (cluster) => {
    await ask(cluster, 'create')
    await ask(cluster, 'pause')
    await cluster.client.createTopic('other')
    await remove(cluster, 'other')
    expect((await drained(cluster)).lost).toBe(0)
    await produce(cluster, 'orders', values(5))
    await remove(cluster, 'orders')
    await cluster.client.createTopic('orders')
    await ask(cluster, 'resume')
    const status = await drained(cluster)
    expect(status).toMatchObject({ lost: null, deadJobs: 0, lagSeconds: 0 })
    const text = 'The push hook may have lost an unknown number of records'
    expect(judgePushes([status])).toMatchObject([{ verdict: 'fail', text }])
    const { telemetry } = cluster.machine(1)
    expect(telemetry.metric('stratalog_push_lost_records', { push: 'hook' })).toBe(Infinity)
    await ask(cluster, 'drop')
    expect((await drained(cluster)).lost).toBe(0)
  }),
)

test.each(['running', 'paused'])('The doctor reports the loss of a %s push until a drop', (state) =>
  withTopic({}, async (cluster) => {
    await ask(cluster, 'create')
    await ask(cluster, 'pause')
    await cluster.machine(1).stop()
    await cluster.startAll()
    await produce(cluster, 'orders', values(5))
    await trim(cluster, topicIn(cluster, 'orders'), 4)
    await ask(cluster, 'describe')
    if (state === 'running') await ask(cluster, 'resume')
    await cluster.sleep(1000)
    const text = 'The push hook may have lost up to 4 records'
    expect(judgePushes(await ask(cluster, 'list'))).toMatchObject([{ verdict: 'fail', text }])
    await ask(cluster, 'drop')
    expect(await ask(cluster, 'list')).toMatchObject([{ lost: 0 }])
    await ask(cluster, 'resume')
    expect(judgePushes([await drained(cluster)])).toMatchObject([{ verdict: 'ok' }])
  })(),
)

test(
  'The lag includes replayed dead jobs, and the age of a record without a time',
  withTopic({}, async (cluster, hook) => {
    await ask(cluster, 'create', { options: { attempts: 1 } })
    hook.refuseBad(422)
    await produce(cluster, 'orders', ['bad'])
    await drained(cluster)
    await ask(cluster, 'pause')
    await ask(cluster, 'replay', { from: 'dead' })
    const timeless = { timestampMs: -1, key: null, value: Buffer.from('a') }
    await produce(cluster, 'orders', buildBatch([timeless], {}, TOOLS))
    expect(await ask(cluster, 'describe')).toMatchObject({ lagRecords: 2, deadJobs: 0 })
    await cluster.sleep(10_000)
    expect((await ask(cluster, 'describe')).lagSeconds).toBeGreaterThan(9)
  }),
)

test(
  'A power cut gives no new record an offset below the start',
  withTopic({ 'ack.after': 'memory' }, async (cluster, hook) => {
    await ask(cluster, 'create')
    await ask(cluster, 'delete')
    await produce(cluster, 'orders', ['old'])
    await ask(cluster, 'create')
    cluster.machine(1).powerCut()
    await cluster.startAll()
    await produce(cluster, 'orders', ['new'])
    await drained(cluster)
    expect(hook.accepted).toEqual(['new'])
  }),
)

test(
  'No push settles offsets that a failover can give to other records',
  withTopic({}, async (cluster, hook) => {
    await ask(cluster, 'create')
    await configure(cluster, 'orders', 'replication.mode', 'available')
    await expect(ask(cluster, 'create', { name: 'late' })).rejects.toThrow('replication.mode')
    await produce(cluster, 'orders', ['a'])
    await cluster.sleep(1000)
    expect([(await ask(cluster, 'describe')).state, hook.calls]).toEqual(['blocked', []])
    await configure(cluster, 'orders', 'replication.mode', 'majority')
    await cluster.until(() => hook.accepted.length === 1)
  }),
)

test(
  'A note says if a push starts before the place that was asked for',
  withTopic({}, async (cluster) => {
    await produce(cluster, 'orders', values(2))
    for (const from of [{ offset: 3 }, { timeMs: Math.floor(cluster.clock.wallMs()) + 3_600_000 }])
      expect((await ask(cluster, 'create', { from, dryRun: true })).notes.join()).toMatch(/earlier/)
    expect((await ask(cluster, 'create', { from: { offset: 2 } })).notes).toEqual([])
  }),
)
