// Bearer tokens: invalid ones against the broker's and the gateway's use of the shared verifier,
// and the broker's cache of keys. No test here uses the network.
import { createHmac } from 'node:crypto'
import { expect, test, vi } from 'vitest'
import { JwtIssuers } from '../../../edge/auth/jwt.ts'
import { BearerTokens } from '../../../src/security/sasl/bearer-tokens.ts'
import { CLAIMS, NOW, part, signer } from './issuer.ts'

const [ec, rsa, weak, other] = [
  signer('ec'),
  signer('rsa', 2048),
  signer('weak', 1024),
  signer('other'),
]
const KEYS = [
  ec.jwk,
  rsa.jwk,
  weak.jwk,
  { ...other.jwk, kid: 'enc', use: 'enc' },
  { kty: 'oct', kid: 'oct', k: part('shared') },
]

function setUp(subjectClaim = 'sub', more = {}) {
  const state = { elapsedMs: 0, document: JSON.stringify({ keys: KEYS }) }
  const clock = { wallMs: () => NOW * 1000, monotonicMs: () => state.elapsedMs }
  const [read, log] = [vi.fn(async () => state.document), vi.fn()]
  const rules = { issuer: CLAIMS.iss, audiences: ['logs'], clockSkewSeconds: 30, subjectClaim }
  const tokens = new BearerTokens(
    { ...rules, ...more },
    { clock, read, telemetry: { log }, refreshMs: 60_000 },
  )
  const accepts = async (token: string) => (await tokens.check(token)).kind === 'accepted'
  return { state, clock, read, log, tokens, accepts }
}

function invalidTokens(): string[] {
  const valid = ec.token()
  const [head = '', body = '', signature = ''] = valid.split('.')
  const withClaim = (name: string, ...values: unknown[]) =>
    values.map((value) => ec.token({ [name]: value }))
  const withMac = (kid: string, key: string | Buffer): string => {
    const input = `${part({ alg: 'HS256', kid })}.${body}`
    return `${input}.${createHmac('sha256', key).update(input).digest('base64url')}`
  }
  return [
    // No signature.
    ...['none', 'None', 'NONE', '', null, ['ES256'], undefined].flatMap((alg) => [
      `${part({ alg, kid: 'ec' })}.${body}.`,
      ec.token({}, { alg }),
    ]),
    // A public or guessable key as an HMAC secret.
    ...[ec, rsa].flatMap(({ jwk, publicKey }) => [
      withMac(jwk.kid, publicKey.export({ type: 'spki', format: 'pem' })),
      withMac(jwk.kid, publicKey.export({ type: 'spki', format: 'der' })),
      withMac(jwk.kid, JSON.stringify(jwk)),
    ]),
    withMac('oct', 'shared'),
    withMac('../empty', ''),
    // A key of the sender's choice, or an unfit key.
    ...['ec', 'rsa', 'enc', 'other', undefined, '__proto__', "' OR 1=1", 7].map((kid) =>
      other.token({}, { kid }),
    ),
    ...[
      { jwk: other.jwk },
      { jku: `data:,${JSON.stringify({ keys: [other.jwk] })}` },
      { x5u: 'data:,' },
      { x5c: ['AAAA'] },
    ].map((fields) => other.token({}, fields)),
    weak.token(),
    rsa.token({}, { alg: 'PS256' }),
    ec.token({}, { alg: 'ES384' }),
    // Altered parts.
    `${head}.${part({ ...CLAIMS, sub: 'admin' })}.${signature}`,
    `${part({ alg: 'ES256' })}.${body}.${signature}`,
    ...['', 'A'.repeat(86), signature.slice(0, -4), `${signature}AAAA`].map(
      (text) => `${head}.${body}.${text}`,
    ),
    ec.signed(`${head}.${body}`, 'der'),
    // Other structures.
    ...['', '..', `${head}.${body}`, `${valid}.a.b`, `${valid}==`, ` ${valid}`, `${valid}\n`],
    JSON.stringify({ protected: head, payload: body, signature }),
    ...['null', '[]', '7', '{', ''].map((json) => ec.signed(`${head}.${part(json)}`)),
    ec.signed(`${head}.${part(`{"__proto__":${JSON.stringify(CLAIMS)}}`)}`),
    ec.signed(`${head}.${part(JSON.stringify(CLAIMS).replace(/"exp":\d+/, '"exp":1e999'))}`),
    ec.token({}, { crit: ['x'], x: 1 }),
    ec.token({}, { crit: ['b64'], b64: false }),
    ec.token({ padding: 'x'.repeat(25_000) }),
    // Wrong claims under a valid signature.
    ...withClaim('iss', undefined, '', `${CLAIMS.iss}/`, CLAIMS.iss.toUpperCase(), [CLAIMS.iss]),
    ...withClaim('aud', undefined, [], '*', 'log', 'logs other', ['other'], [['logs']]),
    ...withClaim('exp', undefined, null, 0, NOW - 30, String(CLAIMS.exp), [CLAIMS.exp]),
    ...withClaim('nbf', NOW + 31, '0'),
    ...withClaim('iat', NOW + 31, 'now'),
    ...withClaim(
      'sub',
      undefined,
      '',
      7,
      ['admin'],
      '*',
      'ANONYMOUS',
      'admin\n',
      'admin\u200b',
      '\ud800',
    ),
  ]
}

