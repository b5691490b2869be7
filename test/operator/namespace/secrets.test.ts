// The Secrets of users: their keys, their owners, and revocations.
import { execFileSync, spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { needSecret } from '../../../infra/operator/cluster/keys.ts'
import { core, secretData, secretText } from '../../../infra/operator/kube.ts'
import { resource, rule } from '../../cli/apply/samples.ts'
import { isolateBroker } from '../../cli/apply/unconfirmed.ts'
import {
  create,
  get,
  inCluster,
  kube,
  logsIn,
  named,
  pass,
  settled,
  stage,
  useFixture,
  verdict,
  warnings,
} from './fixture.ts'

useFixture()

const TLS = { authentication: { type: 'tls' } }
/** Makes a certificate of one year due. */
const RENEWS = { authentication: { type: 'tls', validityDays: 800, renewalDays: 400 } }
const grants = (topic: string) => ({
  authorization: { type: 'simple', acls: [rule(topic, 'Read')] },
})
const text = async (name: string, key: string) => secretText(await get('Secret', name), key)

/** Runs a tool on the files of a Secret. */
async function inspect(name: string, line: string): Promise<string> {
  for (const [key, value] of Object.entries((await needSecret(kube, name)).data ?? {}))
    stage.write(key, Buffer.from(value, 'base64'))
  const [tool = '', ...words] = line.split(' ')
  return execFileSync(tool, words, { cwd: stage.folder, encoding: 'utf8' })
}

test('user.p12 follows the certificate, and its password and foreign keys stay', async () => {
  const check = async (): Promise<Readonly<Record<string, string>>> => {
    await settled()
    const pem = await inspect(
      'app',
      'openssl pkcs12 -in user.p12 -passin file:user.password -noenc',
    )
    for (const key of ['user.crt', 'user.key']) expect(pem).toContain(await text('app', key))
    return (await needSecret(kube, 'app')).data ?? {}
  }
  await create('KafkaUser', 'app', TLS)
  expect(
    Object.keys(await check())
      .sort()
      .join(),
  ).toBe('ca.crt,user.crt,user.key,user.p12,user.password')
  // The last release wrote no keystore.
  const data = { 'user.p12': null, 'user.password': null, theirs: 'eA==' }
  await kube.patch(named('Secret', 'app'), { data })
  const cert = btoa(await text('app', 'user.crt'))
  const upgraded = await check()
  expect(upgraded['user.crt']).toBe(cert)
  await kube.patch(named('KafkaUser', 'app'), { spec: RENEWS })
  const renewed = await check()
  expect(renewed['user.crt']).not.toBe(cert)
  expect(renewed).toMatchObject({ 'user.password': upgraded['user.password'], theirs: 'eA==' })
})

test('Java signs with the key of user.p12', async ({ skip }) => {
  skip(spawnSync('keytool').error !== undefined, 'needs Java; the lane java runs it')
  await create('KafkaUser', 'java', TLS)
  await settled()
  const line = 'keytool -certreq -alias java -keystore user.p12 -storepass:file user.password'
  expect(await inspect('java', line)).toContain('CERTIFICATE REQUEST')
})

test.each(['new', 'moved'])('a %s user who is made anew gets a Secret again', async (name) => {
  if (name === 'moved') {
    await stage.ok('user create moved')
    const login = 'org.apache.kafka.common.security.scram.ScramLoginModule required'
    const jaas = `${login} username="moved" password="earlier";`
    const data = secretData({ password: 'earlier', 'sasl.jaas.config': jaas })
    await kube.save({ ...named('Secret', name), data })
  }
  const user = await create('User', name)
  await settled()
  for (const object of [user, named('Secret', name)]) await kube.delete(object)
  await create('User', name)
  await settled()
  expect(await logsIn(name)).toBe(true)
})

test('a password stays if the last release has kept it without a Secret', async () => {
  await stage.ok('user create partner --save-password ~/partner')
  const owner = 'the resource User/partner'
  const claim = { type: 'user', name: 'partner', owner, parent: 'User/partner', isOwn: true }
  const input = [`${JSON.stringify([owner, 'user', 'partner'])}|${JSON.stringify(claim)}\n`]
  await stage.ok('produce __stratalog_apply --key-separator |', { input })
  await create('User', 'partner')
  await settled()
  await stage.ok('topic list --user partner --password-file ~/partner')
})

test('a revoked user gets no renewal and no certificate until it is admitted', async () => {
  await create('KafkaUser', 'barred', TLS)
  await settled()
  const before = await get('Secret', 'barred')
  await stage.ok('user revoke barred')
  await kube.patch(named('KafkaUser', 'barred'), { spec: RENEWS })
  await settled()
  expect(await get('Secret', 'barred')).toEqual(before)
  expect(await verdict('KafkaUser', 'barred')).toMatch(/^Failed: .*user admit User:barred/)
  await kube.delete(named('Secret', 'barred'))
  await settled()
  expect(await get('Secret', 'barred')).toBeNull()
  await stage.ok('user admit User:barred')
  await settled()
  expect(await text('barred', 'user.crt')).toContain('CERTIFICATE')
})

test('a revoked key is reported and stays until its Secret is deleted', async () => {
  await create('KafkaUser', 'leaked', { ...TLS, ...grants('payroll') })
  await settled()
  stage.write('leaked.crt', await text('leaked', 'user.crt'))
  await stage.ok('secure revoke ~/leaked.crt --profile ~/secure/admin/profile.yaml')
  await kube.patch(named('KafkaUser', 'leaked'), { spec: { ...RENEWS, ...grants('menu') } })
  expect(await settled()).not.toContain('payroll')
  expect(await text('leaked', 'user.crt')).toBe(stage.read('leaked.crt'))
  expect(await verdict('KafkaUser', 'leaked')).toMatch(/^Failed: Its key is revoked/)
  await kube.delete(named('Secret', 'leaked'))
  await settled()
  expect(await verdict('KafkaUser', 'leaked')).toBe('Ready: In sync')
})

test("a resource gets neither another user's name nor a copy of its Secret", async () => {
  await create('KafkaUser', 'holder', { ...TLS, ...grants('a') })
  await pass()
  const { data = {} } = await needSecret(kube, 'holder')
  const copy = await kube.save({ ...named('Secret', 'copy'), data })
  await create('KafkaUser', 'copy', TLS)
  await create('User', 'twin', { userName: 'holder', authentication: 'certificate', acls: [] })
  await settled()
  expect(await get('Secret', 'copy')).toEqual(copy)
  expect(await verdict('KafkaUser', 'copy')).toMatch(/^Failed/)
  expect(await get('Secret', 'twin')).toBeNull()
  expect(await verdict('KafkaUser', 'holder')).toBe('Ready: In sync')
})

test('a certificate ends with its resource, and a user of files gets none', async () => {
  const user = await create('KafkaUser', 'gone', TLS)
  await stage.ok('apply -', {
    input: [resource('User', 'filed', { authentication: 'certificate' })],
  })
  await create('KafkaUser', 'filed', TLS)
  await settled()
  expect(await get('Secret', 'filed')).toBeNull()
  await kube.delete(user)
  await settled()
  expect(await stage.ok('user revoked')).toContain('Certificate:gone')
  await create('KafkaUser', 'gone', TLS)
  await pass()
  expect(await warnings()).toContain('earlier certificates of gone work again')
  await stage.ok('user revoke Certificate:gone')
  await settled()
  expect(await verdict('KafkaUser', 'gone')).toMatch(/^Failed: .*user admit Certificate:gone/)
})

test('a user who can no longer be listed, or names another cluster, is reported', async () => {
  const user = await create('KafkaUser', 'stray', TLS)
  await settled()
  await pass({ strimzi: '' })
  expect(await warnings()).toContain('cannot be listed and keeps its access')
  await kube.patch(named('KafkaUser', 'stray'), {}, inCluster('kafka'))
  await pass()
  expect(await warnings()).toContain('KafkaUser/stray names another cluster')
  // Its status may now be Strimzi's, and still says Ready.
  const events = JSON.stringify(await kube.list(core('Event')))
  expect(events).toMatch(/"involvedObject":\{[^}]*"name":"stray"[^}]*}[^}]*keeps its access in log/)
  await kube.delete(user)
  await settled()
})

