// A provider's names and groups, at a broker and a gateway whose auth file lists the same issuer.
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { basic, bearer, statusOf, type Credentials } from '../../edge/secured/fixture.ts'
import { CLAIMS } from '../sasl/issuer.ts'
import { Fixture, authFor, tokensOf } from './fixture.ts'

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 })
const POLL = { interval: 100, timeout: 20_000 }
const PATH = '/v1/topics/t/partitions/0/records'
const site = new Fixture()

const as = (claims: object) => bearer(tokensOf({ email: 'ada@shop.test', ...claims })[0])
const deny = (role: string) =>
  site.stage.ok(`acl create --deny-principal Role:${role} --operation Read --topic t`)

async function expectStatus(who: Credentials, status: number, path = PATH): Promise<void> {
  for (const at of [0, 'gateway'] as const)
    await vi.waitFor(
      async () => expect(await statusOf(site.door(at)(who, `GET ${path}`))).toBe(status),
      POLL,
    )
}

async function signedBy(who: Credentials): Promise<string> {
  const signed = await site.door(0)(who, 'POST /v1/links', { path: PATH, ttlSeconds: 600 })
  return ((await signed.json()) as { url: string }).url.replace(/.*?\/v1/, '/v1')
}

async function audited(flags: string, ...entries: RegExp[]): Promise<void> {
  for (const entry of entries)
    await expect.poll(() => site.stage.ok(`audit show ${flags}`), POLL).toMatch(entry)
}

function listIssuer(fields: object): void {
  const auth = authFor([])
  const same = { issuer: CLAIMS.iss, audience: [CLAIMS.aud, 'console'], groupsClaim: undefined }
  const issuers = [{ ...auth.issuers[0], ...same, ...fields }]
  site.stage.write('auth.yaml', JSON.stringify({ ...auth, issuers }))
}

beforeAll(async () => {
  await site.open([], { 'sasl.oauthbearer.sub.claim.name': 'email' })
  await site.stage.ok('topic create t --partitions 1')
  await site.stage.ok('acl grant User:* --operation Read --topic t')
  await site.stage.ok('acl grant Role:shop --operation Read --topic t')
  listIssuer({})
  // Only the file accepts this audience, whose tokens keep their own subject claim.
  await expectStatus(as({ aud: 'console', email: undefined }), 200)
})
afterAll(() => site.close())

test("An entry for the brokers' issuer evades no deny and no revocation", async () => {
  await deny('/contractors')
  await expectStatus(as({ groups: ['/contractors'] }), 403)
  await expectStatus(as({ groups: ['/contractors'], aud: 'console' }), 403)
  await site.stage.ok('user revoke eve@shop.test')
  await expectStatus(as({ email: 'eve@shop.test' }), 401)
})

test("A revocation of the brokers' name also ends the tokens of another audience", async () => {
  const who = as({ email: 'max@shop.test', aud: 'console' })
  const url = await signedBy(who)
  await expectStatus({}, 200, url)
  await site.stage.ok('user revoke max@shop.test')
  await expectStatus(who, 401)
  await expectStatus({}, 401, url)
})

test.each([0, 'gateway'] as const)('The audit log has the logins at %s', async (at) => {
  const logIn = (claims: object) =>
    statusOf(site.door(at)(as({ aud: 'console', sub: `at-${at}`, ...claims }), 'GET /v1/session'))
  expect(await logIn({})).toBe(200)
  await site.stage.ok(`user revoke at-${at}`)
  await expect.poll(() => logIn({}), POLL).toBe(401)
  for (const claims of [{ hasgroups: true }, { exp: 1 }]) expect(await logIn(claims)).toBe(401)
  await audited(`--principal at-${at}`, /allowed Authenticate.*issuer.test/, /user is revoked/)
  const listener = at === 0 ? '"HTTP"' : 'HTTP via'
  await audited('--json', RegExp(`${listener}.*left out`), RegExp(`${listener}.*token expired`))
})

test('The audit log follows a user from her token to her attempts after a deletion', async () => {
  await site.stage.ok('user create tom --save-password ~/tom')
  const created = await site.stage.ok('token create --json --user tom --password-file ~/tom')
  const { id, hmac } = JSON.parse(created) as Record<'id' | 'hmac', string>
  await expectStatus({}, 200, await signedBy(basic(id, hmac)))
  await audited('--json', RegExp(`"link","tokenId":"${id}"`))
  await statusOf(site.door(0)(site.admin, 'DELETE /v1/admin/users/tom'))
  await audited('--resource User:tom', /"revoked":true/)
  await expectStatus(basic('tom'), 401)
  await audited('--refused --principal User:tom', /user is revoked/)
})

test('Links and audit entries name only groups with ACLs, and a later deny holds', async () => {
  const who = as({ groups: ['layoffs', 'shop'] })
  const url = await signedBy(who)
  expect(String(Buffer.from(url.replace(/.*\./, ''), 'base64url'))).toContain('"roles":["shop"]')
  await expectStatus({}, 200, url)
  await expect.poll(() => site.stage.ok('audit show --json'), POLL).toContain('Read; groups: shop"')
  await deny('layoffs')
  await expectStatus({}, 401, url)
})

test.each(['subjectClaim', 'groupsClaim'])('An entry with another %s refuses', async (field) => {
  listIssuer({ [field]: 'sub' })
  const answer = async () => (await site.door('gateway')(as({}), `GET ${PATH}`)).text()
  await expect.poll(answer, POLL).toContain(`${field} must be`)
})
