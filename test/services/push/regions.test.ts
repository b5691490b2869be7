// Pushes in a restore, in two regions, and in a copy of a cluster.
import { expect, test } from 'vitest'
import { aheadProperty } from '../../../src/cluster/decide/history.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { Hook, SECRET, URL, ask, untilPush } from '../../simulator/push/support.ts'
import { restoreMachine } from '../../simulator/restored.ts'
import { produce, remove, trim } from '../links/actions.ts'
import {
  act,
  brokerOf,
  caughtUp,
  committed,
  end,
  link,
  regions,
  reverse,
  sever,
  topicIn,
} from '../links/regions.ts'

const STORED = { brokers: 1, settings: { 'store.url': 's3://bucket' } }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const drained = (cluster: SimCluster) => untilPush(cluster, ({ lagRecords }) => lagRecords === 0)

test('No secret leaves the metadata, so a restored push waits for them, and skips nothing', () =>
  SimCluster.run(
    { ...STORED, settings: { ...STORED.settings, 'audit.log.enable': 'true' } },
    async (cluster) => {
      const hook = new Hook(cluster)
      const target = { url: `${URL}?token=planted`, headers: { authorization: 'planted' } }
      await cluster.client.createTopic('orders', { configs: TIERED })
      await produce(cluster, 'orders', ['old'])
      const shown: unknown[] = [await ask(cluster, 'create', target)]
      hook.refuseBad(500)
      await produce(cluster, 'orders', ['a', 'bad', 'b'])
      await cluster.sleep(60_000)
      const audit = await committed(cluster, '__stratalog_audit')
      expect(audit.join()).toMatch(/Push:hook.*create/)
      shown.push(await ask(cluster, 'describe'), await ask(cluster, 'list'), audit)
      for await (const { key } of listAll(cluster.bucket.connect(), ''))
        shown.push(Buffer.from(cluster.bucket.peek(key) ?? []).toString())
      const text = JSON.stringify([shown, cluster.logs.map(formatLine)])
      expect(['planted', SECRET.slice(6)].filter((secret) => text.includes(secret))).toEqual([])

      expect(await restoreMachine(cluster)).toMatch(
        /no secrets of these pushes.*losses omits.*: hook \(1\)/,
      )
      hook.answer = () => 200
      await cluster.startAll()
      await produce(cluster, 'orders', ['c'])
      await cluster.sleep(60_000)
      const reason = expect.stringContaining('A restore has lost its secrets') as string
      expect(await ask(cluster, 'describe')).toMatchObject({ state: 'blocked', reason })
      expect(hook.accepted).toEqual(['a', 'b'])
      await ask(cluster, 'alter', { ...target, secrets: [SECRET] })
      await drained(cluster)
      expect(hook.accepted.toSorted()).toEqual(['a', 'b', 'bad', 'c'])
      expect(new Set(hook.attemptsOf('bad').map(({ id }) => id)).size).toBe(1)
    },
  ))

test('A restore to a time before a push sends nothing from before its start', () =>
  SimCluster.run(STORED, async (cluster) => {
    const hook = new Hook(cluster)
    await cluster.client.createTopic('orders', { configs: TIERED })
    await produce(cluster, 'orders', ['old'])
    await cluster.sleep(40_000)
    const atMs = cluster.clock.wallMs()
    await cluster.sleep(20_000)
    await ask(cluster, 'create')
    await cluster.sleep(60_000)
    expect(await restoreMachine(cluster, undefined, undefined, { atMs })).toContain('hook (0)')
    await cluster.startAll()
    await ask(cluster, 'alter', { url: URL, secrets: [SECRET] })
    await produce(cluster, 'orders', ['new'])
    await drained(cluster)
    expect(hook.accepted).toEqual(['new'])
  }))

test('A restore that empties the topic is a loss of unknown size', () =>
  SimCluster.run(STORED, async (cluster) => {
    await cluster.client.createTopic('orders')
    await ask(cluster, 'create')
    await ask(cluster, 'pause')
    await produce(cluster, 'orders', ['a'])
    await cluster.sleep(60_000)
    await restoreMachine(cluster)
    await cluster.startAll()
    expect((await drained(cluster)).lost).toBeNull()
  }))

