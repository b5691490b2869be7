// SCRAM users on simulated clusters: the admin APIs, initial credentials and decoys.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { errorName } from '../../../src/base/error-codes.ts'
import { saslClient } from '../../../src/security/sasl/client.ts'
import { parseInitialCredentials } from '../../../src/security/sasl/initial-credentials.ts'
import { utf8 } from '../../../src/security/sasl/scram.ts'
import type * as m51 from '../../../src/wire/messages/51-alter-user-scram-credentials.ts'
import { Api } from '../../broker/requests.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import {
  PORTS,
  Peer,
  USERS_FILE,
  admits,
  as,
  linesOf,
  logIn,
  secured,
  text,
  upsertion,
} from './support.ts'

const alter = async (peer: Peer, body: Partial<m51.AlterUserScramCredentialsRequest>) =>
  (await peer.call(Api.alterUserScramCredentials, body)).results
    .map(({ errorCode }) => errorName(errorCode))
    .join()

const remove = (peer: Peer, name: string, mechanism: number) =>
  alter(peer, { deletions: [{ name, mechanism }] })

const plain = (user: string, password?: string) =>
  ({ ...as(user, password), mechanism: 'PLAIN' }) as const

/** Returns the salt and iteration count that a broker shows to anyone. */
async function saltingOf(cluster: SimCluster, user: string, broker = 1) {
  const peer = new Peer(cluster, broker)
  await peer.call(Api.saslHandshake, { mechanism: 'SCRAM-SHA-256' })
  const { authBytes } = await peer.call(Api.saslAuthenticate, {
    authBytes: utf8(`n,,n=${user},r=C`),
  })
  const [, salt = '', iterations] = text(authBytes).split(/,[si]=/)
  return { salt: atob(salt), iterations: Number(iterations) }
}

test(
  'A salted password of the wrong length is stored, as in Kafka, and matches no password',
  secured({}, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const item = { ...(await upsertion(as('carol'))), saltedPassword: utf8('made up') }
    expect(await alter(admin, { upsertions: [item] })).toBe('NONE')
    await expect(logIn(cluster, as('carol'))).rejects.toThrow(/SASL_AUTHENTICATION_FAILED/)
  }),
)

test(
  'Credentials are created, described and deleted, each with its code [A10]',
  secured({}, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const item = await upsertion(as('carol'), { iterations: 8192 })
    const invalid = [
      { iterations: 4095 },
      { iterations: 16_385 },
      { salt: utf8('') },
      { saltedPassword: utf8('') },
    ]
    for (const change of invalid) {
      expect(await alter(admin, { upsertions: [{ ...item, ...change }] })).toBe(
        'UNACCEPTABLE_CREDENTIAL',
      )
    }
    expect(await remove(admin, 'carol', 3)).toBe('UNSUPPORTED_SASL_MECHANISM')
    expect(await alter(admin, { upsertions: [item, item] })).toBe('DUPLICATE_RESOURCE')
    expect(await remove(admin, 'carol', 1)).toBe('RESOURCE_NOT_FOUND')
    expect(await alter(admin, { upsertions: [item] })).toBe('NONE')
    const users = ['carol', 'dave', 'bob', 'bob'].map((name) => ({ name }))
    expect((await admin.call(Api.describeUserScramCredentials, { users })).results).toMatchObject([
      { user: 'carol', errorCode: 0, credentialInfos: [{ mechanism: 1, iterations: 8192 }] },
      { user: 'dave', errorCode: 91 },
      { user: 'bob', errorCode: 92 },
    ])
    expect(
      (await admin.call(Api.describeUserScramCredentials, { users: null })).results,
    ).toHaveLength(4)
    const carol = await logIn(cluster, as('carol'))
    expect(await remove(carol, 'bob', 1)).toBe('CLUSTER_AUTHORIZATION_FAILED')
    expect(await carol.call(Api.describeUserScramCredentials, { users: null })).toMatchObject({
      errorCode: 31,
      results: [],
    })
    expect(await admits(cluster, { ...as('carol'), mechanism: 'SCRAM-SHA-512' })).toBe(false)
    expect(cluster.logged('has no SCRAM-SHA-512 credential')).toHaveLength(1)
    expect(await remove(admin, 'carol', 1)).toBe('NONE')
    expect(await admits(cluster, as('carol'))).toBe(false)
  }),
)

test(
  'A password change invalidates cached checks and exchanges in progress',
  secured({}, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    expect(await admits(cluster, plain('alice'))).toBe(true)
    expect(await admits(cluster, plain('alice', 'new'))).toBe(false)
    const [peer, client] = [new Peer(cluster), saslClient(as('alice'), PORTS)]
    await peer.call(Api.saslHandshake, { mechanism: 'SCRAM-SHA-256' })
    const challenge = await peer.call(Api.saslAuthenticate, { authBytes: client.first() })
    for (const mechanism of [2, 1]) {
      await alter(admin, { upsertions: [await upsertion(as('alice', 'new'), { mechanism })] })
    }
    const authBytes = must(await client.next(challenge.authBytes), 'proof')
    expect((await peer.call(Api.saslAuthenticate, { authBytes })).errorCode).toBe(58)
    expect(await admits(cluster, plain('alice'))).toBe(false)
    await remove(admin, 'alice', 1)
    expect(await admits(cluster, plain('alice', 'new'))).toBe(true)
  }),
)

