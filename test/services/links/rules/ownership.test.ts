// Each topic, setting and ACL either follows the link or is a cluster's own, through a whole drill.
import { expect, test } from 'vitest'
import { linksOf } from '../../../../src/cluster/links/state.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { SMALL, configure, produce, remove, settingOf, trim } from '../actions.ts'
import { act, caughtUp, committed, end, link, regions, reverse } from '../regions.ts'
import { addressesOf, topicIn } from '../regions.ts'
import { GUARDED, aclsOf, goHome, grant, imageOf, revoke } from './support.ts'

const MOVES = ['failover', 'promote'] as const

const settingsOf = (cluster: SimCluster, topic: string) =>
  Object.fromEntries(imageOf(cluster).topicByName(topic)?.configs ?? [['is', 'missing']])

test.for(MOVES)('A drill with a %s leaves settings, topics and the link as they were', (move) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: { 'retention.ms': '3600000' } })
    await east.client.createTopic('plain')
    await west.client.createTopic('local')
    await link(west, east, { startMs: 1000 })
    await configure(west, 'orders', 'retention.ms', '-1')
    await configure(west, 'plain', 'retention.bytes', '1000000')
    const describe = () => [
      linksOf(imageOf(west)).get('dr')?.options,
      ...[east, west].map((one) => ['orders', 'plain', 'local'].map((is) => settingsOf(one, is))),
    ]
    const before = describe()
    for (let round = 0; round < 2; round++) {
      await end(west, move)
      expect(await goHome(east, west)).toEqual([])
      expect(describe()).toEqual(before)
    }
    await produce(west, 'local', ['still mine'])
  }),
)

test('A topic that is created after a failover comes home, and the plan names it', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await west.client.createTopic('local')
    await link(west, east)
    await end(west, 'failover')
    for (const [cluster, name] of [
      [west, 'new'],
      [east, 'apart'],
    ] as const)
      await produce(cluster, (await cluster.client.createTopic(name)).name, [name])
    const { cutover } = await act(west, 'reverse', { here: addressesOf(west), dryRun: true })
    expect(cutover?.warnings).toEqual([expect.stringMatching(/new here.*: new$/)])
    await goHome(east, west, async () => {
      expect((await act(east, 'status')).notes).toEqual([expect.stringMatching(/own.*: local$/)])
    })
    await produce(east, 'new', ['home'])
    expect(await committed(west, 'apart')).toEqual(['0:apart'])
  }))

test("A mirror's own value stays although the source has had the same", () =>
  regions(SMALL, async (east, west) => {
    const orders = await east.client.createTopic('orders', { configs: { 'retention.ms': '-1' } })
    await produce(east, 'orders', ['a'])
    await link(west, east)
    await configure(west, 'orders', 'retention.ms', '-1')
    await configure(east, 'orders', 'retention.ms', '3600000')
    await trim(east, orders, 1)
    await caughtUp(west)
    await west.sleep(3000)
    expect(settingOf(west, 'orders', 'retention.ms')).toBe('-1')
    expect(await committed(west, 'orders')).toEqual(['0:a'])
  }))

test("A former source does not follow the log start of the other cluster's own retention", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await produce(east, 'orders', ['a'])
    await link(west, east)
    await configure(west, 'orders', 'retention.ms', '3600000')
    await end(west, 'promote')
    await reverse(east, west)
    await trim(west, topicIn(west, 'orders'), 1)
    await caughtUp(east)
    await east.sleep(3000)
    expect(await committed(east, 'orders')).toEqual(['0:a'])
  }))

test('Changes in either cluster survive the way home, and a later one follows again', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: { 'retention.ms': '3600000' } })
    await link(west, east)
    await end(west, 'failover')
    await configure(east, 'orders', 'retention.ms', '-1')
    await configure(west, 'orders', 'max.message.bytes', '5000')
    expect(await goHome(east, west)).toEqual([expect.stringContaining('retention.ms of orders')])
    expect(settingsOf(east, 'orders')).toEqual({
      'retention.ms': '-1',
      'max.message.bytes': '5000',
    })
    await configure(east, 'orders', 'retention.ms', '7200000')
    await caughtUp(west)
    expect(settingOf(west, 'orders', 'retention.ms')).toBe('7200000')
  }))

test.for(MOVES)('A topic that is deleted after a %s stays deleted', (move) =>
  regions(SMALL, async (east, west) => {
    for (const name of ['orders', 'erased']) await east.client.createTopic(name)
    await link(west, east, { deletions: true })
    await end(west, move)
    await remove(west, 'erased')
    expect(await goHome(east, west)).toEqual([expect.stringMatching(/deleted.*: erased$/)])
    expect([east, west].filter((one) => imageOf(one).topicByName('erased'))).toEqual([])
  }),
)

test('Revocations in either cluster survive the way home, and own ACLs stay where they are', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'stays:pay', 'early:pay', 'late:pay', 'apart:pay', 'both:pay')
    await grant(west, 'western:pay', 'both:pay')
    await link(west, east, { acls: true })
    await end(west, 'failover')
    await revoke(west, 'early:pay')
    await grant(west, 'new:pay')
    await revoke(east, 'apart:pay')
    await grant(east, 'eastern:pay')
    await goHome(east, west, async () => {
      expect((await act(east, 'status')).notes.join()).toContain('source: User:apart on pay')
      await revoke(west, 'late:pay')
    })
    const shared = ['both:pay', 'eastern:pay', 'new:pay', 'stays:pay']
    expect([aclsOf(east), aclsOf(west)]).toEqual([shared, [...shared, 'western:pay']])
    for (const acl of shared) await revoke(east, acl)
    await west.sleep(6000)
    expect(aclsOf(west)).toEqual(['both:pay', 'western:pay'])
  }))

test.for([[['clicks', 'app-*']], [['*']]])(
  'A wide ACL reaches only the mirrors of %j',
  ([topics = []]) =>
    regions(GUARDED, async (east, west) => {
      for (const name of ['clicks', 'app-a']) await east.client.createTopic(name)
      await west.client.createTopic('payroll')
      await grant(east, 'analyst:*', 'app:app-', 'spy:payroll')
      await link(west, east, { topics, acls: true })
      await west.sleep(5000)
      const before = [aclsOf(east), aclsOf(west)]
      expect(before[1]).toEqual(['analyst:app-a', 'analyst:clicks', 'app:app-'])
      await end(west, 'promote')
      await goHome(east, west)
      expect([aclsOf(east), aclsOf(west)]).toEqual(before)
      await end(west, 'promote')
      await revoke(west, 'analyst:clicks')
      await goHome(east, west, async () => {
        expect((await act(east, 'status')).notes.join()).toContain('wider ones apply here')
      })
      expect(aclsOf(west)).toEqual(['analyst:app-a', 'app:app-'])
    }),
)