test("a provider's user reports its undeclared rights and its revocation", async () => {
  await create('User', 'outside', { authentication: 'external' })
  await stage.ok('acl grant outside --operation read --topic extra')
  await settled()
  expect(await verdict('User', 'outside')).toMatch(/^Ready: .*extra.* stays/)
  await stage.ok('user revoke outside')
  await settled()
  expect(await verdict('User', 'outside')).toMatch(/^Failed: .*revoked/)
})

test.each(['resource', 'command'])('a password that a %s revokes never returns', async (name) => {
  const user = await create('User', name)
  await pass()
  const leaked = await text(name, 'password')
  if (name === 'command') await stage.ok(`user revoke ${name}`)
  for (const revoked of [name === 'resource', false]) {
    await kube.patch(named('User', name), { spec: { revoked } })
    await pass()
  }
  await stage.ok(`user admit ${name} --password-only`)
  await settled()
  expect(await text(name, 'password')).not.toBe(leaked)
  expect(await logsIn(name)).toBe(true)
  await kube.delete(user)
})

test('a name that the brokers would escape gets no certificate', async () => {
  await create('User', 'plus', { userName: 'ann+ci', authentication: 'certificate' })
  await pass()
  expect(await verdict('User', 'plus')).toMatch(/^Failed/)
  expect(await get('Secret', 'plus')).toBeNull()
})

test("a user's deletion names the broker that it has not reached", async () => {
  const user = await create('User', 'reached')
  await pass()
  isolateBroker()
  await kube.delete(user)
  await pass()
  expect(await warnings()).toContain('user reached: broker 3 did not confirm')
})

test('a certificate that replaces a deleted one warns of that', async () => {
  const user = await create('KafkaUser', 'swapped', TLS)
  await settled()
  expect(await warnings()).not.toContain('swapped')
  // No pass sees the deletion, as with `kubectl replace --force`.
  for (const one of [user, named('Secret', 'swapped')]) await kube.delete(one)
  await create('KafkaUser', 'swapped', TLS)
  await settled()
  expect(await warnings()).toContain('earlier certificates of swapped still work')
})

test("the deletion of a provider's user names its tokens", async () => {
  const user = await create('User', 'tokened', { authentication: 'external' })
  await pass()
  await kube.delete(user)
  await settled()
  expect(await warnings()).toContain('stratalog user revoke tokened')
})

test('a deletion that no pass can apply is reported on the cluster', async () => {
  const user = await create('User', 'stalled')
  await pass()
  await stage.ok('topic alter __stratalog_apply --config max.message.bytes=10')
  await kube.delete(user)
  await pass()
  expect(await stage.ok('user list')).toContain('stalled')
  expect(await warnings()).toContain('deleted users keep their access')
  await stage.ok('topic alter __stratalog_apply --config max.message.bytes=1000000')
  expect(await settled()).not.toContain('stalled')
})
