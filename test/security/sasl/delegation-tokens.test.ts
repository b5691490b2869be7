// Delegation tokens on simulated clusters.
import { createHmac } from 'node:crypto'
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { toBase64 } from '../../../src/base/base64.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { TOKENS_PER_REQUESTER_MAX } from '../../../src/cluster/security/tokens.ts'
import { Operation, ResourceType } from '../../../src/security/acl/acl.ts'
import { anonymousIdentity } from '../../../src/security/identity.ts'
import { NO_LIMIT } from '../../../src/wire/schema.ts'
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import { acl } from '../acl/support.ts'
import { Peer, admits, as, logIn, secured } from './support.ts'

const SECRET = 'a-secret-of-sufficient-length'
const settings = {
  'delegation.token.secret.key': SECRET,
  'delegation.token.expiry.time.ms': '20000',
  'delegation.token.max.lifetime.ms': '30000',
  'delegation.token.expiry.check.interval.ms': '40000',
}

const user = (principalName: string) => ({ principalType: 'User', principalName })
const holder = ({ tokenId, hmac }: { tokenId: string; hmac: Uint8Array }) => ({
  ...as(tokenId, toBase64(hmac)),
  isToken: true,
})
const listed = async (peer: Peer, owners?: string[]) =>
  succeeded(await peer.call(Api.describeDelegationToken, { owners: owners?.map(user) ?? null }))
    .tokens.length
const codesOfAllApis = async (peer: Peer, hmac: Uint8Array) => [
  (await peer.call(Api.createDelegationToken, {})).errorCode,
  (await peer.call(Api.renewDelegationToken, { hmac })).errorCode,
  (await peer.call(Api.expireDelegationToken, { hmac })).errorCode,
  (await peer.call(Api.describeDelegationToken, {})).errorCode,
]

test.each([1, 2, 3])('A token of version %i acts as its owner until it is revoked', (version) =>
  secured({ settings }, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const token = await admin.call(Api.createDelegationToken, { maxLifetimeMs: NO_LIMIT }, version)
    const { hmac, tokenId, issueTimestampMs } = token
    expect(toBase64(hmac)).toBe(createHmac('sha512', SECRET).update(tokenId).digest('base64'))
    expect(
      (await admin.call(Api.describeDelegationToken, { owners: null }, version)).tokens,
    ).toMatchObject([
      {
        ...user('admin'),
        tokenId,
        hmac,
        expiryTimestamp: issueTimestampMs + 20_000,
        maxTimestamp: issueTimestampMs + 30_000,
      },
    ])
    const peer = await logIn(cluster, { ...holder(token), mechanism: 'SCRAM-SHA-512' })
    succeeded(await peer.call(Api.describeUserScramCredentials, {}))
    expect(await codesOfAllApis(peer, hmac)).toEqual([64, 64, 64, 64])
    expect(await admits(cluster, { ...holder(token), isToken: false })).toBe(false)
    expect(await admits(cluster, { ...holder(token), password: tokenId })).toBe(false)
    expect(await admits(cluster, { ...as('admin'), isToken: true })).toBe(false)
    const older = Math.min(version, 2)
    succeeded(await admin.call(Api.expireDelegationToken, { hmac, expiryTimePeriodMs: -1 }, older))
    expect(await admits(cluster, holder(token))).toBe(false)
    expect((await admin.call(Api.renewDelegationToken, { hmac }, older)).errorCode).toBe(
      ErrorCode.DELEGATION_TOKEN_NOT_FOUND,
    )
  })(),
)

