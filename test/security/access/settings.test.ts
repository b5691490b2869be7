// The credentials that a broker accepts over HTTP, as its settings change.
import { appendFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import {
  basic,
  bearer,
  passwordOf,
  statusOf,
  type Credentials,
} from '../../edge/secured/fixture.ts'
import { CLAIMS } from '../sasl/issuer.ts'
import { Fixture, authFor, tokensOf } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const PATH = '/v1/topics/t/partitions/0/records'
const site = new Fixture()
const { stage } = site

const read = (who: Credentials, path = PATH) => statusOf(site.door(0)(who, `GET ${path}`))
const start = (settings: object) =>
  stage.start({ 'http.auth.file': stage.path('auth.yaml'), ...settings })

beforeAll(async () => {
  await stage.init()
  stage.write('auth.yaml', JSON.stringify(authFor([])))
  stage.write('new', 'the new password')
  await start({})
  await stage.ok('topic create t --partitions 1')
  await stage.ok('acl grant User:* --operation Read --topic t')
  for (const user of ['ann', 'bob']) {
    stage.write('old', passwordOf(user))
    await stage.ok(`user create ${user} --new-password-file ~/old`)
    const lines = await stage.ok(`secure credential ${user} --password-file ~/new`)
    appendFileSync(stage.path('secure/broker-1/credentials'), lines.replace(/SCRAM-SHA-512.*/, ''))
  }
  const lines = await stage.ok('secure credential cy --password-file ~/new')
  appendFileSync(stage.path('secure/broker-1/credentials'), lines.replace(/SCRAM-SHA-256.*/, ''))
  await stage.ok('user revoke bob')
  await start({ 'sasl.enabled.mechanisms': 'SCRAM-SHA-256' })
})
afterAll(() => site.close())

test('HTTP refuses the old password of a mechanism that no listener enables', async () => {
  expect([await read(basic('ann', 'the new password')), await read(basic('ann'))]).toEqual([
    200, 401,
  ])
})

test("HTTP accepts a user's only password, whatever its mechanism", async () => {
  expect(await read(basic('cy', 'the new password'))).toBe(200)
})

test('Initial credentials give a revoked user no password', async () => {
  expect(await read(basic('bob', 'the new password'))).toBe(401)
})

test("A password's signed URL ends when the brokers stop accepting passwords", async () => {
  const body = { path: PATH, ttlSeconds: 600 }
  const signed = await site.door(0)(basic('ann', 'the new password'), 'POST /v1/links', body)
  const url = ((await signed.json()) as { url: string }).url.replace(/.*?\/v1/, '/v1')
  expect(await read({}, url)).toBe(200)
  stage.write('jwks', JSON.stringify(authFor([]).issuers[0]?.keys))
  await start({
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'sasl.oauthbearer.jwks.endpoint.url': `file://${stage.path('jwks')}`,
    'sasl.oauthbearer.expected.issuer': CLAIMS.iss,
    'sasl.oauthbearer.expected.audience': CLAIMS.aud,
  })
  expect(await read({}, url)).toBe(401)
})

test("HTTP has the keys of Kafka's listener while the provider is down", async () => {
  stage.write('jwks', '')
  expect(await read(bearer(tokensOf({})[0]))).toBe(200)
})
