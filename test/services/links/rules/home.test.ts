// The way home after a backup, after a deleted link, and with changes on the way.
import { expect, test } from 'vitest'
import { ResourceType } from '../../../../src/cluster/decide/configs.ts'
import { ownGroupSettings } from '../../../../src/cluster/links/state.ts'
import { scopedConfigs } from '../../../../src/cluster/scopes.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { HELD_BACK, SMALL, configure, produce, settingOf } from '../actions.ts'
import { accept, act, addressesOf, brokerOf, caughtUp, committed, end, link } from '../regions.ts'
import { regions, request, reverse, stopped } from '../regions.ts'
import { GUARDED, aclsOf, backUp, goHome, grant, imageOf, revoke } from './support.ts'

const LIMIT = 'share.delivery.count.limit'

const limit = (
  cluster: SimCluster,
  resourceName: string,
  value: string | null,
): Promise<unknown> => {
  const steps = [{ name: LIMIT, value, operation: Number(value === null) }]
  const change = { resourceType: ResourceType.GROUP, resourceName, steps }
  return brokerOf(cluster).member.controller.alterConfigs([change], false)
}

test.for([false, true])('A former source from a backup saves all (accepted: %s)', (isAccepted) =>
  regions(SMALL, async (east, west) => {
    await produce(east, (await east.client.createTopic('orders')).name, ['first'])
    await link(west, east)
    const setBack = backUp(east)
    await east.sleep(65_000)
    await produce(east, 'orders', ['a1', 'a2'])
    await caughtUp(west)
    await setBack()
    for (const value of ['b1', 'b2', 'b3']) await produce(east, 'orders', [value])
    if (isAccepted) await accept(west).then(() => stopped(west, 'orders'))
    await end(west, 'failover')
    const { cutover } = await reverse(east, west)
    expect(cutover?.warnings).toEqual([expect.stringContaining('orders is saved whole')])
    const saved =
      imageOf(east)
        .topicNames()
        .find((name) => name.includes('unmirrored')) ?? ''
    expect(await committed(east, saved)).toEqual(['0:first', '1:b1', '2:b2', '3:b3'])
    expect(await committed(east, 'orders')).toEqual(['0:first', '1:a1', '2:a2'])
  }),
)

test('A reversed link that was deleted can be reversed again', () =>
  regions(SMALL, async (east, west) => {
    for (const cluster of [east, west]) await cluster.client.createTopic(`of-${cluster === east}`)
    await link(west, east)
    await end(west, 'failover')
    await reverse(east, west)
    await act(east, 'delete')
    await act(east, 'reverse', { options: { from: addressesOf(west) } })
    await produce(west, 'of-true', ['a'])
    await caughtUp(east)
    expect(await committed(east, 'of-true')).toHaveLength(1)
    expect(imageOf(east).topicByName('of-false')).toBeUndefined()
  }))

test("A drill leaves each cluster's own settings of groups, and brings changes home", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('mails')
    for (const group of ['senders', 'changed']) await limit(east, group, '9')
    for (const group of ['senders', 'changed', 'local']) await limit(west, group, '2')
    await link(west, east)
    await west.sleep(6000)
    await end(west, 'failover')
    await limit(west, 'changed', '4')
    await goHome(east, west, () => east.sleep(6000))
    const limitsIn = (cluster: SimCluster): (string | undefined)[] =>
      ['senders', 'changed', 'local'].map((group) =>
        scopedConfigs(imageOf(cluster), 'group', group).get(LIMIT),
      )
    expect([east, west].map(limitsIn)).toEqual([
      ['9', '4', undefined],
      ['2', '4', '2'],
    ])
  }))

test.for([true, false])("A group's own value stays although the source has had it: %s", (isLater) =>
  regions(SMALL, async (east, west) => {
    const follow = (value: string): Promise<void> =>
      limit(east, 'senders', value).then(() => west.sleep(6000))
    await east.client.createTopic('mails')
    if (!isLater) await limit(west, 'senders', '3')
    await link(west, east)
    await follow('9')
    await follow('3')
    if (isLater) await limit(west, 'senders', '3')
    await follow('5')
    await end(west, 'failover')
    await goHome(east, west, () => east.sleep(6000))
    expect(
      [east, west].map((one) => scopedConfigs(imageOf(one), 'group', 'senders').get(LIMIT)),
    ).toEqual(['5', '3'])
  }),
)

test("A single broker that is held back does not mark a group's own settings", () =>
  regions(HELD_BACK, async (east, west) => {
    await link(west, east)
    await limit(west, 'senders', '3')
    expect(scopedConfigs(imageOf(west), 'group', 'senders').get(LIMIT)).toBe('3')
    expect(ownGroupSettings(imageOf(west), 'senders').has(LIMIT)).toBe(false)
  }))

test('A single broker keeps such a mark if it is held back later', () =>
  regions(SMALL, async (east, west) => {
    await link(west, east)
    await limit(west, 'senders', '3')
    await alter(west, '', { 'auto.feature.upgrade.enable': 'false' })
    await limit(west, 'senders', '8')
    expect(ownGroupSettings(imageOf(west), 'senders').has(LIMIT)).toBe(true)
  }))

test('The last reversal warns of a mirror that keeps less than its source', () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders', { configs: { 'retention.ms': '604800000' } })
    await link(west, east)
    await end(west, 'failover')
    await configure(west, 'orders', 'retention.ms', '3600000')
    await goHome(east, west)
    expect(settingOf(east, 'orders', 'retention.ms')).toBe('604800000')
    const { cutover } = await act(west, 'status')
    expect(cutover?.warnings).toEqual([expect.stringMatching(/keep less.*retention.ms of orders/)])
  }))

test('A link of another name adopts the copied ACLs with the mirrors', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'early:pay', 'late:pay', 'app:pay')
    await grant(west, 'own:pay')
    await link(west, east, { acls: true })
    await west.sleep(6000)
    await act(west, 'delete')
    await revoke(east, 'early:pay')
    await act(west, 'create', { name: 'next', options: { from: addressesOf(east), acls: true } })
    await west.sleep(6000)
    await revoke(east, 'late:pay')
    await west.sleep(6000)
    expect(aclsOf(west)).toEqual(['app:pay', 'own:pay'])
  }))

test("Each drill brings the change or removal of a group's setting home", () =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('mails')
    await link(west, east)
    for (const value of [null, '6', '7']) {
      await limit(east, 'senders', '3')
      await end(west, 'promote')
      await limit(west, 'senders', value)
      await goHome(east, west)
      expect(scopedConfigs(imageOf(east), 'group', 'senders').get(LIMIT) ?? null).toBe(value)
    }
  }))

test.for([
  ['failover', 'delete'],
  ['delete', 'failover'],
])('A reversal warns of a deleted link after %s and %s', (actions) =>
  regions(SMALL, async (east, west) => {
    await east.client.createTopic('orders')
    await link(west, east)
    for (const action of actions)
      await (action === 'failover' ? end(west, action) : request(west, { action, name: 'dr' }))
    const plan = await act(east, 'reverse', { options: { from: addressesOf(west) }, dryRun: true })
    for (const { cutover } of [plan, await reverse(east, west)])
      expect(cutover?.warnings).toEqual([expect.stringContaining('has deleted its link')])
    const { cutover } = await end(east, 'promote')
    expect(cutover?.warnings).toEqual([expect.stringContaining('no new topics')])
  }),
)