test(
  'The last usable credential of the super users cannot be deleted',
  secured({ settings: { 'sasl.enabled.mechanisms': 'SCRAM-SHA-256' } }, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const deletions = [{ name: 'admin', mechanism: 1 }]
    const { results } = await admin.call(Api.alterUserScramCredentials, { deletions })
    expect(results[0]?.errorMessage).toContain('another member of super.users first')
    await alter(admin, { upsertions: [await upsertion(as('root'))] })
    const root = await logIn(cluster, as('root'))
    const race = await Promise.all([remove(admin, 'root', 1), remove(root, 'admin', 1)])
    // The first deletion revokes the author of the second.
    expect(race.sort()).toEqual(['CLUSTER_AUTHORIZATION_FAILED', 'NONE'])
  }),
)

test(
  'Deceptive names are refused, and other Unicode names stay distinct',
  secured({}, async (cluster) => {
    const admin = await logIn(cluster, as('admin'))
    const item = await upsertion(as('admin'))
    const hidden = Array.from('\0\n\r\x1b\x85\xa0\xad\u200b\u202e\u2028\u3164\ufe0f\ufeff\ufffd ')
    const names = [
      ...hidden.map((mark) => `${mark}admin`),
      '\uff41dmin',
      'e\u0301',
      '',
      '*',
      'ANONYMOUS',
      'a'.repeat(256),
    ]
    for (const name of names) {
      expect(await alter(admin, { upsertions: [{ ...item, name }] })).toBe(
        'UNACCEPTABLE_CREDENTIAL',
      )
      expect(await admits(cluster, as(name, 'admin-secret'))).toBe(false)
    }
    expect(JSON.stringify(cluster.logged('authentication failed'))).not.toContain('dmin')
    for (const name of ['\u0430dmin', 'Admin', 'User:admin', '用户 🙂', 'a=2C,b', '__proto__']) {
      expect(await alter(admin, { upsertions: [await upsertion(as(name))] })).toBe('NONE')
      expect(await remove(await logIn(cluster, as(name)), 'bob', 1)).toBe(
        'CLUSTER_AUTHORIZATION_FAILED',
      )
    }
  }),
)

test(
  'Initial credentials apply once per cluster, and a new line resets a password',
  secured({ brokers: 3 }, async (cluster) => {
    const admin = await logIn(cluster, as('admin'), 2)
    await remove(admin, 'bob', 1)
    await remove(admin, 'bob', 2)
    await alter(admin, { upsertions: [await upsertion(as('admin', 'lost'))] })
    const decoy = await saltingOf(cluster, 'nobody')
    for (const machine of cluster.machines) machine.powerCut()
    await cluster.startAll()
    for (const broker of [1, 2, 3]) {
      expect(await admits(cluster, plain('bob'), broker)).toBe(false)
      expect(await admits(cluster, as('admin', 'lost'), broker)).toBe(true)
      expect(await saltingOf(cluster, 'nobody', broker)).toEqual(decoy)
    }
    const file = USERS_FILE + (await linesOf('admin', 'found'))
    const machine = cluster.machine(3)
    await machine.stop()
    machine.brokerOptions = { initialCredentials: parseInitialCredentials(PORTS.hashing, file) }
    await machine.start()
    expect(await admits(cluster, as('admin', 'found'))).toBe(true)
    expect(await admits(cluster, as('admin', 'lost'))).toBe(false)
    expect(await admits(cluster, as('bob'))).toBe(false)
  }),
)

test(
  'Initial credentials wait for the feature level',
  secured({ brokers: 3, settings: { 'auto.feature.upgrade.enable': 'false' } }, async (cluster) => {
    await cluster.sleep(2000)
    expect(await admits(cluster, as('admin'))).toBe(false)
    expect(cluster.logged('cannot apply initial credentials')).toHaveLength(3)
    const { controller } = cluster.machine(1).broker.member
    await controller.updateFeatures([{ name: 'stratalog.version', level: 2 }], false)
    await cluster.until(() => admits(cluster, as('admin')), 2000)
  }),
)

test(
  'Decoys imitate each style of credential in use',
  secured({}, async (cluster) => {
    const styles = async () => {
      const names = Array.from({ length: 30 }, (_, i) => `nobody${i}`)
      const decoys = await Promise.all(names.map((name) => saltingOf(cluster, name)))
      expect(new Set(decoys.map(({ salt }) => salt)).size).toBe(names.length)
      return new Set(
        decoys.map(
          ({ salt, iterations }) =>
            `${iterations} ${/^[0-9a-z]{22,26}$/.test(salt) ? 'text' : salt.length}`,
        ),
      )
    }
    const admin = await logIn(cluster, as('admin'))
    const java = { iterations: 8192, salt: utf8('1k3v9x0q7m2c8z5b4n6w1r0t9y') }
    await alter(admin, { upsertions: [await upsertion(as('carol'), java)] })
    expect(await styles()).toEqual(new Set(['4096 32', '8192 text']))
    await remove(admin, 'carol', 1)
    expect(await styles()).toEqual(new Set(['4096 32']))
  }),
)

test('parseInitialCredentials() names an invalid line and does not quote it', () => {
  const parse = (file: string) => parseInitialCredentials(PORTS.hashing, file)
  expect(parse(`\uFEFF# users\n${USERS_FILE.replaceAll('\n', '\r\n')}`)).toEqual(parse(USERS_FILE))
  const edits = [
    ['$4096', '$1'],
    ['-256', '-512'],
    [' admin', ' *'],
  ] as const
  for (const file of [
    'admin=hunter2',
    ...edits.map(([from, to]) => USERS_FILE.replace(from, to)),
  ]) {
    expect(() => parse(`\n${file}`)).toThrow(/^Cannot use line 2 of sasl\.initial[^=]*$/)
  }
})
