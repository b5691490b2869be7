// No right is gained or lost by a link, and no revoked one returns.
import { expect, test } from 'vitest'
import { Operation, PatternType, ResourceType } from '../../../../src/security/acl/acl.ts'
import { AUDIT_TOPIC } from '../../../../src/security/audit/audit-event.ts'
import { planAcls } from '../../../../src/services/links/core/acls.ts'
import { DEFAULT_OPTIONS } from '../../../../src/services/links/core/requests.ts'
import { produce, remove } from '../actions.ts'
import { act, brokerOf, caughtUp, end, link, regions, reverse } from '../regions.ts'
import {
  AUDITED,
  GUARDED,
  OPEN,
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

test.for([
  ['an excluded mirror', ['!pay'], ['pay'], [], ['a:*', '!a:pay'], '*,pay'],
  ['a shared table', ['other'], ['pay'], [], ['a:*', '!a:pay'], 'pay,pay'],
  ['an excluded name', ['!pay'], [], [], ['a:*', '!a:pay'], '*,pay'],
  ['dead jobs', ['*'], ['pay', '__dead_jobs.x'], ['own'], ['a:*'], 'pay'],
] as const)(
  'planAcls() gives no new right to %s',
  ([, topics, mirrors, ownTopics, acls, names]) => {
    const target = {
      options: { ...DEFAULT_OPTIONS, topics },
      mirrors,
      ownTopics,
      groups: [],
      inheritance: null,
    }
    expect(
      planAcls(acls.map(aclOf), target)
        .wanted.map((acl) => acl.resourceName)
        .join(),
    ).toBe(names)
  },
)

test("A right to all holds does not reach the target's own topics", () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await west.client.createTopic('own')
    const acl = { ...aclOf('legal:/holds/'), patternType: PatternType.PREFIXED }
    await brokerOf(east).member.controller.createAcls([acl])
    await link(west, east, { acls: true })
    expect(aclsOf(west)).toEqual(['legal:/holds/pay'])
  }))

test('More ACLs follow than one request may change', () =>
  regions(GUARDED, async (east, west) => {
    for (const stem of ['a', 'b'])
      await grant(east, ...Array.from({ length: 600 }, (_, at) => `${stem.repeat(1000)}:t${at}`))
    await link(west, east, { acls: true })
    expect(aclsOf(west)).toHaveLength(1200)
  }))

test.for([GUARDED, OPEN])('Saved records stay as closed as their topic (%#)', (options) =>
  regions(options, async (east, west) => {
    await east.client.createTopic('pay')
    const acl = { ...aclOf('ANONYMOUS:pay'), operation: Operation.ALL }
    await brokerOf(east).member.controller.createAcls([acl, aclOf('!mallory:pay')])
    await link(west, east)
    await end(west, 'failover')
    await produce(east, 'pay', ['stray'])
    await reverse(east, west)
    expect(aclsOf(east)).toContain('!mallory:pay.unmirrored-1')
    expect(mayRead(east, 'ANONYMOUS', 'pay.unmirrored-1')).toBe(options === OPEN)
  }),
)

test.for([false, true])("A second drill keeps the source's ACLs (narrowed: %s)", (isNarrowed) =>
  regions(GUARDED, async (east, west) => {
    const all = ['!a:staff', 'a:*', 'b:staff']
    for (const name of ['pay', 'staff']) await east.client.createTopic(name)
    await grant(east, ...all)
    await link(west, east, { acls: true })
    await end(west, 'promote').then(() => goHome(east, west))
    await act(west, 'alter', { options: { topics: ['!staff'] } })
    await remove(west, 'staff')
    if (isNarrowed) await west.client.createTopic('own')
    await end(west, 'promote').then(() => goHome(east, west))
    expect([aclsOf(east), aclsOf(west)]).toEqual([
      all,
      isNarrowed ? ['a:pay'] : ['!a:staff', 'a:*'],
    ])
  }),
)

test("The new source's own ACLs stay there if only the reversed link copies ACLs", () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(west, 'own:pay')
    await link(west, east)
    await end(west, 'promote').then(() => reverse(east, west))
    await act(east, 'alter', { options: { acls: true } })
    await caughtUp(east)
    expect(aclsOf(east)).toEqual([])
  }))

test.for([GUARDED, OPEN])('A mirror that outlives its topic stays closed (%#)', (options) =>
  regions(options, async (east, west) => {
    const all = { ...aclOf('ANONYMOUS:pay'), operation: Operation.ALL }
    const acls = options === OPEN ? [all] : [aclOf('intern:*'), aclOf('!intern:pay')]
    await east.client.createTopic('pay')
    await brokerOf(east).member.controller.createAcls(acls)
    await link(west, east, { acls: true })
    const before = aclsOf(west)
    await remove(east, 'pay')
    await brokerOf(east).member.controller.deleteAcls(acls.slice(-1))
    await west.sleep(10_000)
    expect(aclsOf(west)).toEqual(before)
    await remove(west, 'pay')
    await west.sleep(6000)
    expect(aclsOf(west)).toEqual(aclsOf(east))
  }),
)

test.for([
  [true, ['a:/subjects/money.proto', '!a:/subjects/pay-value', 'a:/subjects/app-'], []],
  [true, ['a:/subjects/secret-value', '!a:secret'], ['!a:other']],
  [false, ['!a:/subjects/pay-value', 'a:/holds/pay'], ['a:/subjects/other', 'a:/holds/other']],
  [false, ['a:/subjects/:.eu:pay-key'], ['a:/subjects/pay-own-value']],
] as const)('planAcls() copies the ACLs of subjects and holds (%#)', ([schemas, copied, rest]) => {
  const parse = (text: string) => ({
    ...aclOf(text),
    resourceName: text.substring(text.indexOf(':') + 1),
  })
  const target = {
    options: { ...DEFAULT_OPTIONS, topics: ['pay*'], schemas },
    mirrors: ['pay'],
    ownTopics: ['pay-own'],
    groups: [],
    inheritance: null,
  }
  expect(planAcls([...copied, ...rest].map(parse), target).wanted).toEqual(copied.map(parse))
})

test('A right to a topic that was made anew does not open the former one', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('ex-port')
    await grant(east, 'a:ex-port')
    await link(west, east, { acls: true })
    await remove(east, 'ex-port')
    await east.client.createTopic('ex-port')
    await grant(east, 'b:ex-port', 'c:ex-', 'd:*')
    await east.client.createTopic('ex-change')
    await west.sleep(6000)
    expect(aclsOf(west)).toEqual(['a:ex-port', 'c:ex-change', 'd:ex-change'])
    await remove(west, 'ex-port')
    await west.sleep(6000)
    expect(aclsOf(west)).toEqual(aclsOf(east))
  }))

test("A wildcard does not open the target's audit log", () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'analyst:*')
    await link(west, east, { acls: true, schemas: true })
    await west.sleep(6000)
    const names = ['pay', '/subjects/money.proto', AUDIT_TOPIC]
    expect(names.map((name) => mayRead(west, 'analyst', name))).toEqual([true, true, false])
  }))
