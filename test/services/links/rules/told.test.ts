// A link that cannot know, or cannot keep, something tells its user when that happens.
import { expect, test } from 'vitest'
import { ResourceType } from '../../../../src/security/acl/acl.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { apiOf, avro } from '../../schemas/registry/support.ts'
import { COMPACTED, SMALL, configure, produce, producerOf, settingOf } from '../actions.ts'
import { commit, offsetOf, remove, transact } from '../actions.ts'
import { act, brokerOf, caughtUp, end, link, regions, reverse, sever } from '../regions.ts'
import { addressesOf, committed, request, topicIn, treatAs, untilStatus } from '../regions.ts'
import { GUARDED, OPEN, aclOf, aclsOf, backUp, grant, revoke } from './support.ts'

const UNSEEN = /while the link was away.*: state$/

/** Writes one key so often that its earlier records are compacted. */
async function overwrite(cluster: SimCluster): Promise<void> {
  for (let left = 6; left > 0; left--)
    await cluster.sleep(500).then(() => produce(cluster, 'state', ['key']))
}

test.for(['setting', 'right'])(
  'A snapshot from just before the change of a %s is noticed',
  (kind) =>
    regions(GUARDED, async (east, west) => {
      await east.client.createTopic('orders')
      await grant(east, 'alice:orders')
      await link(west, east, { acls: true })
      const setBack = backUp(east)
      if (kind === 'right') await revoke(east, 'alice:orders')
      else await configure(east, 'orders', 'retention.ms', '-1')
      await west.sleep(6000)
      const state = (): unknown => [aclsOf(west), settingOf(west, 'orders', 'retention.ms')]
      const before = state()
      await setBack()
      await untilStatus(west, ({ problem }) => problem?.kind === 'replaced')
      await west.sleep(6000)
      expect(state()).toEqual(before)
    }),
)

test('Two clusters that link to each other write no metadata while nothing changes', () =>
  regions(SMALL, async (east, west) => {
    await link(west, east)
    await link(east, west)
    await west.sleep(5000)
    const { version } = brokerOf(east).member.image()
    await west.sleep(20_000)
    expect(brokerOf(east).member.image().version).toBe(version)
  }))

test.for(['stratalog', 'kafka'] as const)(
  'A link tells that compaction in %s may hide a backup, also after a restart',
  (kind) =>
    regions(SMALL, async (east, west) => {
      await east.client.createTopic('state', { configs: COMPACTED })
      await link(west, east)
      await treatAs(west, kind)
      await caughtUp(west)
      const setBack = backUp(east)
      await produce(east, 'state', ['lost'])
      expect((await caughtUp(west)).notes).toEqual([])
      sever(east, west)
      await setBack()
      await overwrite(east)
      east.heal()
      await caughtUp(west)
      await west.machine(1).stop()
      await west.machine(1).start()
      expect((await caughtUp(west)).notes).toEqual([expect.stringMatching(UNSEEN)])
      expect((await end(west, 'failover')).cutover?.warnings).toContainEqual(
        expect.stringMatching(UNSEEN),
      )
    }),
)

test('A link tells of holes that Kafka has made under settings that it could not see', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await produce(east, 'state', ['stays'])
    // A link of Stratalog would hold the compaction.
    await link(west, east, { topics: ['!*'] })
    await treatAs(west, 'kafka')
    await act(west, 'alter', { options: { topics: ['*'] } })
    await caughtUp(west)
    sever(east, west)
    await overwrite(east)
    await east.sleep(30_000)
    east.heal()
    await untilStatus(west, ({ notes }) => UNSEEN.test(notes.join()))
    await remove(west, 'state')
    await untilStatus(west, ({ notes }) => notes.length === 0)
  }))

test('A failover tells that transactions lack their records in topics that are left out', () =>
  regions(SMALL, async (east, west) => {
    for (const name of ['orders', 'ledger']) await east.client.createTopic(name)
    const topics = ['orders', 'ledger'].map((name) => topicIn(east, name))
    await transact(await producerOf(east), topics, 'both')
    await link(west, east, { topics: ['orders'] })
    expect((await end(west, 'failover')).cutover?.warnings).toEqual([
      expect.stringMatching(/^Transactions.*leaves out: ledger$/),
    ])
  }))

test('A failover names the topics that a reversal was copying anew', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await produce(east, 'state', ['key'])
    await link(west, east)
    await end(west, 'failover')
    await east.machine(1).stop()
    await east.machine(1).start()
    await overwrite(east)
    const { topicId } = topicIn(east, 'state')
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await east.until(() => topicIn(east, 'state').topicId !== topicId)
    sever(east, west)
    expect((await end(east, 'failover')).cutover?.warnings).toContainEqual(
      expect.stringMatching(/copied anew.*unmirrored.*: state$/),
    )
  }))

