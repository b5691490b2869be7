// Tests authentication with valid, forged, altered, misplaced and expired credentials.
import {
  SignJWT,
  base64url,
  exportJWK,
  exportSPKI,
  generateKeyPair,
  type CryptoKey,
  type JWK,
  type JWTPayload,
} from 'jose'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { ApiKeys } from '../../../edge/auth/api-keys.ts'
import { Auth, type RequestCredentials } from '../../../edge/auth/auth.ts'
import { JwtIssuers } from '../../../edge/auth/jwt.ts'
import { hasRight } from '../../../edge/auth/needs.ts'
import { UrlSigner } from '../../../edge/auth/signed-urls.ts'
import {
  isGranted,
  parseGrant,
  type Action,
  type Grant,
  type Principal,
} from '../../../edge/auth/permissions.ts'
import { StreamTokens } from '../../../edge/auth/stream-tokens.ts'
import { forbidden, problemOf, unauthenticated } from '../../../edge/problems.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'

const ISSUER = 'https://issuer.example'
const AUDIENCE = 'stratalog'
const KEY = 'sl_0123456789abcdefghijklmnopqrstuv'
const crypto = createCrypto()
const hex = (text: string): string =>
  Buffer.from(crypto.sha256(new TextEncoder().encode(text))).toString('hex')
const grant = (text: string): Grant => parseGrant(text) ?? { action: 'read', topics: '' }

interface Pair {
  readonly publicKey: CryptoKey
  readonly privateKey: CryptoKey
}

let ours: Pair
let theirs: Pair
let rsa: Pair
let jwk: JWK
let auth: Auth
let streams: StreamTokens
const asked: string[] = []

const CLAIMS = { scope: 'read:orders write:orders openid', sub: 'ada' }

const signed = (
  options: {
    readonly key?: CryptoKey | Uint8Array
    readonly header?: Record<string, unknown>
    readonly claims?: JWTPayload
    readonly without?: string
  } = {},
): Promise<string> => {
  const now = Math.floor(Date.now() / 1000)
  const claims: JWTPayload = {
    iss: ISSUER,
    aud: AUDIENCE,
    iat: now,
    exp: now + 600,
    ...CLAIMS,
    ...options.claims,
  }
  const { without = '' } = options
  const kept = Object.entries(claims).filter(([name]) => name !== without)
  const header = { alg: 'ES256', kid: 'one', ...options.header }
  return new SignJWT(Object.fromEntries(kept))
    .setProtectedHeader(header)
    .sign(options.key ?? ours.privateKey)
}

const asking = (
  headers: Record<string, string>,
  urlToken: string | null = null,
): RequestCredentials => {
  return {
    header: (name) => headers[name] ?? null,
    urlToken,
    signedUrl: null,
    host: '',
    certificate: null,
  }
}

const bearer = (token: string): RequestCredentials => asking({ authorization: `Bearer ${token}` })

async function authorize(
  how: RequestCredentials,
  need: Exclude<Action, 'admin'>,
  topic: string,
): Promise<Principal> {
  const principal = await auth.authenticate(how)
  if (typeof principal === 'string') throw unauthenticated()
  const identity = { principal: principal.user, host: '' }
  if (hasRight(null, { principal, identity }, need, topic)) return principal
  throw forbidden(need)
}

const refusal = async (attempt: Promise<unknown>): Promise<number> => {
  try {
    await attempt
    return 200
  } catch (error) {
    return problemOf(error)?.status ?? 500
  }
}

beforeAll(async () => {
  ours = await generateKeyPair('ES256', { extractable: true })
  theirs = await generateKeyPair('ES256', { extractable: true })
  rsa = await generateKeyPair('RS256', { extractable: true })
  jwk = { ...(await exportJWK(ours.publicKey)), kid: 'one', alg: 'ES256', use: 'sig' }
  const rsaJwk = { ...(await exportJWK(rsa.publicKey)), kid: 'rsa' }
  const secret = new Uint8Array(32).fill(7)
  streams = new StreamTokens(secret)
  auth = new Auth({
    keys: new ApiKeys(crypto, [
      { name: 'robot', sha256: hex(KEY).toUpperCase(), grants: [grant('write:logs.*')] },
    ]),
    issuers: new JwtIssuers(
      [
        { issuer: ISSUER, audience: AUDIENCE, algorithm: 'ES256', keys: { keys: [jwk] } },
        {
          issuer: 'https://rsa.example',
          audience: AUDIENCE,
          algorithm: 'RS256',
          keys: { keys: [rsaJwk] },
        },
        {
          issuer: 'https://remote.example',
          audience: AUDIENCE,
          algorithm: 'ES256',
          keys: 'https://remote.example/jwks',
        },
      ],
      {
        clock: createClock(),
        fetch: (url) => {
          asked.push(url)
          return Promise.resolve(Response.json({ keys: [jwk] }))
        },
      },
    ),
    signers: { tokens: streams, urls: new UrlSigner(secret, createClock()) },
  })
})

