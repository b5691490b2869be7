// Access that ends in the source ends in the target, or the link says that it does not.
import { expect, test } from 'vitest'
import { revokedSubjects } from '../../../../src/cluster/security/revoked.ts'
import { Operation, ResourceType } from '../../../../src/security/acl/acl.ts'
import { anonymousIdentity } from '../../../../src/security/identity.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { act, addressesOf, brokerOf, caughtUp, end, link, regions } from '../regions.ts'
import { reverse, sever } from '../regions.ts'
import { AUDITED, GUARDED, aclOf, aclsOf, goHome, grant, imageOf, revoke } from './support.ts'

const controllerOf = (cluster: SimCluster) => brokerOf(cluster).member.controller
const revokedIn = (cluster: SimCluster): string =>
  revokedSubjects(imageOf(cluster).security).join().replaceAll('User:', '')

const rules = { decoyKey: '', superUsers: [], mechanisms: [] }
const credential = { salt: 'c2FsdA==', storedKey: 'a2V5', serverKey: 'a2V5', iterations: 4096 }
const setPassword = (cluster: SimCluster, user: string): Promise<unknown> =>
  controllerOf(cluster).alterCredentials([{ user, mechanism: 'SCRAM-SHA-256', credential }], rules)

async function change(cluster: SimCluster, action: 'revoke' | 'admit', ...users: string[]) {
  for (const user of users)
    await controllerOf(cluster).alterAccess({ action, subject: `User:${user}` }, rules)
}

test("Revocations follow with the ACLs, and the target's own stay there", () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await link(west, east, { acls: true })
    await change(east, 'revoke', 'back', 'both', 'fired')
    await caughtUp(west)
    expect(revokedIn(west)).toBe('back,both,fired')
    await change(west, 'revoke', 'both')
    await change(east, 'admit', 'back', 'both')
    await caughtUp(west)
    await end(west, 'failover')
    await change(west, 'revoke', 'late')
    await goHome(east, west)
    expect([east, west].map(revokedIn)).toEqual(['fired,late', 'both,fired,late'])
  }))

test.for([true, false])('A failover names the access that stays (ACLs follow: %s)', (acls) =>
  regions(GUARDED, async (east, west) => {
    const right = { resourceType: ResourceType.CLUSTER, operation: Operation.ALTER }
    await controllerOf(west).createAcls([{ ...aclOf('admin:kafka-cluster'), ...right }])
    await controllerOf(east).createAcls([{ ...aclOf('!any:pay'), principal: 'Role:temps' }])
    await controllerOf(east).alterRoles([{ role: 'temps', principal: 'User:tim', isMember: true }])
    for (const cluster of [east, west]) await grant(cluster, 'both:pay')
    await link(west, east, { acls })
    await change(east, 'revoke', 'admin', 'fired')
    await revoke(east, 'both:pay')
    await west.sleep(9000)
    sever(east, west)
    await west.machine(1).stop()
    await west.machine(1).start()
    const { cutover } = await end(west, 'failover')
    expect(cutover?.warnings.map((text) => text.split(': ').at(-1))).toEqual(
      acls ? ['User:admin', 'User:tim in temps', 'User:both on pay'] : ['User:admin, User:fired'],
    )
  }),
)

test("A revocation spares a namesake who has rights to the target's own topics", () =>
  regions(GUARDED, async (east, west) => {
    await west.client.createTopic('own')
    await grant(east, 'both:*')
    await grant(west, 'both:*', 'alice:own', 'fired:pay')
    await controllerOf(west).createAcls([{ ...aclOf('any:own'), principal: 'Role:staff' }])
    await controllerOf(west).alterRoles([{ role: 'staff', principal: 'User:bob', isMember: true }])
    await change(east, 'revoke', 'alice', 'bob', 'both', 'fired')
    const { notes } = await link(west, east, { acls: true })
    expect(revokedIn(west)).toBe('both,fired')
    expect(notes).toContainEqual(expect.stringMatching(/has revoked.*: User:alice, User:bob$/))
  }))

test('A link names the users whom it has locked out, and whom the source admits', () =>
  regions(GUARDED, async (east, west) => {
    const named = async (): Promise<unknown> =>
      (await caughtUp(west)).notes.map((text) => text.split(': ').at(-1))
    await east.client.createTopic('pay')
    await setPassword(west, 'bob')
    await change(east, 'revoke', 'bob', 'eve', 'tom')
    await link(west, east, { acls: true })
    await change(east, 'admit', 'bob', 'tom')
    expect(await named()).toEqual(['User:bob'])
    await setPassword(west, 'bob')
    await end(west, 'promote').then(() => goHome(east, west))
    await change(east, 'admit', 'eve')
    expect(await named()).toEqual(['User:eve'])
  }))

test('The cut is not newer than the ACLs', () =>
  regions(GUARDED, async (east, west) => {
    await link(west, east, { acls: true })
    await act(west, 'resume').then(() => west.sleep(300))
    await grant(east, '!mallory:pay')
    await caughtUp(west)
    expect(aclsOf(west)).toEqual(['!mallory:pay'])
  }))

test('Links in both directions do not undo a change of access', () =>
  regions(GUARDED, async (east, west) => {
    await grant(east, 'app:pay')
    await change(east, 'revoke', 'back')
    await link(west, east, { acls: true })
    await link(east, west, { acls: true })
    await act(west, 'pause')
    await revoke(east, 'app:pay')
    await change(east, 'admit', 'back')
    await east.sleep(6000)
    await act(west, 'resume').then(() => west.sleep(6000))
    for (const one of [east, west]) expect([aclsOf(one), revokedIn(one)]).toEqual([[], ''])
  }))

test('The way home names a revoked user whom a wildcard spares', () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'fired:*')
    await link(west, east, { acls: true })
    await end(west, 'failover')
    await change(west, 'revoke', 'fired')
    await reverse(east, west)
    const { cutover } = await end(east, 'promote')
    expect(cutover?.warnings).toContainEqual(expect.stringMatching(/has revoked.*: User:fired$/))
  }))

/** Sends a request of `ann` to the last broker, and returns its error. */
function asAnn(cluster: SimCluster, request: object): Promise<string> {
  const { links, security } = cluster.machine(cluster.machines.length).broker
  const from = anonymousIdentity({ host: '', listener: 'HTTP' })
  const access = security.guard.access(
    { ...from, principal: 'User:ann', mechanism: 'jwt' },
    'Links',
  )
  return links.with((one) => one.run({ name: 'dr', ...request }, access)).then(() => '', String)
}

test('A user who is revoked while her link tries its source creates no link', () =>
  regions({ brokers: 1 }, async (east, west) => {
    east.network.latencyMs = [100, 100]
    const late = asAnn(west, { action: 'create', options: { from: addressesOf(east) } })
    await west.sleep(300)
    await change(west, 'revoke', 'ann')
    expect(await late).toContain('Log in again')
  }))

test('A revoked user reverses no link through a cut-off broker', () =>
  regions({ brokers: 3 }, async (east, west) => {
    await east.client.createTopic('pay')
    await link(west, east).then(() => end(west, 'promote'))
    west.isolate([3])
    await west.sleep(5000)
    await change(west, 'revoke', 'ann')
    const late = asAnn(west, { action: 'reverse', here: addressesOf(west) })
    await west.sleep(100)
    west.heal()
    expect(await late).toContain('Log in again')
  }))
