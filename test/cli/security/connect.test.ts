// Tests how client commands connect to a secure broker, and what they say when they cannot.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { createServer } from 'node:tls'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { metadata } from '../../../src/manage/client/apis.ts'
import { BrokerConnection } from '../../../src/kafka-connection/connection.ts'
import { dialerOf } from '../../../src/manage/client/dialer.ts'
import { resolveTarget } from '../../../src/cli/profile.ts'
import {
  type CertificateRequest,
  issueCertificate,
} from '../../../src/manage/secure/certificates.ts'
import { SecureFixture } from './fixture.ts'

const HOUR_MS = 3_600_000
const SESSION_MS = 2000
/** The distance of each listener's port from the first. */
const [SASL, PLAINTEXT, SHORT, CLOSED, MTLS, HTTPS] = [0, 1, 2, 3, 200, 300]
const CA = '--tls-ca ~/secure/ca.crt'
const ADMIN = '--user admin --password-file ~/secure/admin/password'

const stage = new SecureFixture()
const at = (offset: number): string => `127.0.0.1:${stage.port + offset}`

async function issue(by: string, changes: Partial<CertificateRequest>): Promise<string> {
  const path = `secure/authority/${by}-ca`
  const validity = { notBeforeMs: Date.now() - 2 * HOUR_MS, notAfterMs: Date.now() + 2 * HOUR_MS }
  const { cert, key } = await issueCertificate(
    { commonName: 'admin', hosts: ['127.0.0.1'], ...validity, ...changes },
    { cert: stage.read(`${path}.crt`), key: stage.read(`${path}.key`) },
  )
  return key + cert
}

beforeAll(async () => {
  await stage.init()
  const { publicKey, privateKey } = await generateKeyPair('ES256')
  const token = new SignJWT({ sub: 'admin', iss: 'test', aud: 'kafka' })
    .setProtectedHeader({ alg: 'ES256', kid: 'k' })
    .setIssuedAt()
    .setExpirationTime('1h')
  stage.write('jwks', JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'k' }] }))
  stage.write('jwt', await token.sign(privateKey))
  stage.write('wrong', 'hunter2\n')
  stage.write('empty', '')
  stage.write('windows', `\ufeff${stage.read('secure/admin/password').trim()}\r\n`)
  stage.write('good.pem', await issue('client', {}))
  stage.write('foreign.pem', await issue('broker', {}))
  stage.write('expired.pem', await issue('client', { notAfterMs: Date.now() - HOUR_MS }))
  const listeners = Object.entries({ SASL_SSL: SASL, PLAINTEXT, SASL_PLAINTEXT: SHORT, SSL: MTLS })
    .map(([name, offset]) => `${name}://${at(offset)}`)
    .join()
  await stage.start({
    listeners,
    'advertised.listeners': listeners,
    'listener.name.sasl_plaintext.connections.max.reauth.ms': `${SESSION_MS}`,
    'listener.name.sasl_plaintext.sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': `file://${stage.path('jwks')}`,
    'sasl.oauthbearer.expected.issuer': 'test',
    'sasl.oauthbearer.expected.audience': 'kafka',
    'super.users.from.provider': 'true',
  })
})
afterAll(() => stage.close())

test.each([
  [SASL, `${CA} ${ADMIN}`],
  [SASL, `${CA} ${ADMIN} --mechanism scram-sha-512`],
  [SASL, `${CA} --user admin --password-file ~/windows`],
  [SHORT, `${ADMIN} --mechanism PLAIN`],
  [SHORT, '--token-file ~/jwt'],
  [MTLS, `${CA} --tls-cert ~/good.pem`],
])('port +%i accepts %s', async (port, flags) => {
  const line = `user list --profile= --bootstrap ${at(CLOSED)},${at(port)} ${flags}`
  expect(await stage.ok(line)).toContain('admin')
})

