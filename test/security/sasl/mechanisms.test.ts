// The messages of each mechanism: RFC vectors, deviations of real clients, and invalid ones.
import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { createHashing } from '../../../src/platform/hashing.ts'
import type { Accepted, Challenge } from '../../../src/security/sasl/authenticator.ts'
import { rejected } from '../../../src/security/sasl/authenticator.ts'
import { scramClient } from '../../../src/security/sasl/client.ts'
import {
  bearerExchange,
  plainExchange,
  scramExchange,
} from '../../../src/security/sasl/mechanisms.ts'
import {
  SCRAM_MECHANISMS,
  credentialOf,
  escapeName,
  saltPassword,
  unescapeName,
  utf8,
} from '../../../src/security/sasl/scram.ts'

const hashing = createHashing()
const LOGIN = { user: 'user', password: 'pencil' }
const ACCEPTED: Accepted = {
  kind: 'accepted',
  principal: 'User:user',
  tokenId: null,
  expiresAtMs: Infinity,
}

const RFC_5802 = {
  mechanism: { name: 'SCRAM-SHA-1', code: 0, hash: 'sha1', keyBytes: 20 } as const,
  clientNonce: 'fyko+d2lbbFgONRv9qkxdawL',
  serverNonce: '3rfcNHYJY1ZVvWVs7j',
  salt: 'QSXCR+Q6sek8bf92',
  proof: 'v0X8v3Bz2T0CJGbJQyF0X+HI4Ts=',
  verifier: 'rmF9pqV8S7suAoZWja4dJRkFsKQ=',
}
const RFC_7677 = {
  mechanism: SCRAM_MECHANISMS[0],
  clientNonce: 'rOprNGfwEbeRWgbNEkqO',
  serverNonce: '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0',
  salt: 'W22ZaJ0SNY7soEsUEjb6gQ==',
  proof: 'dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=',
  verifier: '6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
}

/** Every name has the vector's credential, so only the message can cause a rejection. */
async function serverOf({ mechanism, salt, serverNonce }: typeof RFC_7677) {
  const salting = { salt: Buffer.from(salt, 'base64'), iterations: 4096 }
  const salted = await saltPassword(hashing, mechanism, LOGIN.password, salting)
  const keys = async () => credentialOf(hashing, mechanism, salted, salting)
  const verdict = (isValid: boolean) => (isValid ? ACCEPTED : rejected('wrong'))
  return scramExchange({
    hashing,
    mechanism,
    nonce: () => serverNonce,
    account: () => ({ ...salting, keys, verdict }),
  })
}

test.each([RFC_5802, RFC_7677])(
  'Both sides match the RFC vector of $mechanism.name',
  async (vector) => {
    const nonce = vector.clientNonce + vector.serverNonce
    const first = `n,,n=user,r=${vector.clientNonce}`
    const final = `c=biws,r=${nonce},p=${vector.proof}`
    const challenge = (await serverOf(vector))(first) as Challenge
    expect(challenge.message).toBe(`r=${nonce},s=${vector.salt},i=4096`)
    expect(await challenge.next(final)).toEqual({ ...ACCEPTED, message: `v=${vector.verifier}` })
    const client = scramClient(hashing, vector.mechanism, LOGIN, vector.clientNonce)
    expect(client.first()).toEqual(utf8(first))
    expect(await client.next(utf8(challenge.message))).toEqual(utf8(final))
    expect(await client.next(utf8(`v=${vector.verifier}`))).toBeNull()
  },
)

