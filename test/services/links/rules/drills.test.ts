// Two clusters with audit logs, so that every wildcard is narrowed. Rights change during drills.
// A user may then read more in the target than in the source only if the link names her.
import { expect, test } from 'vitest'
import { AUDIT_TOPIC } from '../../../../src/security/audit/audit-event.ts'
import { judgeLinks } from '../../../../src/services/links/commands/doctor.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { ask } from '../../../simulator/push/support.ts'
import { produce, remove } from '../actions.ts'
import { act, brokerOf, end, link, regions, request, reverse } from '../regions.ts'
import { create, offer } from '../shared/fixture.ts'
import { AUDITED, GUARDED, aclsOf, goHome, grant, mayRead, revoke } from './support.ts'

async function notesOf(target: SimCluster): Promise<string> {
  await target.sleep(6000)
  return (await act(target, 'status')).notes.join('\n')
}

test.for(['promote', 'failover'] as const)(
  'A wildcard of the first drill is revoked in the second (%s)',
  (action) =>
    regions(AUDITED, async (east, west) => {
      await east.client.createTopic('pay')
      await grant(east, 'a:*')
      await link(west, east, { acls: true })
      await end(west, action)
      await grant(west, 'b:*', 'c:*', 'd:*')
      await goHome(east, west)
      await revoke(east, 'c:pay')
      await end(west, action)
      await revoke(west, 'b:*')
      await goHome(east, west)
      expect(aclsOf(east)).toEqual(['a:*', 'd:pay'])
      expect(aclsOf(west)).toEqual(['a:pay', 'c:*', 'd:*'])
      expect([mayRead(east, 'd', AUDIT_TOPIC), mayRead(west, 'a', AUDIT_TOPIC)]).not.toContain(true)
    }),
)

test('A link names a wildcard that outlasts the revocation of an equal right', () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'a:*', 'a:pay', 'b:*')
    await link(west, east, { acls: true })
    await end(west, 'promote')
    await revoke(west, 'a:pay')
    await reverse(east, west)
    const { cutover } = await end(east, 'promote')
    expect(cutover?.warnings).toEqual([expect.stringMatching(/does not give: User:a on \*$/)])
  }))

test('A link names the copies that a deleted link has left', () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('pay')
    await grant(east, 'a:*')
    await link(west, east, { acls: true })
    await end(west, 'promote').then(() => reverse(east, west))
    await request(west, { action: 'delete', name: 'dr' })
    await revoke(east, 'a:*')
    await end(east, 'promote').then(() => reverse(west, east))
    expect(await notesOf(west)).toMatch(/does not give: User:a on pay$/)
  }))

test('A right to a topic that is made anew while the link reads does not open the former one', () =>
  regions(AUDITED, async (east, west) => {
    const names = Array.from({ length: 10 }, (_, at) => `t${at}`)
    for (const name of names) await east.client.createTopic(name)
    await link(west, east, { acls: true })
    east.network.latencyMs = [100, 100]
    for (const name of names) {
      await remove(east, name)
      const topic = { name, partitions: 1, replicas: 1, assignments: [], configs: [] }
      await brokerOf(east).member.controller.createTopics([topic], false)
      await grant(east, `b:${name}`)
      await west.sleep(1370)
    }
    expect(aclsOf(west)).toEqual([])
  }))

test('A new wildcard does not open saved records', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('pay')
    await link(west, east, { acls: true })
    await end(west, 'failover')
    await produce(east, 'pay', ['stray'])
    await reverse(east, west)
    await grant(west, '!m:pay', 'm:*')
    await west.sleep(6000)
    expect(mayRead(east, 'm', 'pay.unmirrored-1')).toBe(false)
  }))

