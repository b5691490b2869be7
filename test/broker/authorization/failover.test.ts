// Changes random ACLs and roles while controllers fail. After each failover, every broker's
// responses must agree with the brute-force reference. ACL_FAILOVERS sets the number of rounds.
import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { deleteTopicsApi } from '../../../src/broker/handlers/20-delete-topics.ts'
import type { Acl } from '../../../src/security/acl/acl.ts'
import type { Membership } from '../../../src/security/acl/authorizer.ts'
import { aclFault } from '../../../src/security/acl/validation.ts'
import type { Model } from '../../security/acl/reference.ts'
import { allows, randomAcl, randomMember } from '../../security/acl/reference.ts'
import { ENFORCING, testGuard, user } from '../../security/acl/support.ts'
import type { SimClient } from '../../simulator/client.ts'
import { succeeded } from '../../simulator/client.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { ask, handlerOf, world } from '../handlers/support.ts'
import { Api, CLIENT_HOST, grant, revoke } from './secured.ts'

const ROUNDS = Number(process.env['ACL_FAILOVERS'] ?? 6)
const NAMES = ['a', 'ab', 'abc', 'abd', 'b', 'ba', 'A', 'c']
const TOPIC_OPERATIONS = [3, 4, 5, 6, 7, 8, 10, 11]
const principal = 'User:ANONYMOUS'
const policy = { ...ENFORCING, allowsIfNoAcl: true }
const settings = {
  'authorizer.class.name': 'StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
  'metadata.log.max.record.bytes.between.snapshots': '1024',
}

const expected = (model: Model): number[][] =>
  NAMES.map((name) => {
    const allowed = TOPIC_OPERATIONS.filter((operation) =>
      allows(model, { principal, host: CLIENT_HOST, operation, type: 2, name }),
    )
    return allowed.includes(8) ? allowed : []
  })

async function observed(client: SimClient, broker: number): Promise<number[][]> {
  const body = {
    topics: NAMES.map((name) => ({ name })),
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
  }
  const { topics } = await client.retry(() => client.call(broker, Api.metadata, 12, body))
  return topics.map((topic) =>
    TOPIC_OPERATIONS.filter((code) => (topic.topicAuthorizedOperations & (1 << code)) !== 0),
  )
}

test(
  `All brokers agree with the reference after each of ${ROUNDS} failovers`,
  { timeout: 600_000 },
  () =>
    SimCluster.run({ settings, limitMs: ROUNDS * 120_000 }, async (cluster) => {
      const prng = cluster.prng.fork()
      const client = cluster.newClient(CLIENT_HOST)
      let acls: Acl[] = []
      let members: Membership[] = []
      const change = async (): Promise<void> => {
        const removed = acls.filter(() => prng.chance(0.6))
        const added = Array.from({ length: 20 }, () => randomAcl(prng))
          .map((acl) => (acl.principal === 'User:a' ? { ...acl, principal } : acl))
          .filter((acl) => aclFault(acl) === null)
        const member = { ...randomMember(prng), principal, isMember: prng.chance(0.6) }
        await client.retry(() => revoke(client, removed, client.anyBroker()))
        await client.retry(() => grant(client, added, client.anyBroker()))
        await client.retry(async () => {
          const { results } = await client.call(client.anyBroker(), Api.alterRoles, 0, {
            changes: [member],
          })
          succeeded(results[0])
        })
        acls = acls
          .filter((acl) => !removed.some((one) => isDeepStrictEqual(one, acl)))
          .concat(added)
        members = members
          .filter(({ role }) => role !== member.role)
          .concat(member.isMember ? member : [])
      }
      const outcomes = new Set<string>()
      for (let round = 0; round < ROUNDS; round++) {
        await change()
        const controller = cluster.machine(cluster.machine(1).broker.member.image().controllerId)
        // An isolated broker keeps its index and must update it. A restarted one rebuilds it.
        if (round % 2 === 0) controller.powerCut()
        else cluster.isolate([controller.id])
        await change()
        cluster.heal()
        await cluster.startAll()
        await cluster.until(
          () =>
            new Set(cluster.machines.map(({ broker }) => broker.member.image().version)).size === 1,
        )
        const wanted = expected({ policy, acls, members })
        for (const { id } of cluster.machines)
          expect(await observed(client, id), `round ${round}, broker ${id}`).toEqual(wanted)
        outcomes.add(JSON.stringify(wanted))
      }
      expect(outcomes.size).toBeGreaterThan(ROUNDS / 4)
    }),
)

test('A broker with stale metadata does not forward the deletion of an unknown id', async () => {
  const { controller, image, create, settings } = world()
  const stale = image()
  const { topicId } = await create('secret')
  const handle = handlerOf(deleteTopicsApi, { controller, image: () => stale, settings })
  const access = testGuard().guard.access(user('alice'), 'DeleteTopics')
  const handler: typeof handle = (request, context) => handle(request, { ...context, access })
  const { responses } = await ask({ ...Api.deleteTopics, handler }, 6, { topics: [{ topicId }] })
  expect(responses).toMatchObject([{ errorCode: 100, name: null }])
  expect(image().topicNames()).toEqual(['secret'])
})