test('A standby takes over at the cut with the same ids, and the old source stops', () =>
  regions({ brokers: 1 }, async (east, west) => {
    const hook = new Hook(east)
    await east.client.createTopic('orders')
    await ask(east, 'create')
    hook.refuseBad(500)
    await produce(east, 'orders', ['a', 'bad', 'b'])
    await link(west, east, { groups: ['billing'] })
    await ask(west, 'create')
    await caughtUp(west)
    expect(await ask(west, 'describe')).toMatchObject({ state: 'standby', lagRecords: 1 })
    await expect(ask(west, 'replay', { from: 'start' })).rejects.toThrow('is a mirror')
    expect(hook.calls.filter(({ from }) => from.startsWith('west'))).toEqual([])
    sever(east, west)
    hook.answer = ({ from }) => (from.startsWith('west') ? 200 : 500)
    const { cutover } = await end(west, 'failover')
    expect(cutover?.warnings.join()).toContain('may repeat so many records: hook (1)')
    await produce(west, 'orders', ['c'])
    await drained(west)
    expect(hook.accepted.toSorted()).toEqual(['a', 'b', 'bad', 'c'])
    expect(new Set(hook.attemptsOf('bad').map(({ id }) => id)).size).toBe(1)

    east.heal()
    await reverse(east, west)
    hook.calls.splice(0)
    hook.answer = () => 200
    await produce(west, 'orders', ['d'])
    await caughtUp(east)
    await end(east, 'promote')
    await produce(east, 'orders', ['e'])
    await drained(east)
    expect(await ask(west, 'describe')).toMatchObject({ state: 'standby' })
    const sent = hook.calls.map(({ from, records }) => [from.startsWith('west'), records[0]?.value])
    expect(sent).toEqual([
      [true, 'd'],
      [false, 'e'],
    ])
  }))

test('A push that is created after a failover goes on where that of the source was', () =>
  regions({ brokers: 1 }, async (east, west) => {
    const hook = new Hook(east)
    await east.client.createTopic('orders')
    await ask(east, 'create')
    await produce(east, 'orders', ['a'])
    await drained(east)
    await ask(east, 'pause')
    await produce(east, 'orders', ['b'])
    await link(west, east)
    await ask(west, 'create', { name: 'own', from: 'start' })
    const { cutover } = await act(west, 'failover', { dryRun: true })
    expect(cutover?.warnings.join()).toContain('so many records: hook (1), own (2)')
    await ask(west, 'delete', { name: 'own' })
    expect(cutover?.warnings.join()).toMatch(/do not exist here.*: hook/)
    await end(west, 'failover')
    await produce(west, 'orders', ['c'])
    const more = { name: 'orders', count: 2, assignments: null }
    await brokerOf(west).member.controller.createPartitions([more], false)
    await produce(west, 'orders', ['d'], 1)
    await ask(west, 'create')
    await drained(west)
    expect(hook.accepted.toSorted()).toEqual(['a', 'b', 'c', 'd'])
  }))

test('A promotion tells how a push that the source has deleted starts anew', () =>
  regions({ brokers: 1 }, async (east, west) => {
    const hook = new Hook(east)
    await east.client.createTopic('orders')
    await ask(east, 'create')
    await drained(east)
    await link(west, east)
    await caughtUp(west)
    await ask(east, 'delete')
    await produce(east, 'orders', ['old'])
    await caughtUp(west)
    const warnings = (await end(west, 'promote')).cutover?.warnings.join('\n')
    expect(warnings).toMatch(/--from.*: hook/)
    expect(warnings).not.toContain('__stratalog.push')
    await ask(west, 'create', { from: 'end' })
    await drained(west)
    expect(hook.calls).toEqual([])
  }))

test('A reversal names the push whose records it saves aside', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await east.client.createTopic('orders')
    await ask(east, 'create')
    await link(west, east)
    await caughtUp(west)
    sever(east, west)
    await produce(east, 'orders', ['unsent'])
    await end(west, 'failover')
    east.heal()
    await reverse(east, west)
    const { cutover } = await caughtUp(east)
    expect(cutover?.warnings.join('\n')).toMatch(/These pushes never send.*: hook/)
  }))