test('A reversal names the subjects that leave the registry', () =>
  regions(SMALL, async (east, west) => {
    const register = (name: string): Promise<unknown> =>
      apiOf(brokerOf(east).schemas)(
        `POST /subjects/${name}-value/versions`,
        avro([{ name, type: 'long' }]),
      )
    await register('shared')
    await link(west, east, { schemas: true })
    await end(west, 'failover')
    await register('stray')
    expect((await reverse(east, west)).cutover?.warnings).toEqual([
      expect.stringMatching(/_schemas.unmirrored-1.*: stray-value$/),
    ])
  }))

test('A new steward knows what is missing, although the source is gone', () =>
  regions(OPEN, async (east, west) => {
    for (const name of ['pay', 'clash', 'out', 'secret']) await east.client.createTopic(name)
    await west.client.createTopic('clash')
    await transact(await producerOf(east), [topicIn(east, 'pay')], 'a')
    await commit(east, 'hidden', 'pay', 1)
    const group = { ...aclOf('app:hidden'), resourceType: ResourceType.GROUP }
    await brokerOf(east).member.controller.createAcls([group, aclOf('app:secret')])
    await link(west, east, { topics: ['!out'] })
    await act(west, 'pause')
    await east.client.createTopic('new')
    await commit(east, 'late', 'pay', 1)
    await west.sleep(3000)
    sever(east, west)
    await west.machine(1).stop()
    await west.machine(1).start()
    const { cutover } = await end(west, 'failover')
    const names = cutover?.warnings.map((text) => text.split(': ').at(-1))
    expect(names).toEqual(['clash', 'late', 'secret', 'hidden', 'new', 'out'])
    expect(await offsetOf(west, 'late', 'pay')).toBe(0)
  }))

test('A reversal tells of the transactions that it tears, and of offsets that it reuses', () =>
  regions(SMALL, async (east, west) => {
    const topics = [await east.client.createTopic('pay'), await east.client.createTopic('out')]
    await link(west, east, { topics: ['pay'] })
    await end(west, 'promote')
    await request(east, { action: 'delete', name: 'dr' })
    await transact(await producerOf(east), topics, 'both')
    expect((await reverse(east, west)).cutover?.warnings).toEqual([
      expect.stringMatching(/^Transactions.*: out$/),
      expect.stringMatching(/Reset the groups.*: pay$/),
    ])
  }))

test('A reversal copies a topic anew whose compaction was switched off too late', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('state', { configs: COMPACTED })
    await produce(east, 'state', ['key'])
    await link(west, east)
    await end(west, 'failover')
    await east.machine(1).stop()
    await east.machine(1).start()
    await overwrite(east)
    await configure(east, 'state', 'cleanup.policy', 'delete')
    expect((await reverse(east, west)).cutover?.warnings.join()).toMatch(/anew.*their offsets/)
    expect(await committed(east, 'state')).toEqual(['0:key'])
  }))

test('A failover names the settings that have not followed', () =>
  regions(OPEN, async (east, west) => {
    for (const name of ['pay', 'same']) await east.client.createTopic(name)
    const { controller } = brokerOf(east).member
    const steps = [{ name: 'share.delivery.count.limit', value: '3', operation: 0 }]
    await controller.alterConfigs([{ resourceType: 32, resourceName: 'jobs', steps }], false)
    await controller.createAcls([{ ...aclOf('app:jobs'), resourceType: ResourceType.GROUP }])
    await link(west, east)
    await act(west, 'pause')
    await configure(east, 'pay', 'retention.ms', '-1')
    await west.sleep(3000)
    sever(east, west)
    await west.machine(1).stop()
    await west.machine(1).start()
    expect((await end(west, 'failover')).cutover?.warnings).toEqual([
      expect.stringMatching(/^Settings of groups do not follow: jobs/),
      expect.stringMatching(/settings, partitions or holds.*: pay$/),
    ])
  }))

test('The failover of a deleted link has a plan', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('pay')
    await east.client.createTopic('clash')
    await west.client.createTopic('clash')
    await link(west, east)
    await act(west, 'delete')
    const { state, cutover } = await act(west, 'failover', { dryRun: true })
    expect([state, cutover?.topics.length]).toEqual(['deleted', 1])
    expect(cutover?.warnings).toEqual((await end(west, 'failover')).cutover?.warnings)
  }))