describe('Auth accepts', () => {
  it('an API key in either header, limited to its grants', async () => {
    for (const how of [bearer(KEY), asking({ 'x-api-key': KEY })]) {
      expect(await authorize(how, 'write', 'logs.web')).toMatchObject({ name: 'robot' })
      expect(await refusal(authorize(how, 'read', 'logs.web'))).toBe(403)
      expect(await refusal(authorize(how, 'write', 'orders'))).toBe(403)
    }
  })

  it('an issuer token, with local or remote keys', async () => {
    const token = await signed()
    expect(await authorize(bearer(token), 'read', 'orders')).toMatchObject({
      name: `ada of ${ISSUER}`,
    })
    const remote = await signed({ claims: { iss: 'https://remote.example' } })
    expect(await refusal(authorize(bearer(remote), 'write', 'orders'))).toBe(200)
    expect(asked).toEqual(['https://remote.example/jwks'])
  })

  it('a delegated token, which is read-only in a URL', async () => {
    const grants = ['read:orders', 'write:orders'].map(grant)
    const token = await streams.issue('ada', grants, 60, null)
    for (const [how, writes] of [
      [asking({}, token), 403],
      [bearer(token), 200],
    ] as const) {
      expect(await refusal(authorize(how, 'read', 'orders'))).toBe(200)
      expect(await refusal(authorize(how, 'write', 'orders'))).toBe(writes)
      expect(await refusal(authorize(how, 'read', 'payments'))).toBe(403)
      expect(await auth.authenticate(how)).toMatchObject({
        name: 'ada',
        mechanism: 'gateway-token',
      })
    }
  })
})

