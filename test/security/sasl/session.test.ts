// The SASL state machine of a connection, observed through a simulated broker's listener.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { Api } from '../../broker/requests.ts'
import { Peer, admits, as, logIn, secured } from './support.ts'

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'] as const
const REAUTH = { settings: { 'connections.max.reauth.ms': '5000' } }
const { ILLEGAL_SASL_STATE, SASL_AUTHENTICATION_FAILED } = ErrorCode

test(
  'Each mechanism works in each version of SaslAuthenticate',
  secured(REAUTH, async (cluster) => {
    for (const mechanism of MECHANISMS) {
      for (const version of [0, 1, 2]) {
        const peer = new Peer(cluster)
        const response = await peer.authenticate({ ...as('alice'), mechanism }, version)
        expect(response).toMatchObject({
          errorCode: 0,
          sessionLifetimeMs: version === 0 ? 0 : 5000,
        })
        expect(await peer.isServed()).toBe(true)
      }
    }
    const { telemetry } = cluster.machine(1)
    expect(telemetry.metric('stratalog_authentications_total', { outcome: 'authenticated' })).toBe(
      9,
    )
  }),
)

test(
  'Only ApiVersions and its retries are served before the handshake [V4]',
  secured({}, async (cluster) => {
    const peer = new Peer(cluster)
    for (let i = 0; i < 3; i++) expect((await peer.call(Api.apiVersions, {}, 0)).errorCode).toBe(0)
    await expect(peer.call(Api.apiVersions, {}, 0)).rejects.toThrow('closed')
    expect(await new Peer(cluster).isServed()).toBe(false)
    const halfway = new Peer(cluster)
    await halfway.call(Api.saslHandshake, { mechanism: 'PLAIN' })
    await expect(halfway.call(Api.produce, { acks: 1 })).rejects.toThrow('closed')
    expect(cluster.logged('sent Metadata before it authenticated')).toHaveLength(1)
  }),
)

test(
  'A mechanism that is not enabled gets the list, and the connection closes',
  secured({}, async (cluster) => {
    const peer = new Peer(cluster)
    expect(await peer.call(Api.saslHandshake, { mechanism: 'GSSAPI' })).toEqual({
      errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM,
      mechanisms: MECHANISMS,
    })
    await cluster.until(() => peer.connection.isClosed, 100)
    expect(cluster.logged('sasl.enabled.mechanisms')).toHaveLength(1)
  }),
)

test(
  'SASL requests out of order get ILLEGAL_SASL_STATE',
  secured({}, async (cluster) => {
    const handshake = async (peer: Peer) =>
      (await peer.call(Api.saslHandshake, { mechanism: 'PLAIN' })).errorCode
    const twice = new Peer(cluster)
    expect([await handshake(twice), await handshake(twice)]).toEqual([0, ILLEGAL_SASL_STATE])
    const done = await logIn(cluster, as('alice'))
    expect(await handshake(done)).toBe(ILLEGAL_SASL_STATE)
    for (const peer of [new Peer(cluster), done]) {
      expect((await peer.call(Api.saslAuthenticate, {})).errorCode).toBe(ILLEGAL_SASL_STATE)
      expect(await peer.isServed()).toBe(peer === done)
    }
  }),
)

test(
  'An unknown user and a wrong password get the same delayed response [Z2]',
  secured({}, async (cluster) => {
    for (const mechanism of MECHANISMS) {
      const responses = []
      for (const user of ['alice', 'misplaced-secret']) {
        const peer = new Peer(cluster)
        const startMs = cluster.nowMs
        responses.push(await peer.authenticate({ mechanism, user, password: 'wrong-secret' }))
        expect(cluster.nowMs - startMs).toBeGreaterThanOrEqual(100)
        await cluster.until(() => peer.connection.isClosed, 100)
      }
      expect(responses[0]?.errorCode).toBe(SASL_AUTHENTICATION_FAILED)
      expect(responses[1]).toEqual(responses[0])
    }
    await admits(cluster, as('alice', 'another-secret'))
    expect(cluster.logged('the password is wrong')).toHaveLength(3)
    expect(cluster.logged('the user is unknown')).toHaveLength(3)
    expect(cluster.logged('-secret')).toEqual([])
  }),
)

test(
  'A request that is pipelined behind a login runs only if the login succeeds',
  secured({}, async (cluster) => {
    for (const password of ['alice-secret', 'wrong', '\xff']) {
      const peer = new Peer(cluster)
      const [, , isServed] = await Promise.all([
        peer.call(Api.saslHandshake, { mechanism: 'PLAIN' }),
        peer.call(Api.saslAuthenticate, {
          authBytes: Buffer.from(`\0alice\0${password}`, 'latin1'),
        }),
        peer.isServed(),
      ])
      expect(isServed).toBe(password === 'alice-secret')
    }
  }),
)

test(
  'Re-authentication extends a session, and an expired one closes [Z3]',
  secured(REAUTH, async (cluster) => {
    const peer = await logIn(cluster, as('alice'))
    for (const idleMs of [4000, 6000]) {
      await cluster.sleep(idleMs)
      expect((await peer.authenticate(as('alice'))).sessionLifetimeMs).toBe(5000)
      await expect(peer.authenticate(as('alice'))).rejects.toThrow('ILLEGAL_SASL_STATE')
    }
    await cluster.sleep(4000)
    await peer.call(Api.saslHandshake, { mechanism: 'SCRAM-SHA-256' })
    expect(await peer.isServed()).toBe(true)
    await cluster.sleep(1000)
    expect(await peer.isServed()).toBe(false)
    expect(cluster.logged('the session expired')).toHaveLength(1)
  }),
)

test(
  'Re-authentication needs the same principal and mechanism, and a valid password',
  secured(REAUTH, async (cluster) => {
    for (const login of [
      as('admin'),
      { ...as('alice'), mechanism: 'PLAIN' as const },
      as('alice', 'x'),
    ]) {
      const peer = await logIn(cluster, as('alice'))
      expect((await peer.authenticate(login)).errorCode).toBe(SASL_AUTHENTICATION_FAILED)
      expect(await peer.isServed()).toBe(false)
    }
  }),
)
