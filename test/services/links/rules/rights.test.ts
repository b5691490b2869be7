// No right is gained or lost by a link, and no revoked one returns.
import { expect, test } from 'vitest'
import { ResourceType } from '../../../../src/security/acl/acl.ts'
import { act, brokerOf, caughtUp, end, link, regions } from '../regions.ts'
import {
  GUARDED,
  aclOf,
  aclsOf,
  backUp,
  goHome,
  grant,
  imageOf,
  mayRead,
  revoke,
} from './support.ts'

test('The way home through an emptied former source keeps the ACLs', () =>
  regions(GUARDED, async (east, west) => {
    const empty = backUp(east)
    await east.client.createTopic('pay')
    await grant(east, 'app:pay', '!mallory:pay')
    await link(west, east, { acls: true })
    await empty()
    await end(west, 'failover')
    await goHome(east, west)
    const all = ['!mallory:pay', 'app:pay']
    expect([aclsOf(east), aclsOf(west)]).toEqual([all, all])
  }))

test('A former source from a backup does not bring a revoked right to the west', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'app:pay', 'fired:pay')
    await link(west, east, { acls: true })
    const setBack = backUp(east)
    await revoke(east, 'fired:pay')
    await west.sleep(70_000)
    expect(aclsOf(west)).toEqual(['app:pay'])
    await setBack()
    await end(west, 'failover')
    await goHome(east, west)
    expect(aclsOf(west)).toEqual(['app:pay'])
  }))

test('A narrowed DENY still limits a prefix that is copied as it is', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('app-a')
    await grant(east, '*:app-', '!mallory:*')
    await link(west, east, { topics: ['app-*'], acls: true })
    await west.sleep(5000)
    await end(west, 'promote')
    await west.client.createTopic('app-b')
    expect([east, west].map((one) => mayRead(one, 'mallory', 'app-b'))).toEqual([false, false])
  }))

test('A new mirror has its DENY before it has records', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('app-a')
    await grant(east, '*:app-', '!mallory:*')
    await link(west, east, { topics: ['app-*'], acls: true })
    await east.client.createTopic('app-b')
    while (!imageOf(west).topicByName('app-b')) await west.sleep(10)
    await west.sleep(500)
    east.machine(1).kill()
    await end(west, 'failover')
    expect(mayRead(west, 'mallory', 'app-b')).toBe(false)
  }))

test.for([0, 1])("A wildcard does not reach the target's new own topic after %i drills", (drills) =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('clicks')
    await grant(east, 'analyst:*')
    await link(west, east, { acls: true })
    if (drills > 0) await end(west, 'promote').then(() => goHome(east, west))
    await west.client.createTopic('payroll')
    await west.sleep(20_000)
    expect(mayRead(west, 'analyst', 'payroll')).toBe(false)
  }),
)

test('A wildcard on groups does not reach a group that the link does not select', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('clicks')
    const acl = { ...aclOf('analyst:*'), resourceType: ResourceType.GROUP }
    await brokerOf(east).member.controller.createAcls([acl])
    await link(west, east, { topics: ['clicks'], groups: ['click-*'], acls: true })
    await caughtUp(west)
    expect((await act(west, 'status')).problem).toBeNull()
    expect(mayRead(west, 'analyst', 'payroll-job', ResourceType.GROUP)).toBe(false)
  }))