describe('Auth rejects', () => {
  const part = (value: unknown): string => base64url.encode(JSON.stringify(value))
  const now = (): number => Math.floor(Date.now() / 1000)

  /** Invalid bearer tokens, by name. */
  const FORGED: Readonly<Record<string, () => string | Promise<string>>> = {
    'no token': () => '',
    'words that are no token': () => 'hello',
    'three dots': () => '...',
    'a key that is nobody’s': () => KEY.replace('0', '1'),
    'the hash of a key': () => hex(KEY),
    'a key with something behind it': () => `${KEY}0`,
    'the beginning of a key': () => KEY.slice(0, -1),
    'alg none': () => `${part({ alg: 'none' })}.${part({ ...CLAIMS, iss: ISSUER })}.`,
    'alg NONE': () => `${part({ alg: 'NONE' })}.${part({ ...CLAIMS, iss: ISSUER })}.`,
    'alg none with the signature of another token': async () => {
      const [, , signature = ''] = (await signed()).split('.')
      return `${part({ alg: 'none' })}.${part({ ...CLAIMS, iss: ISSUER })}.${signature}`
    },
    'no alg': () => `${part({})}.${part({ ...CLAIMS, iss: ISSUER })}.AAAA`,
    'a signature that is missing': async () => (await signed()).replace(/[^.]*$/, ''),
    'a signature of zeros': async () =>
      (await signed()).replace(/[^.]*$/, base64url.encode(new Uint8Array(64))),
    'a signature that is cut': async () => (await signed()).slice(0, -4),
    'a signature that is longer': async () => `${await signed()}AAAA`,
    'a fourth part': async () => `${await signed()}.AAAA`,
    'another key': () => signed({ key: theirs.privateKey }),
    'another key under the same kid': () =>
      signed({ key: theirs.privateKey, header: { kid: 'one' } }),
    'a kid that is unknown': () => signed({ header: { kid: 'two' } }),
    'a kid that is a path': () =>
      signed({ key: theirs.privateKey, header: { kid: '../../../../dev/null' } }),
    'a kid that is SQL': () => signed({ key: theirs.privateKey, header: { kid: "' OR 1=1" } }),
    'a kid of the prototype': () =>
      signed({ key: theirs.privateKey, header: { kid: '__proto__' } }),
    'its own key in the header': async () =>
      signed({ key: theirs.privateKey, header: { jwk: await exportJWK(theirs.publicKey) } }),
    'its own key elsewhere (jku)': () =>
      signed({ key: theirs.privateKey, header: { jku: 'https://evil.example/jwks' } }),
    'its own certificate elsewhere (x5u)': () =>
      signed({ key: theirs.privateKey, header: { x5u: 'https://evil.example/cert' } }),
    'its own certificate (x5c)': () =>
      signed({ key: theirs.privateKey, header: { x5c: ['MIIB'] } }),
    'the public key as a secret (HS256)': async () => {
      const secret = new TextEncoder().encode(await exportSPKI(ours.publicKey))
      return signed({ key: secret, header: { alg: 'HS256' } })
    },
    'the public RSA key as a secret': async () => {
      const secret = new TextEncoder().encode(await exportSPKI(rsa.publicKey))
      const claims = { iss: 'https://rsa.example' }
      return signed({ key: secret, header: { alg: 'HS256', kid: 'rsa' }, claims })
    },
    'the JWK as a secret': () =>
      signed({ key: new TextEncoder().encode(JSON.stringify(jwk)), header: { alg: 'HS256' } }),
    'an empty secret': () => signed({ key: new Uint8Array(32), header: { alg: 'HS256' } }),
    'another algorithm than that of the issuer': async () => {
      const key = await generateKeyPair('RS256')
      return signed({ key: key.privateKey, header: { alg: 'RS256' } })
    },
    'the algorithm of another issuer': () =>
      signed({ key: rsa.privateKey, header: { alg: 'RS256', kid: 'rsa' } }),
    'the key of one issuer for another': () => signed({ claims: { iss: 'https://rsa.example' } }),
    'critical headers that nobody knows': async () => {
      const [, payload = '', signature = ''] = (await signed()).split('.')
      return `${part({ alg: 'ES256', kid: 'one', crit: ['x'], x: 1 })}.${payload}.${signature}`
    },
    'an unencoded payload (b64)': async () => {
      const [, payload = '', signature = ''] = (await signed()).split('.')
      const header = { alg: 'ES256', kid: 'one', crit: ['b64'], b64: false }
      return `${part(header)}.${payload}.${signature}`
    },
    'a payload that was altered': async () => {
      const [header = '', payload = '', signature = ''] = (await signed()).split('.')
      const claims = JSON.parse(Buffer.from(payload, 'base64url').toString()) as JWTPayload
      return `${header}.${part({ ...claims, scope: 'admin:*' })}.${signature}`
    },
    'a payload that is no JSON': async () => {
      const [header = '', , signature = ''] = (await signed()).split('.')
      return `${header}.${base64url.encode('{')}.${signature}`
    },
    'a payload that is an array': async () => {
      const [header = '', , signature = ''] = (await signed()).split('.')
      return `${header}.${part([])}.${signature}`
    },
    'an issuer that is unknown': () => signed({ claims: { iss: 'https://evil.example' } }),
    'an issuer that only begins like one': () => signed({ claims: { iss: `${ISSUER}.evil` } }),
    'an issuer with a slash more': () => signed({ claims: { iss: `${ISSUER}/` } }),
    'no issuer': () => signed({ without: 'iss' }),
    'the issuer __proto__': () => signed({ claims: { iss: '__proto__' } }),
    'another audience': () => signed({ claims: { aud: 'billing' } }),
    'other audiences': () => signed({ claims: { aud: ['billing', 'mail'] } }),
    'no audience': () => signed({ without: 'aud' }),
    'the audience of stream tokens': () => signed({ claims: { aud: 'stratalog:stream' } }),
    'a token that is out of date': () => signed({ claims: { exp: now() - 60 } }),
    'a token without an end': () => signed({ without: 'exp' }),
    'an end that is text': () => signed({ claims: { exp: 'never' as unknown as number } }),
    'a token of tomorrow (nbf)': () => signed({ claims: { nbf: now() + 3600 } }),
    'a token made tomorrow (iat)': () => signed({ claims: { iat: now() + 3600 } }),
    'a token that is a week old': () => signed({ claims: { iat: now() - 604_800 } }),
    'a token without its time': () => signed({ without: 'iat' }),
    nobody: () => signed({ without: 'sub' }),
    'an empty name': () => signed({ claims: { sub: '' } }),
    'a token that is far too long': () => signed({ claims: { junk: 'x'.repeat(25_000) } }),
  }

  it.each(Object.keys(FORGED))('%s', async (name) => {
    const token = (await FORGED[name]?.()) ?? ''
    expect(await refusal(authorize(bearer(token), 'read', 'orders'))).toBe(401)
  })

  it('misplaced, multiple or missing credentials', async () => {
    const token = await signed()
    const stream = await streams.issue('ada', [grant('read:orders')], 60, null)
    const wrong: RequestCredentials[] = [
      asking({}),
      asking({ authorization: `Basic ${btoa(`x:${KEY}`)}` }),
      asking({ authorization: token }),
      asking({ authorization: `Bearer  ${token}` }),
      asking({ authorization: `Bearer ${token}, Bearer ${token}` }),
      asking({ 'x-api-key': token }),
      asking({ 'x-api-key': '' }),
      asking({ authorization: `Bearer ${token}`, 'x-api-key': KEY }),
      asking({ authorization: `Bearer ${token}` }, stream),
      asking({}, token),
      asking({}, KEY),
      asking({}, ''),
    ]
    for (const one of wrong) expect(await refusal(authorize(one, 'read', 'orders'))).toBe(401)
  })

  it('stream tokens that are altered, of another secret, or out of date', async () => {
    const other = new StreamTokens(new Uint8Array(32).fill(8))
    const good = await streams.issue('ada', [grant('read:orders')], 60, null)
    const secret = new Uint8Array(32).fill(7)
    const claims = { scope: 'read:* write:*', sub: 'eve', aud: 'stratalog:stream' }
    const made = (header: object, more: JWTPayload): Promise<string> =>
      new SignJWT({ ...claims, iat: now(), exp: now() + 60, ...more })
        .setProtectedHeader({ alg: 'HS256', typ: 'stream+jwt', ...header })
        .sign(secret)
    const wrong = [
      await other.issue('ada', [grant('read:orders')], 60, null),
      good.slice(0, -2),
      await made({ typ: 'JWT' }, {}),
      await made({}, { exp: now() - 5 }),
      await made({}, { aud: 'stratalog' }),
      await made({}, { iat: now() - 7_200 }),
    ]
    for (const one of wrong) {
      expect(await refusal(authorize(asking({}, one), 'read', 'orders'))).toBe(401)
    }
    const wide = await made({}, {})
    expect(await refusal(authorize(asking({}, wide), 'write', 'orders'))).toBe(403)
  })

  it('secrets that could be guessed', () => {
    expect(() => new StreamTokens(new Uint8Array(31))).toThrow('32 bytes')
  })
})