describe('The SCRAM server', async () => {
  const server = await serverOf({ ...RFC_7677, serverNonce: 'S' })
  const salted = pbkdf2Sync('pencil', Buffer.from(RFC_7677.salt, 'base64'), 4096, 32, 'sha256')
  const clientKey = createHmac('sha256', salted).update('Client Key').digest()
  const storedKey = createHash('sha256').update(clientKey).digest()
  const field = (proof: Uint8Array): string => `,p=${Buffer.from(proof).toString('base64')}`

  /** Signs the given messages correctly, independently of the code under test. */
  async function outcome({
    header = 'n,,',
    bare = 'n=user,r=C',
    final = 'c=biws,r=CS',
    key = clientKey,
    tail = field,
  }) {
    const challenge = server(header + bare) as Challenge
    const transcript = `${bare},${challenge.message},${final}`
    const signature = createHmac('sha256', storedKey).update(transcript).digest()
    const proof = key.map((byte, at) => byte ^ must(signature[at], 'byte'))
    return (await challenge.next(final + tail(proof))).kind
  }
  type Case = [string, Parameters<typeof outcome>[0]]

  test.each<Case>([
    ['the standard messages', {}],
    ['the repeated nonce of old librdkafka', { final: 'c=biws,r=CCS' }],
    ["Java's long extension names", { bare: 'n=user,r=C,tokenauth=false,other=x' }],
    ['a base64 nonce', { bare: 'n=user,r=a+/=', final: 'c=biws,r=a+/=S' }],
    ['an authorization id', { header: 'n,a=user,', final: `c=${btoa('n,a=user,')},r=CS` }],
    ['a binding without the authorization id', { header: 'n,a=user,' }],
    ['a client that could bind the channel', { header: 'y,,', final: 'c=eSws,r=CS' }],
    ['a final extension', { final: 'c=biws,r=CS,x=1' }],
  ])('accepts %s', async (_, messages) => {
    expect(await outcome(messages)).toBe('accepted')
  })

  test.each([
    '',
    'n,,',
    'n=user,r=C',
    'x,,n=user,r=C',
    'p=tls-unique,,n=user,r=C',
    'n,a=admin,n=user,r=C',
    'n,a=,n=user,r=C',
    'n,,m=x,n=user,r=C',
    'n,,n=user,r=C,m=x',
    'n,,n=,r=C',
    'n,,n=user',
    'n,,n=user,r=',
    'n,,r=C,n=user',
    'n,,n=us=er,r=C',
    'n,,n=user=2c,r=C',
    'n,,n=us,er,r=C',
    'n,,n=us\0er,r=C',
    'n,,n=user,r=C D',
    'n,,n=user,r=C\n',
    'n,,n=user,r=é',
    'n,,n=user,r=C,',
    '\uFEFFn,,n=user,r=C',
    '\0user\0pencil',
    `n,,n=user,r=${'C'.repeat(3000)}`,
  ])('rejects invalid first message %#', async (message) => {
    expect((await server(message)).kind).toBe('rejected')
  })

  test.each<Case>([
    ["another exchange's nonce", { final: 'c=biws,r=CT' }],
    ['only the client nonce', { final: 'c=biws,r=C' }],
    ['only the server nonce', { final: 'c=biws,r=S' }],
    ['a nonce with a prefix', { final: 'c=biws,r=xCS' }],
    ['a nonce with a suffix', { final: 'c=biws,r=CSx' }],
    ['no nonce', { final: 'c=biws' }],
    ['no binding', { final: 'r=CS' }],
    ['a downgraded binding flag', { final: 'c=eSws,r=CS' }],
    ["another user's binding", { final: `c=${btoa('n,a=admin,')},r=CS` }],
    ['swapped fields', { final: 'r=CS,c=biws' }],
    ['a proof from the stored key', { key: storedKey }],
    ['no proof', { tail: () => '' }],
    ['an empty proof', { tail: () => ',p=' }],
    ['a zero proof', { tail: () => field(new Uint8Array(32)) }],
    ['a short proof', { tail: (proof) => field(proof.subarray(0, 31)) }],
    ['a long proof', { tail: (proof) => field(Uint8Array.of(...proof, 0)) }],
    [
      'a flipped bit',
      { tail: (proof) => field(proof.map((byte, at) => byte ^ Number(at === 31))) },
    ],
    ['text after the proof', { tail: (proof) => `${field(proof)},x=1` }],
    ['an unsigned extension', { tail: (proof) => `,x=1${field(proof)}` }],
  ])('rejects a final message with %s', async (_, messages) => {
    expect(await outcome(messages)).toBe('rejected')
  })
})

test('The SCRAM client rejects a weak challenge and a wrong verifier', async () => {
  const start = () => scramClient(hashing, SCRAM_MECHANISMS[0], LOGIN, 'C')
  const weak = [
    'r=CS,s=AAAA,i=1',
    'r=CS,s=AAAA,i=99999999',
    'r=XS,s=AAAA,i=4096',
    'r=C,s=AAAA,i=4096',
    '',
  ]
  for (const challenge of weak) {
    await expect(start().next(utf8(challenge))).rejects.toThrow('invalid SCRAM challenge')
  }
  const client = start()
  await client.next(utf8('r=CS,s=AAAA,i=4096'))
  await expect(client.next(utf8(`v=${RFC_7677.verifier}`))).rejects.toThrow('did not prove')
})

test('unescapeName() reverses escapeName()', () => {
  const names = ['a,b', 'a=b', '=2C', '=3D2C', ',=,']
  expect(names.map(escapeName).map(unescapeName)).toEqual(names)
})

test.each([
  ['\0user\0p', 'accepted'],
  ['user\0user\0p', 'accepted'],
  ['admin\0user\0p', 'rejected'],
  ['user\0p', 'rejected'],
  ['\0\0p', 'rejected'],
  ['\0user\0', 'rejected'],
  ['\0user\0p\0', 'rejected'],
])('The PLAIN message %j is %s', async (message, kind) => {
  expect((await plainExchange(async () => ACCEPTED)(message)).kind).toBe(kind)
})

test.each([
  ['n,,|auth=Bearer t||', 'accepted'],
  ['n,a=user,|host=h|auth=bearer t|trace=1||', 'accepted'],
  ['n,a=admin,|auth=Bearer t||', 'rejected'],
  ['n,,|auth=Basic t||', 'rejected'],
  ['n,,|auth=Bearer ||', 'rejected'],
  ['n,,|auth=Bearer t|auth=Bearer u||', 'rejected'],
  ['n,,|auth=Bearer t|', 'rejected'],
  ['|', 'rejected'],
])('The OAUTHBEARER message %j is %s', async (message, kind) => {
  const exchange = bearerExchange(async () => ACCEPTED)
  expect((await exchange(message.replaceAll('|', '\x01'))).kind).toBe(kind)
})
