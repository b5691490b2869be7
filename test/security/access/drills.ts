// Seeded drills of the two rules of access on a simulated cluster. Each throws if its rule breaks.
import { holdsOf } from '../../../src/cluster/holds.ts'
import { encodeValues } from '../../../src/cluster/member/forward/plain-data.ts'
import { pushOf } from '../../../src/cluster/pushes.ts'
import { alterRoles, createAcls, deleteAcls } from '../../../src/manage/client/security-apis.ts'
import { alterUserScramCredentials } from '../../../src/manage/client/security-apis.ts'
import { expireDelegationToken } from '../../../src/manage/client/security-apis.ts'
import { wireFilter } from '../../../src/security/acl/acl.ts'
import { anonymousIdentity } from '../../../src/security/identity.ts'
import { Api } from '../../broker/authorization/secured.ts'
import { controllerOf, followerOf } from '../../cluster/member/support.ts'
import { succeeded } from '../../simulator/client.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { SECRET, URL } from '../../simulator/push/support.ts'
import { as, logIn, Peer, upsertion } from '../sasl/peer.ts'

const sasl = (id: number) => ({
  listeners: `SASL_PLAINTEXT://b${id}:9092`,
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.sasl_plaintext.plain.sasl.jaas.config':
    'PlainLoginModule required user_admin="listed" user_ann="listed";',
  'delegation.token.secret.key': 'k'.repeat(32),
})
const GUARDED = { 'authorizer.class.name': 'StandardAuthorizer', 'super.users': 'User:admin' }
const listed = (user: string) => ({ ...as(user, 'listed'), mechanism: 'PLAIN' }) as const

function check(holds: boolean, text: string): void {
  if (!holds) throw new Error(text)
}

/** INV-132: a connection ends with its user's revocation, and no earlier credential returns. */
export const revocationDrill = (seed: number): Promise<void> =>
  SimCluster.run({ seed, settings: (id) => ({ ...sasl(id), ...GUARDED }) }, async (cluster) => {
    const prng = cluster.prng.fork()
    const ids = cluster.machines.map(({ id }) => id)
    for (let round = 0; round < 6; round++) {
      const [here, away] = [1 + (round % 3), 1 + ((round + 1 + prng.below(2)) % 3)]
      const admin = await logIn(cluster, listed('admin'), here)
      const alter = async (action: string) =>
        succeeded(await admin.call(Api.alterAccess, { action, subject: 'User:ann' }))
      const setPassword = async (password: string): Promise<void> => {
        const upsertions = [await upsertion(as('ann', password))]
        succeeded((await admin.call(Api.alterUserScramCredentials, { upsertions })).results[0])
      }
      await alter('admit')
      await setPassword(`${round}`)
      const thief = await logIn(cluster, as('ann', `${round}`), away)
      await alter('disconnect')
      check(!(await thief.isServed()), 'INV-132: a connection outlives its disconnection')
      const own = await logIn(cluster, as('ann', `${round}`))
      const { tokenId, hmac } = succeeded(await own.call(Api.createDelegationToken, {}))
      const token = { ...as(tokenId, Buffer.from(hmac).toString('base64')), isToken: true }
      const logins = [as('ann', `${round}`), listed('ann'), token]
      const peers = await Promise.all(
        ids.flatMap((id) => logins.map((login) => logIn(cluster, login, id))),
      )
      const isCut = prng.chance(0.6)
      if (isCut) cluster.isolate([away])
      await cluster.sleep(prng.below(5000))
      check(await own.isServed(), 'INV-132: a valid connection has ended')
      if (prng.chance(0.5)) {
        const { unconfirmed } = await alter('revoke')
        check(unconfirmed.includes(away) === isCut, 'INV-132: the answer misses a cut-off broker')
        const isBack = await setPassword(`${round}`).then(
          () => true,
          () => false,
        )
        check(!isBack, 'INV-132: a revoked user gets her password back')
        await alter('admit-password')
      } else
        await admin.call(Api.alterUserScramCredentials, {
          deletions: [{ name: 'ann', mechanism: 1 }],
        })
      await setPassword('next')
      cluster.heal()
      await cluster.sleep(5000)
      for (const peer of peers) check(!(await peer.isServed()), 'INV-132: a connection goes on')
      cluster.machine(away).powerCut()
      await cluster.startAll()
      for (const login of logins) {
        const { errorCode } = await new Peer(cluster, away).authenticate(login)
        check(errorCode !== 0, 'INV-132: an earlier credential logs in')
      }
    }
  })