test(
  'A token survives a failover, renews up to its maximum and is swept',
  secured({ brokers: 3, settings }, async (cluster) => {
    const controller = must(
      cluster.running.find(({ broker }) => broker.member.isController),
      'one',
    )
    const [first, second] = [1, 2, 3].filter((id) => id !== controller.id)
    const alice = await logIn(cluster, as('alice'), first)
    const token = await alice.call(Api.createDelegationToken, { renewers: [user('bob')] })
    const renew = async (name: string) =>
      (await logIn(cluster, as(name), second)).call(Api.renewDelegationToken, { hmac: token.hmac })
    const peer = new Peer(cluster, second)
    expect((await peer.authenticate(holder(token))).sessionLifetimeMs).toBeCloseTo(20_000, -3)
    controller.kill()
    await cluster.sleep(15_000)
    expect((await renew('admin')).errorCode).toBe(ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH)
    expect((await renew('bob')).expiryTimestampMs).toBe(token.maxTimestampMs)
    await cluster.sleep(10_000)
    expect(await peer.isServed()).toBe(false)
    expect(await admits(cluster, holder(token), first)).toBe(true)
    await cluster.sleep(5000)
    expect(await admits(cluster, holder(token), first)).toBe(false)
    expect((await renew('bob')).errorCode).toBe(ErrorCode.DELEGATION_TOKEN_EXPIRED)
    await cluster.sleep(11_000)
    expect(await listed(alice)).toBe(0)
  }),
)

test(
  'The tokens of another user need an ACL',
  secured({ settings }, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const alice = await logIn(cluster, as('alice'))
    const bob = await logIn(cluster, as('bob'))
    const create = (peer: Peer, ownerPrincipalName: string, ownerPrincipalType = 'User') =>
      peer.call(Api.createDelegationToken, { ownerPrincipalName, ownerPrincipalType })
    const grant = (name: string, operation: number, resourceType: number, resourceName: string) =>
      cluster
        .machine(1)
        .broker.member.controller.createAcls([
          acl({ principal: `User:${name}`, operation, resourceType, resourceName }),
        ])
    await grant('alice', Operation.CREATE_TOKENS, ResourceType.USER, 'User:job')
    expect((await create(alice, 'admin')).errorCode).toBe(
      ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    )
    expect((await create(admin, 'ops', 'Role')).errorCode).toBe(ErrorCode.INVALID_PRINCIPAL_TYPE)
    expect((await create(admin, '*')).errorCode).toBe(ErrorCode.INVALID_REQUEST)
    expect(await create(alice, 'job')).toMatchObject({
      errorCode: 0,
      ...user('job'),
      tokenRequesterPrincipalName: 'alice',
    })
    const { tokenId } = await create(admin, 'job')
    expect([await listed(alice), await listed(bob)]).toEqual([1, 0])
    expect([await listed(admin, []), await listed(admin, ['alice'])]).toEqual([0, 1])
    await grant('bob', Operation.DESCRIBE, ResourceType.DELEGATION_TOKEN, tokenId)
    await grant('alice', Operation.DESCRIBE_TOKENS, ResourceType.USER, 'User:job')
    expect([await listed(alice), await listed(bob)]).toEqual([2, 1])
  }),
)

test.each(['', `another-${SECRET}`])('The secret key %j invalidates existing tokens', (secret) =>
  secured({ settings }, async (cluster) => {
    const token = await (await logIn(cluster, as('alice'))).call(Api.createDelegationToken, {})
    const machine = cluster.machine(1)
    await machine.stop()
    machine.settings['delegation.token.secret.key'] = secret
    await machine.start()
    expect(await admits(cluster, holder(token))).toBe(false)
    expect(await admits(cluster, { ...holder(token), password: token.tokenId })).toBe(false)
    const codes = await codesOfAllApis(await logIn(cluster, as('alice')), token.hmac)
    expect(codes).toEqual(secret === '' ? [61, 61, 61, 61] : [0, 62, 62, 0])
  })(),
)

test(
  'One user cannot exhaust the tokens of the cluster',
  secured({ settings }, async (cluster) => {
    const { tokens } = cluster.machine(1).broker.security.authentication
    const by = { identity: anonymousIdentity({ host: '', listener: '' }), action: 'test' }
    const create = (owner: string) =>
      tokens.create(by, { owner, requester: owner, renewers: [] }, -1)
    await Promise.all(Array.from({ length: TOKENS_PER_REQUESTER_MAX }, () => create('User:alice')))
    expect(await create('User:alice')).toBe(ErrorCode.POLICY_VIOLATION)
    expect(await create('User:bob')).toHaveProperty('tokenId')
  }),
)