test('A standby loses nothing with its mirror', () =>
  regions({ brokers: 1 }, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east, { deletions: true })
    await ask(west, 'create')
    await remove(east, 'orders')
    expect((await untilPush(west, ({ state }) => state === 'blocked', 600_000)).lost).toBe(0)
  }))

test.each([[[]], [['*']]])('A standby skips no backlog, if its link has the groups %j', (groups) =>
  regions({ brokers: 1 }, async (east, west) => {
    const hook = new Hook(east)
    await east.client.createTopic('orders')
    await ask(east, 'create')
    await ask(east, 'pause')
    const more = { name: 'orders', count: 2, assignments: null }
    await brokerOf(east).member.controller.createPartitions([more], false)
    for (const partition of [0, 1]) await produce(east, 'orders', [`p${partition}`], partition)
    await link(west, east, { groups })
    const late = ask(west, 'create', { from: 'end', dryRun: true })
    await (groups.length > 0 ? late : expect(late).rejects.toThrow('copies no groups'))
    await ask(west, 'create')
    await end(west, 'promote')
    await drained(west)
    expect(hook.accepted.toSorted()).toEqual(['p0', 'p1'])
  }),
)

test("A dead job keeps its id, also if it names another cluster's schema", () =>
  regions({ brokers: 1 }, async (east, west) => {
    const hook = new Hook(east)
    hook.answer = () => 422
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['\0\0\0\0\x01framed'])
    await link(west, east)
    await ask(west, 'create', { from: 'start', options: { attempts: 1 } })
    await end(west, 'promote')
    await drained(west)
    await ask(west, 'replay', { from: 'dead' })
    await drained(west)
    const [first, ...others] = hook.calls.map(({ records }) => records[0]?.id)
    expect(others).toEqual([first])
  }))

test('The gap of a restore counts neither as lost nor as replayed', () =>
  SimCluster.run(STORED, async (cluster) => {
    const hook = new Hook(cluster)
    await cluster.client.createTopic('orders', { configs: TIERED })
    for (const name of ['hook', 'late']) await ask(cluster, 'create', { name })
    for (const name of ['hook', 'late']) await ask(cluster, 'pause', { name })
    await produce(cluster, 'orders', ['a'])
    await cluster.sleep(60_000)
    await restoreMachine(cluster)
    await cluster.startAll()
    const next = await produce(cluster, 'orders', ['b', 'c'])
    const run = async (name: string): Promise<number | null> => {
      await ask(cluster, 'alter', { name, url: URL, secrets: [SECRET] })
      await ask(cluster, 'resume', { name })
      await cluster.sleep(2000)
      return (await ask(cluster, 'describe', { name })).lost
    }
    expect([await run('hook'), hook.accepted.length]).toEqual([0, 3])
    expect(await ask(cluster, 'replay', { from: 'start' })).toEqual({ records: null })
    await trim(cluster, topicIn(cluster, 'orders'), next + 1)
    expect((await ask(cluster, 'describe', { name: 'late' })).lost).toBeNull()
    expect(await run('late')).toBeNull()
  }))

test('A copy of a cluster sends nothing if the bucket or its operator says so', () =>
  SimCluster.run({ brokers: 1 }, async (cluster) => {
    const [hook, machine] = [new Hook(cluster), cluster.machine(1)]
    await cluster.client.createTopic('orders')
    await ask(cluster, 'create')
    const { controller } = brokerOf(cluster).member
    await controller.setProperty(aheadProperty('main'), null, 'true')
    await produce(cluster, 'orders', ['a'])
    expect((await ask(cluster, 'describe')).reason).toContain('Another copy')
    await ask(cluster, 'pause')
    await controller.setProperty(aheadProperty('main'), 'true', null)
    await machine.stop()
    machine.settings['push.enable'] = 'false'
    await machine.start()
    expect((await ask(cluster, 'resume')).notes).toEqual([expect.stringContaining('push.enable')])
    await expect(ask(cluster, 'test')).rejects.toThrow('push.enable')
    await cluster.sleep(5000)
    expect(hook.calls).toEqual([])
  }))
