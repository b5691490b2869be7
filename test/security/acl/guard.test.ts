// Caching, auditing and logging of decisions, and the matching of hosts.
import { expect, test, vi } from 'vitest'
import type { Acl } from '../../../src/security/acl/acl.ts'
import { Operation, Permission, ResourceType } from '../../../src/security/acl/acl.ts'
import { DENIAL_LINES_MAX, PRINCIPAL_LINES_MAX } from '../../../src/security/acl/denial-log.ts'
import { acl, testGuard, user } from './support.ts'

const { READ, WRITE, DESCRIBE } = Operation
const { TOPIC, GROUP } = ResourceType

function guarding(...acls: Acl[]) {
  const it = testGuard()
  it.state.rules = { acls, roleMembers: [] }
  return { ...it, alice: it.guard.access(user('alice'), 'Fetch') }
}

test('Guard decides and audits a repeated read once, until the rules change', () => {
  const { guard, alice, state, events, denials } = guarding(acl())
  const allows = vi.spyOn(guard.authorizer, 'allows')
  for (let i = 0; i < 5; i++) expect(alice.check(READ, TOPIC, 'orders')).toBe(true)
  expect(allows).toHaveBeenCalledTimes(1)
  expect(alice.check(DESCRIBE, TOPIC, 'orders')).toBe(true)
  state.rules = { acls: [], roleMembers: [] }
  expect(alice.check(READ, TOPIC, 'orders')).toBe(false)
  const event = {
    identity: user('alice'),
    action: 'Fetch',
    resource: 'Topic:orders',
    detail: 'Read',
  }
  expect(events).toEqual([
    { ...event, outcome: 'allowed' },
    { ...event, outcome: 'refused' },
  ])
  expect(denials.value).toBe(1)
})

test('A cached decision covers no other operation, resource type or host', () => {
  const { guard, alice } = guarding(acl({ host: '127.0.0.1' }))
  expect(alice.check(READ, TOPIC, 'orders')).toBe(true)
  expect(alice.check(WRITE, TOPIC, 'orders')).toBe(false)
  expect(alice.check(READ, GROUP, 'orders')).toBe(false)
  expect(guard.check(user('alice', '10.0.0.1'), 'Fetch', READ, TOPIC, 'orders')).toBe(false)
})

test('Guard empties a cache that long names have filled', () => {
  const { alice, events } = guarding(acl({ resourceName: '*' }))
  alice.check(READ, TOPIC, 'orders')
  for (let i = 0; i < 40; i++) alice.check(READ, TOPIC, String(i).padEnd(30_000))
  alice.check(READ, TOPIC, 'orders')
  expect(events.filter(({ resource }) => resource === 'Topic:orders')).toHaveLength(2)
  expect(events[1]?.resource?.length).toBeLessThan(300)
})

test.each([
  ['0:0:0:0:0:0:0:1', '::1', true],
  ['2001:DB8:0::1', '[2001:db8::1]', true],
  ['fe80::1', 'fe80::1%eth0', true],
  ['10.0.0.1', '::ffff:10.0.0.1', true],
  ['::ffff:a00:1', '10.0.0.1', true],
  ['10.0.0.1', '10.0.0.11', false],
  ['127.0.0.1', '::1', false],
])('An ACL for host %s matches the client %s: %s', (host, client, matches) => {
  const { guard } = guarding(acl({ host }))
  expect(guard.check(user('alice', client), 'Fetch', READ, TOPIC, 'orders')).toBe(matches)
})

test('A denial is logged once a minute with the command that grants it', () => {
  const { alice, state, lines } = guarding()
  for (; state.nowMs < 90_000; state.nowMs += 1000) alice.check(READ, TOPIC, 'orders')
  const fix = 'stratalog acl grant User:alice --operation Read --topic orders'
  expect(lines).toMatchObject([{ fix }, { fix }])
})

test('A denial by an ACL names that ACL', () => {
  const { alice, lines } = guarding(
    acl(),
    acl({ principal: 'User:*', permission: Permission.DENY }),
  )
  alice.check(READ, TOPIC, 'orders')
  expect(lines[0]?.['fix']).toContain('Deny User:* Read on Literal Topic:orders from *')
})

test.each(['*', '$(id)', "a'b", 'a\nb', '--cluster', 'a;b', '', 'x'.repeat(256)])(
  'The logged command omits unsafe name %#',
  (name) => {
    const { alice, lines } = guarding()
    alice.check(READ, GROUP, name)
    expect(lines[0]?.['fix']).toMatch(/--group NAME$/)
  },
)

test('Denials cannot flood the log, and one principal cannot hide the others', () => {
  const { guard, alice, lines } = guarding()
  for (let i = 0; i < 500; i++) alice.check(READ, TOPIC, `t${i}`)
  expect(lines).toHaveLength(PRINCIPAL_LINES_MAX)
  for (let i = 0; i < 500; i++) guard.check(user(`u${i}`), 'Fetch', READ, TOPIC, 'orders')
  expect(lines).toHaveLength(DENIAL_LINES_MAX)
})