/** INV-132: a request that waits in a cut-off broker does not undo the end of its own login. */
export const lateRequestDrill = (seed: number): Promise<void> =>
  SimCluster.run({ seed, settings: sasl }, async (cluster) => {
    const admin = await logIn(cluster, listed('admin'), 1)
    const alter = (by: Peer, action: string) =>
      by.call(Api.alterAccess, { action, subject: 'User:ann' })
    const upsertions = [await upsertion(as('ann', 'late'))]
    const setPassword = (by: Peer) => by.call(Api.alterUserScramCredentials, { upsertions })
    for (const [action, request, login] of [
      ['disconnect', setPassword, as('ann', 'late')],
      ['revoke', (by: Peer) => alter(by, 'admit'), listed('ann')],
    ] as const) {
      const ann = await logIn(cluster, listed('ann'), 3)
      cluster.isolate([3])
      await cluster.sleep(5000)
      succeeded(await alter(admin, action))
      const late = request(ann).catch(String)
      await cluster.sleep(100)
      cluster.heal()
      await Promise.all([late, cluster.sleep(5000)])
      const { errorCode } = await new Peer(cluster, 1).authenticate(login)
      check(errorCode !== 0, `INV-132: a late request undoes the action ${action}`)
    }
    succeeded(await alter(admin, 'admit-password'))
    await setPassword(admin)
    const heir = await logIn(cluster, as('ann', 'late'), 1)
    succeeded(await alter(admin, 'admit'))
    check(await heir.isServed(), 'INV-132: an admission ends a valid connection')
  })

/** INV-132: a loss of access names a broker that answers its peers, but lacks the metadata. */
export const laggardDrill = (seed: number): Promise<void> =>
  SimCluster.run({ seed, settings: (id) => ({ ...sasl(id), ...GUARDED }) }, async (cluster) => {
    const [controller, via] = [controllerOf(cluster), followerOf(cluster)]
    const away = cluster.machine(6 - controller.id - via.id)
    const admin = await logIn(cluster, listed('admin'), via.id)
    const { hmac } = succeeded(await admin.call(Api.createDelegationToken, {}))
    await admin.call(Api.alterUserScramCredentials, { upsertions: [await upsertion(as('bob'))] })
    const upsertions = [await upsertion(as('bob', 'next'))]
    const deletions = [{ name: 'bob', mechanism: 1 }]
    const acl = {
      resourceType: 2,
      resourceName: 't',
      principal: 'User:cy',
      host: '*',
      operation: 3,
    }
    const creations = [{ ...acl, resourcePatternType: 3, permissionType: 2 }]
    const filters = [wireFilter({ ...acl, patternType: 3, permission: 2 })]
    const changes = [{ role: 'banned', principal: 'User:cy', isMember: true }]
    for (const end of [
      () => admin.call(createAcls, { creations }),
      () => admin.call(deleteAcls, { filters }),
      () => admin.call(alterRoles, { changes }),
      () => admin.call(Api.alterAccess, { action: 'revoke', subject: 'User:ann' }),
      () => admin.call(expireDelegationToken, { hmac, expiryTimePeriodMs: -1 }),
      () => admin.call(alterUserScramCredentials, { upsertions }),
      () => admin.call(alterUserScramCredentials, { deletions }),
    ]) {
      cluster.network.cut(controller.host, away.host, true)
      const { unconfirmed } = await end()
      check(String(unconfirmed) === `${away.id}`, 'INV-132: the answer misses a lagging broker')
      cluster.heal()
      await cluster.sleep(10_000)
    }
    const { length } = cluster.logged('change of access not confirmed')
    check(length === 7, "INV-132: the log does not tell the users of Kafka's tools")
  })

