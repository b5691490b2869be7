// Tests that signed URLs never outlive their credentials, for each kind of credential.
import { createServer, type Server } from 'node:http'
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { openAzureStore } from '../../adapters/object-store/azure.ts'
import { Delegation } from '../../adapters/object-store/azure/delegation.ts'
import { openFetchS3Store } from '../../adapters/object-store/fetch-s3.ts'
import { signedSeconds } from '../../adapters/object-store/gcs/sign.ts'
import { openS3Store } from '../../adapters/object-store/s3.ts'
import { expiryOf } from '../../edge/archive/plans.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const KEYS = { accessKeyId: 'a', secretAccessKey: 's' }
const S3 = { bucket: 'b', region: 'us-east-1', endpoint: 'https://s3.example.org' }

/** Signs a URL for `ttlMs` and returns its actual lifetime in hours. */
async function hours(store: ObjectStore, ttlMs: number): Promise<number> {
  const url = (await store.sign?.('k', ttlMs)) ?? ''
  await store.close()
  return hoursOf(url)
}
const hoursOf = (url: string): number =>
  Math.round(((expiryOf(url) ?? 0) - Date.now()) / 36_000) / 100

afterEach(() => {
  vi.unstubAllEnvs()
  vi.useRealTimers()
})

describe.each([
  [
    'the SDK',
    (credentials: object) => openS3Store({ ...S3, credentials: { ...KEYS, ...credentials } }),
  ],
  ['fetch', async (credentials: object) => openFetchS3Store({ ...S3, ...KEYS, ...credentials })],
] as const)('URLs of S3 by %s', (_way, open) => {
  const inHours = (count: number): Date => new Date(Date.now() + count * HOUR)

  it.each([
    ['the keys of a user', {}, 7 * 24],
    ['a session that ends', { sessionToken: 't', expiration: inHours(5) }, 5],
    ['a session whose end is not known', { sessionToken: 't' }, 1],
  ])('hold as long as %s', async (_whose, credentials, expected) => {
    expect(await hours(await open(credentials), 30 * DAY)).toBeCloseTo(expected, 1)
    expect(await hours(await open(credentials), HOUR / 2)).toBeCloseTo(0.5, 1)
  })

  it('are not signed by a session that has ended', async () => {
    const store = await open({ sessionToken: 't', expiration: inHours(-1) })
    await expect(store.sign?.('k', HOUR)).rejects.toMatchObject({ kind: 'refused' })
    await store.close()
  })
})

describe('URLs of S3 by a role that a service gives', () => {
  let server: Server
  let endpoint = ''
  let asked = 0
  beforeAll(async () => {
    server = createServer((_, response) => {
      const Expiration = new Date(Date.now() + ++asked * HOUR).toISOString()
      const session = { AccessKeyId: 'a', SecretAccessKey: 's', Token: 't', Expiration }
      response.setHeader('content-type', 'application/json').end(JSON.stringify(session))
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const address = server.address()
    endpoint = `http://127.0.0.1:${String(typeof address === 'object' ? address?.port : 0)}/role`
  })
  afterAll(() => new Promise((resolve) => server.close(resolve).closeAllConnections()))

  it('expire with the session, and share one refresh if it is too short', async () => {
    for (const name of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_PROFILE']) {
      vi.stubEnv(name, undefined)
    }
    // Keep the SDK away from the machine's metadata service.
    vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true')
    vi.stubEnv('AWS_CONFIG_FILE', '/nowhere')
    vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', '/nowhere')
    vi.stubEnv('AWS_CONTAINER_CREDENTIALS_FULL_URI', endpoint)
    const store = await openS3Store(S3)
    const sign = async (ttlMs: number): Promise<number> =>
      hoursOf((await store.sign?.('k', ttlMs)) ?? '')
    expect(await sign(HOUR / 2)).toBeCloseTo(0.5, 1)
    expect(asked).toBe(1)
    const many = await Promise.all(Array.from({ length: 9 }, () => sign(7 * DAY)))
    for (const held of many) expect(held).toBeCloseTo(2, 1)
    expect(asked).toBe(2)
    await store.close()
  })
})

describe('URLs of Azure', () => {
  it('last as long as requested with an account key', async () => {
    const credentials = { kind: 'key', account: 'a', key: 'a2V5' } as const
    const store = openAzureStore({ account: 'a', container: 'c', credentials })
    expect(await hours(store, 30 * DAY)).toBeCloseTo(30 * 24, 1)
  })

  const keyFor = (signedStartsOn: Date, signedExpiresOn: Date) => {
    const named = { signedObjectId: 'o', signedTenantId: 't', signedService: 'b' }
    const rest = { signedVersion: '2023-11-03', value: 'a2V5' }
    return { ...named, ...rest, signedStartsOn, signedExpiresOn }
  }

  it('expire with the delegation key, which is renewed in time', async () => {
    const lent: Date[] = []
    const ask = async (startsOn: Date, expiresOn: Date) => {
      lent.push(expiresOn)
      return keyFor(startsOn, expiresOn)
    }
    const delegation = new Delegation(ask, { account: 'a', container: 'c' })
    const sign = async (ttlMs: number): Promise<number> =>
      hoursOf(await delegation.sign('https://a.blob.core.windows.net/c/k', 'k', ttlMs))
    vi.useFakeTimers({ toFake: ['Date'] })
    expect(await sign(HOUR)).toBeCloseTo(1, 1)
    const many = await Promise.all(Array.from({ length: 9 }, () => sign(30 * DAY)))
    for (const held of many) expect(held).toBeCloseTo(7 * 24 - 5 / 60, 1)
    expect(lent).toHaveLength(1)
    vi.setSystemTime(Date.now() + 3 * DAY)
    expect(await sign(DAY)).toBeCloseTo(24, 1)
    expect(lent).toHaveLength(1)
    expect(await sign(7 * DAY)).toBeCloseTo(7 * 24 - 5 / 60, 1)
    expect(lent).toHaveLength(2)
  })

  it('can be signed again after a key request times out', async () => {
    const late = new AbortController()
    vi.spyOn(AbortSignal, 'timeout').mockReturnValueOnce(late.signal)
    let asked = 0
    const ask = (startsOn: Date, expiresOn: Date) =>
      asked++ === 0 ? new Promise<never>(() => {}) : Promise.resolve(keyFor(startsOn, expiresOn))
    const delegation = new Delegation(ask, { account: 'a', container: 'c' })
    const sign = (): Promise<string> => delegation.sign('https://a.example.org/c/k', 'k', HOUR)
    const silent = sign()
    late.abort()
    await expect(silent).rejects.toMatchObject({ errorClass: 'noToken' })
    expect(hoursOf(await sign())).toBeCloseTo(1, 1)
  })

  it('never reuse a configured SAS, which may allow more than reading', () => {
    const credentials = { kind: 'sas', sas: 'sig=x' } as const
    expect(openAzureStore({ account: 'a', container: 'c', credentials }).sign).toBeUndefined()
  })
})

describe('URLs of Google', () => {
  it.each([
    ['a key of the service account', { key: 'PEM' }, 604_800],
    ['signBlob', {}, 43_200],
  ])('hold as long as those that are signed by %s', (_whose, client, seconds) => {
    expect(signedSeconds(client, 604_800)).toBe(seconds)
  })

  it('include their expiry', () => {
    const url = 'https://h/b/k?X-Goog-Date=20260102T030405Z&X-Goog-Expires=60'
    expect(expiryOf(url)).toBe(Date.UTC(2026, 0, 2, 3, 5, 5))
    expect(expiryOf('https://h/b/k')).toBeNull()
  })
})