describe('isGranted()', () => {
  it('allows only the granted access', () => {
    const ada = ['read:orders', 'write:logs.*', 'admin:*'].map(grant)
    expect(isGranted(ada, 'read', 'orders')).toBe(true)
    expect(isGranted(ada, 'write', 'logs.')).toBe(true)
    expect(isGranted(ada, 'admin', 'anything')).toBe(true)
    for (const [action, topic] of [
      ['read', 'orders2'],
      ['read', 'order'],
      ['read', 'ORDERS'],
      ['write', 'orders'],
      ['write', 'logs'],
      ['write', 'logsx'],
      ['write', 'logs.*'],
      ['read', '*'],
    ] as const) {
      expect(isGranted(ada, action, topic), `${action} ${topic}`).toBe(false)
    }
  })

  it('parses only well-formed grants', () => {
    for (const text of ['read', 'read:', 'read:a b', 'READ:a', 'read:a*b', 'own:a', ' read:a']) {
      expect(parseGrant(text), text).toBeNull()
    }
  })
})

it('reports an unreachable issuer instead of an invalid token', async () => {
  const token = await signed()
  const issuer = { issuer: ISSUER, audience: AUDIENCE, algorithm: 'ES256' } as const
  const keys = `${ISSUER}/jwks`
  const closed = vi.fn()
  for (const fetch of [
    () => Promise.reject(new TypeError('fetch failed')),
    async () => new Response(new ReadableStream({ cancel: closed }), { status: 502 }),
  ]) {
    const issuers = new JwtIssuers([{ ...issuer, keys }], { fetch, clock: createClock() })
    const auth = new Auth({ keys: new ApiKeys(crypto, []), issuers, signers: null })
    expect(await refusal(auth.authenticate(bearer(token)))).toBe(503)
    expect(await refusal(auth.authenticate(bearer(`${token.slice(0, -9)}`)))).toBe(503)
  }
  expect(closed).toHaveBeenCalledTimes(2)
})