test('Brokers and gateways accept none of the invalid tokens', async () => {
  const { accepts, clock } = setUp()
  const trusted = { issuer: CLAIMS.iss, audience: 'logs', keys: { keys: KEYS } }
  const gateway = new JwtIssuers([{ ...trusted, algorithm: 'ES256' }], { fetch: vi.fn(), clock })
  const verdicts = async (token: string) => [
    await accepts(token),
    await gateway.verify(token).then((found) => found !== null && found.isUnbound !== true),
  ]
  for (const claims of [{}, { aud: ['x', 'logs'] }, { exp: NOW - 29 }, { nbf: NOW + 30 }]) {
    expect(await verdicts(ec.token(claims))).toEqual([true, true])
  }
  expect(await verdicts(rsa.token())).toEqual([true, false])
  // Version 0.1.0 accepted any subject, so only a secured cluster refuses a reserved one.
  expect(await gateway.verify(ec.token({ sub: 'ANONYMOUS' }))).toMatchObject({ isUnbound: true })
  const tokens = invalidTokens()
  expect(new Set(tokens).size).toBe(93)
  for (const token of tokens) expect(await verdicts(token), token).toEqual([false, false])
})

test('BearerTokens.check() returns the principal and expiry, or explains a clock error', async () => {
  const { tokens } = setUp('name')
  expect(await tokens.check(ec.token({ name: 'bob' }))).toMatchObject({
    principal: 'User:bob',
    expiresAtMs: CLAIMS.exp * 1000,
  })
  expect(await tokens.check(ec.token({ nbf: NOW + 90 }))).toMatchObject({
    reason: 'the token becomes valid in 90 s; check clocks',
  })
})

test('An unknown key triggers one reload, and a withdrawn key ends at the refresh', async () => {
  const { accepts, state, read } = setUp()
  const burst = async () =>
    new Set(await Promise.all(Array.from({ length: 20 }, () => accepts(other.token()))))
  expect(await burst()).toEqual(new Set([false]))
  state.document = JSON.stringify({ keys: [other.jwk] })
  state.elapsedMs += 5000
  expect(await burst()).toEqual(new Set([true]))
  expect(read).toHaveBeenCalledTimes(2)
  state.document = JSON.stringify({ keys: [] })
  state.elapsedMs += 60_000
  expect(await burst()).toEqual(new Set([false]))
})

test('Cached keys outlast an outage, and other keys get a retriable error', async () => {
  const { accepts, state, log } = setUp()
  await accepts(ec.token())
  state.document = '<html>'
  for (let round = 0; round < 2; round++) {
    state.elapsedMs += 60_000
    expect(await accepts(ec.token())).toBe(true)
    await expect(accepts(other.token())).rejects.toMatchObject({ kind: 'retry' })
  }
  expect(log).toHaveBeenCalledOnce()
})

test('BearerTokens.check() logs the first token without the groups claim', async () => {
  const { accepts, log } = setUp('sub', { groupsClaim: 'groups' })
  const counts = []
  for (const groups of [[], undefined, undefined]) {
    expect(await accepts(ec.token({ groups }))).toBe(true)
    counts.push(log.mock.calls.filter(([, text]) => text === 'token has no groups claim').length)
  }
  expect(counts).toEqual([0, 1, 1])
})