/** INV-132: no change that waits in a cut-off broker lands after its login or its right ends. */
export const lateChangeDrill = (seed: number): Promise<void> =>
  SimCluster.run(
    { seed, settings: (id) => ({ ...sasl(id), ...GUARDED, 'super.users': 'User:admin;User:ann' }) },
    async (cluster) => {
      const admin = await logIn(cluster, listed('admin'), 1)
      const topic = (name: string) => ({ name, numPartitions: 1, replicationFactor: 3 })
      await admin.call(Api.createTopics, { topics: ['kept', 'gone', 'web', 'own'].map(topic) })
      const acl = { resourceType: 2, resourceName: '*', resourcePatternType: 3, host: '*' }
      const creations = [{ ...acl, principal: 'User:bob', operation: 2, permissionType: 3 }]
      const json = (body: object) => ({ body: encodeValues([body]) })
      const push = { name: 'late', topic: 'kept', url: URL, secrets: [SECRET] }
      const requests: ((by: Peer) => Promise<unknown>)[] = [
        (by) => by.call(Api.createAcls, { creations }),
        (by) => by.call(Api.deleteTopics, { topics: [{ name: 'gone' }], timeoutMs: 30_000 }),
        (by) => by.call(Api.createDelegationToken, {}),
        (by) => by.call(Api.holds, json({ action: 'hold', topic: 'kept', reason: 'late' })),
        (by) => by.call(Api.pushes, json({ action: 'create', ...push })),
      ]
      const peers = await Promise.all(requests.map(() => logIn(cluster, listed('ann'), 3)))
      await admin.call(Api.alterUserScramCredentials, { upsertions: [await upsertion(as('bob'))] })
      await admin.call(Api.createAcls, { creations })
      peers.push(await logIn(cluster, as('bob'), 3))
      requests.push((by) =>
        by.call(Api.deleteTopics, { topics: [{ name: 'own' }], timeoutMs: 30_000 }),
      )
      const from = anonymousIdentity({ host: '', listener: 'HTTP' })
      const identity = { ...from, principal: 'User:ann', mechanism: 'jwt' }
      const by = { identity, changed: () => Promise.resolve() }
      cluster.isolate([3])
      await cluster.sleep(5000)
      succeeded(await admin.call(Api.alterAccess, { action: 'disconnect', subject: 'User:ann' }))
      const right = { ...acl, principal: 'User:bob', operation: 2, patternType: 3, permission: 3 }
      await admin.call(deleteAcls, { filters: [wireFilter(right)] })
      const late = peers.map((peer, at) => requests[at]?.(peer).catch(String))
      late.push(cluster.machine(3).broker.upstream.deleteTopic('web', { by }).catch(String))
      await cluster.sleep(100)
      cluster.heal()
      await Promise.all([...late, cluster.sleep(5000)])
      const image = cluster.machine(1).broker.member.image()
      const { acls, tokens } = image.security
      const landed = [
        acls.size,
        tokens.size,
        ...['gone', 'web', 'own'].map((name) => Number(!image.topicByName(name))),
      ]
      landed.push(holdsOf(image, 'kept').length, Number(pushOf(image, 'late') !== undefined))
      check(!landed.some(Boolean), `INV-132: late changes land: ${landed.join()}`)
    },
  )

/** INV-133: security switches on one broker at a time, and weakens only with a higher version. */
export const policyDrill = (seed: number): Promise<void> =>
  SimCluster.run({ seed, settings: sasl }, async (cluster) => {
    const prng = cluster.prng.fork()
    const restart = async (id: number, settings: object): Promise<string> => {
      const machine = cluster.machine(id)
      if (cluster.running.includes(machine)) await machine.stop()
      Object.assign(
        machine.settings,
        GUARDED,
        { 'allow.everyone.if.no.acl.found': 'false' },
        settings,
      )
      return machine.start().then(() => '', String)
    }
    const starts = async (id: number, settings = {}): Promise<void> => {
      const refusal = await restart(id, settings)
      check(refusal === '', `INV-133: ${refusal}`)
    }
    const open = { 'authorizer.class.name': '' }
    for (const settings of [{}, open, {}]) await starts(1, settings)
    await starts(2, open)
    const ann = await logIn(cluster, listed('ann'), 2)
    const upsertions = [await upsertion(as('admin'))]
    const { results } = await ann.call(Api.alterUserScramCredentials, { upsertions })
    check(results[0]?.errorCode !== 0, 'INV-133: an open broker sets a password for the others')
    const { problems } = await cluster.machine(1).broker.probes.verdict()
    const weak = problems.filter(({ kind }) => kind === 'authorization').map(({ broker }) => broker)
    check(weak.sort().join() === '2,3', 'INV-133: the health omits a weaker broker')
    for (const id of [2, 3]) await starts(id)
    const weaker = [
      open,
      { 'super.users': 'User:admin;User:ann' },
      { 'allow.everyone.if.no.acl.found': 'true' },
    ]
    for (const [version, settings] of weaker.entries()) {
      const [id, [name = '']] = [1 + prng.below(3), Object.keys(settings)]
      check(
        (await restart(id, settings)).includes(name),
        `INV-133: a broker starts despite ${name}`,
      )
      const raised = { ...settings, 'security.policy.version': `${version + 1}` }
      for (const each of [id, id, 1, 2, 3]) await starts(each, raised)
      for (const each of [1, 2, 3]) await starts(each)
    }
  })