test('A link that cannot narrow a wildcard names the new topic that it opens', () =>
  regions(GUARDED, async (east, west) => {
    await east.client.createTopic('clicks')
    await grant(east, 'analyst:*')
    await link(west, east, { acls: true })
    await act(west, 'pause')
    await west.client.createTopic('payroll')
    expect(await notesOf(west)).toMatch(/wildcards and prefixes open.*: payroll/)
    await act(west, 'resume')
    expect(await notesOf(west)).not.toContain('payroll')
  }))

test('The ACLs of a push follow with its topic, there and back', () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('orders')
    await grant(east, 'a:/pushes/hook', 'b:/pushes/hook', 'a:/pushes/other')
    await link(west, east, { topics: ['orders'], acls: true })
    for (const cluster of [east, west]) await ask(cluster, 'create')
    await end(west, 'promote')
    expect(aclsOf(west)).toEqual(['a:/pushes/hook', 'b:/pushes/hook'])
    await revoke(west, 'b:/pushes/hook')
    await reverse(east, west)
    expect(aclsOf(east)).toEqual(['a:/pushes/hook', 'a:/pushes/other'])
  }))

test("The revocation of a shared table's ACL follows a reversal", () =>
  regions(AUDITED, async (east, west) => {
    await east.client.createTopic('pay')
    await create(east, 'siblings')
    await grant(east, 'a:table', 'b:table')
    await offer(east, west, 'back')
    await link(west, east, { topics: ['pay'], sharedTables: ['table'], acls: true })
    await west.sleep(10_000)
    await end(west, 'promote')
    await revoke(west, 'b:table')
    await request(east, { action: 'delete', name: 'back' })
    await reverse(east, west)
    await west.sleep(10_000)
    expect(aclsOf(east)).toEqual(['a:table'])
  }))

test('doctor warns of a revocation that has not followed, and not of a wildcard', () =>
  regions(AUDITED, async (east, west) => {
    const verdict = async (): Promise<string> => {
      await west.sleep(6000)
      const findings = judgeLinks([await act(west, 'status')])
      return findings.map((one) => `${one.verdict} ${one.text}`).join()
    }
    await east.client.createTopic('pay')
    await grant(east, 'a:*', 'both:pay')
    await grant(west, 'own:pay', 'both:pay')
    await link(west, east, { acls: true })
    expect(await verdict()).toMatch(/^ok .* has 2 note/)
    await revoke(east, 'both:pay')
    expect(await verdict()).toMatch(/^warn .*revoked in the source.*User:both on pay$/)
  }))

const USERS = ['a', 'b']
const TOPICS = ['x-1', 'x-2', 'y']
const SEEDS = Array.from({ length: Number(process.env['LINK_SEEDS'] ?? 4) }, (_, at) => at + 1)

test.for(SEEDS)('A link names each right that only its target gives (seed %i)', (seed) =>
  regions({ ...AUDITED, seed }, async (east, west) => {
    const prng = east.prng.fork()
    const pick = (all: readonly string[]): string => all[prng.below(all.length)] ?? ''
    const change = async (cluster: SimCluster): Promise<void> => {
      const present = aclsOf(cluster)
      if (present.length > 0 && prng.chance(0.5)) await revoke(cluster, pick(present))
      else await grant(cluster, `${pick(USERS)}:${pick(['*', 'x-', ...TOPICS])}`)
    }
    for (const name of TOPICS) await east.client.createTopic(name)
    await link(west, east, { acls: true })
    let [source, target] = [east, west]
    for (let turn = 0; turn < 5; turn++) {
      for (const cluster of [source, source, target]) await change(cluster)
      const notes = await notesOf(target)
      const unnamed = USERS.filter((user) => !new RegExp(`(give|own): .*User:${user}`).test(notes))
      const opened = (user: string): string[] =>
        TOPICS.filter((name) => mayRead(target, user, name) && !mayRead(source, user, name))
      expect(unnamed.flatMap(opened), notes).toEqual([])
      await end(target, prng.chance(0.5) ? 'promote' : 'failover')
      for (const cluster of [source, target]) await change(cluster)
      await reverse(source, target)
      ;[source, target] = [target, source]
    }
  }),
)