test.each([
  [SASL, '', 'uses TLS'],
  [SASL, '--tls', 'unknown CA'],
  [SASL, '--tls-ca ~/secure/broker-1/client-ca.crt', 'unknown CA'],
  [SASL, CA, 'pass --user and --password-file'],
  [SASL, `${CA} --user admin --password-file ~/wrong`, 'wrong user name or password'],
  [SASL, `${CA} --user nobody --password-file ~/wrong`, 'wrong user name or password'],
  [SASL, `${CA} ${ADMIN} --mechanism PLAIN`, 'use --mechanism SCRAM-SHA-256 or SCRAM-SHA-512'],
  [SASL, `${CA} --token-id x --token-file ~/wrong`, 'token is invalid'],
  [SHORT, '--token-file ~/wrong', 'token is invalid'],
  [SHORT, CA, 'omit the --tls options'],
  [PLAINTEXT, CA, 'omit the --tls options'],
  [PLAINTEXT, ADMIN, 'does not use SASL'],
  [PLAINTEXT, '', 'CLUSTER_AUTHORIZATION_FAILED'],
  [HTTPS, CA, 'speaks HTTP'],
  [MTLS, CA, 'pass --tls-cert'],
  [MTLS, `${CA} --tls-cert ~/foreign.pem`, 'trusts the CA of --tls-cert'],
  [MTLS, `${CA} --tls-cert ~/expired.pem`, 'is valid only from'],
  [MTLS, `${CA} --tls-cert ~/good.pem --tls-key ~/foreign.pem`, 'key of the certificate'],
  [MTLS, '--tls-key ~/good.pem', 'requires --tls-cert'],
  [SASL, '--tls-ca ~/wrong', 'takes a PEM certificate'],
  [SASL, '--user admin', '--user and --password-file'],
  [SASL, '--user admin --password-file hunter2', 'no such file'],
  [SASL, '--user admin --password=hunter2', 'unknown option'],
  [SASL, '--user admin --password-file ~/empty', 'on one line'],
  [SASL, '--user admin --password-file /dev/zero', 'larger than 1 MiB'],
])('port +%i with "%s" says: %s', async (port, flags, message) => {
  const error = await stage.fails(
    `user list --profile= --bootstrap ${at(CLOSED)},${at(port)} ${flags}`,
  )
  expect(error).toContain(message)
  expect(error).not.toContain('hunter2')
})

test.each([
  ['has expired', { notAfterMs: Date.now() - HOUR_MS }],
  ["is not valid yet; check this machine's clock", { notBeforeMs: Date.now() + HOUR_MS }],
  ['does not name 127.0.0.1', { hosts: ['other.example'] }],
])('a broker is refused if its certificate %s', async (message, changes) => {
  const pem = await issue('broker', changes)
  const server = createServer({ cert: pem, key: pem }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  expect(await stage.fails(`topic list --bootstrap :${port}`)).toContain(message)
})

test.each([
  ['hunter2', 'must be YAML'],
  ['user: "hunter2', 'must be YAML'],
  ['password: hunter2', "unknown key 'password'"],
  ['tls-ca:', "one value for 'tls-ca'"],
  ['tls: yes', 'takes true, false'],
])('the profile %j is refused', async (text, message) => {
  stage.write('profile', text)
  const error = await stage.fails(`topic list --profile ~/profile --bootstrap ${at(CLOSED)}`)
  expect(error).toContain(message)
  expect(error).not.toContain('hunter2')
})

test("another identity does not inherit the profile's login", async () => {
  expect(await stage.fails('topic list --user alice')).toContain('--user and --password-file')
  await stage.ok(`user list --tls-cert ~/good.pem --bootstrap ${at(MTLS)}`)
})

test('a connection re-authenticates with the current password and keeps requests in order', async () => {
  stage.write('rotating', stage.read('secure/admin/password'))
  const { security } = await resolveTarget({ user: 'admin', passwordFile: stage.path('rotating') })
  const address = { host: '127.0.0.1', port: stage.port + SHORT }
  const connection = new BrokerConnection(dialerOf(security), address)
  onTestFinished(() => connection.close())
  await connection.open()
  const call = (): Promise<unknown> => connection.call(metadata, { topics: [] })
  await call()
  await sleep(SESSION_MS + 100)
  const order: number[] = []
  await Promise.all([0, 1, 2].map((index) => call().then(() => order.push(index))))
  expect(order).toEqual([0, 1, 2])

  stage.write('rotating', 'changed')
  await sleep(SESSION_MS)
  await expect(call()).rejects.toThrow('wrong user name or password')
})
