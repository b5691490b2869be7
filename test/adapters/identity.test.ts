// Tests Azure and Google authentication against a local token server.
import { createHash, generateKeyPairSync, verify } from 'node:crypto'
import * as fs from 'node:fs'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { credentialsOf } from '../../adapters/object-store/azure/identity.ts'
import { openFetchAzureStore } from '../../adapters/object-store/fetch-azure.ts'
import { openFetchGcsStore } from '../../adapters/object-store/fetch-gcs.ts'
import { openGcsStore } from '../../adapters/object-store/gcs.ts'
import { openObjectStore } from '../../adapters/object-store/open.ts'
import type { ResponseError } from '../../adapters/object-store/shared/failure.ts'
import { nodeHttp } from '../../adapters/object-store/http/node-http.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { kindOf } from '../contract/disk.ts'
import { testFolder } from '../support/scratch.ts'

interface Asked {
  readonly path: string
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: string
}

/** A scripted token server. */
let server: Server
let endpoint: string
let asked: Asked[]
let answer: (one: Asked) => { readonly status: number; readonly body: object } | null

/** Starts a server that records requests and sends scripted responses. Null sends none. */
async function listen(): Promise<{ readonly server: Server; readonly endpoint: string }> {
  const server = createServer((request, response) => {
    const chunks: Uint8Array[] = []
    request.on('data', (chunk: Uint8Array) => chunks.push(chunk))
    request.on('end', () => {
      const { url: path = '', headers } = request
      const one = { path, headers, body: Buffer.concat(chunks).toString() }
      asked.push(one)
      const reply = answer(one)
      if (reply === null) return
      response.writeHead(reply.status, {
        'content-type': 'application/json',
        'metadata-flavor': 'Google',
      })
      response.end(JSON.stringify(reply.body))
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : 0
  return { server, endpoint: `http://127.0.0.1:${String(port)}` }
}

async function stop(server: Server): Promise<void> {
  server.closeAllConnections()
  await new Promise((resolve) => server.close(resolve))
}

beforeEach(async () => {
  asked = []
  answer = () => ({ status: 200, body: { access_token: 'token', expires_in: 3600 } })
  ;({ server, endpoint } = await listen())
})

afterEach(() => stop(server))

const tokenFor = async (environment: Readonly<Record<string, string>>): Promise<string[]> => {
  const http = nodeHttp()
  const credentials = credentialsOf(environment, 'account', http)
  if (credentials.kind !== 'token') throw new Error(`credentials of kind ${credentials.kind}`)
  const { signal } = new AbortController()
  try {
    const both = [credentials.token(signal), credentials.token(signal)]
    return [...(await Promise.all(both)), await credentials.token(signal)]
  } finally {
    http.close()
  }
}

describe('credentialsOf() for Azure', () => {
  const client = { AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_ID: 'client' }

  it('asks once with a client secret, and keeps the token', async () => {
    const secret = { AZURE_CLIENT_SECRET: 's&=', AZURE_AUTHORITY_HOST: endpoint }
    expect(await tokenFor({ ...client, ...secret })).toEqual(['token', 'token', 'token'])
    expect(asked.map(({ path }) => path)).toEqual(['/tenant/oauth2/v2.0/token'])
    expect(Object.fromEntries(new URLSearchParams(asked[0]?.body))).toEqual({
      grant_type: 'client_credentials',
      client_id: 'client',
      client_secret: 's&=',
      scope: 'https://storage.azure.com/.default',
    })
  })

  it('reads a federated token file', async () => {
    const directory = testFolder()
    const file = join(directory, 'token')
    fs.writeFileSync(file, 'of the cluster\n')
    const federated = { AZURE_FEDERATED_TOKEN_FILE: file, AZURE_AUTHORITY_HOST: endpoint }
    expect((await tokenFor({ ...client, ...federated }))[0]).toBe('token')
    expect(new URLSearchParams(asked[0]?.body).get('client_assertion')).toBe('of the cluster')
  })

  it('fetches a token from the managed identity endpoint', async () => {
    const identity = { IDENTITY_ENDPOINT: `${endpoint}/msi`, IDENTITY_HEADER: 'header' }
    expect((await tokenFor(identity))[0]).toBe('token')
    expect(asked[0]?.headers['x-identity-header']).toBe('header')
    expect(asked[0]?.path).toContain('resource=https%3A%2F%2Fstorage.azure.com%2F')
  })

  it('refreshes a token before it expires', async () => {
    answer = () => ({ status: 200, body: { access_token: 'short', expires_in: 60 } })
    const identity = { IDENTITY_ENDPOINT: `${endpoint}/msi`, IDENTITY_HEADER: 'header' }
    await tokenFor(identity)
    expect(asked.length).toBe(2)
  })

  it.each([
    [
      'seconds since 1970, as App Service does',
      () => String(Math.floor(Date.now() / 1000) + 3600),
      1,
    ],
    ['a date, as it once did', () => new Date(Date.now() + 3_600_000).toUTCString(), 1],
    ['nothing that can be read', () => 'soon', 2],
  ])('accepts a token with its expiry in %s', async (_how, time, requests) => {
    answer = () => ({ status: 200, body: { access_token: 'token', expires_on: time() } })
    const identity = { IDENTITY_ENDPOINT: `${endpoint}/msi`, IDENTITY_HEADER: 'header' }
    expect(await tokenFor(identity)).toEqual(['token', 'token', 'token'])
    expect(asked.length).toBe(requests)
  })

  it.each([404, 408, 410, 429, 500, 503])('asks later after a %i', async (status) => {
    const identity = { IDENTITY_ENDPOINT: `${endpoint}/msi`, IDENTITY_HEADER: 'header' }
    const http = nodeHttp()
    const credentials = credentialsOf(identity, 'account', http)
    const place = { account: 'account', container: 'c', endpoint, credentials }
    const store = openFetchAzureStore(place)
    answer = () => ({ status, body: {} })
    expect(await kindOf(store.head('k'))).toBe('retry')
    answer = () => ({ status: 200, body: { access_token: 'token', expires_in: '3600' } })
    expect(await store.head('k')).not.toBeNull()
    await store.close()
    http.close()
  })

  it('retries an unreachable service and uses the old token until it expires', async () => {
    const identity = { IDENTITY_ENDPOINT: `${endpoint}/msi`, IDENTITY_HEADER: 'header' }
    const http = nodeHttp()
    const credentials = credentialsOf(identity, 'account', http)
    if (credentials.kind !== 'token') throw new Error('No identity')
    const { signal } = new AbortController()
    answer = () => ({ status: 200, body: { access_token: 'short', expires_in: 200 } })
    expect(await credentials.token(signal)).toBe('short')
    answer = () => ({ status: 503, body: {} })
    expect(await credentials.token(signal)).toBe('short')
    // Simulate a service that drops connections while it starts.
    server.removeAllListeners('request').on('request', (request) => request.socket.destroy())
    const gone = await tokenFor(identity).catch((error: unknown) => error)
    expect((gone as ResponseError).errorClass).toBe('noToken')
    http.close()
  })

  describe("by Microsoft's package, for the identity of the process", () => {
    // @azure/identity resolves its token endpoint once per process.
    let its: Awaited<ReturnType<typeof listen>>
    beforeAll(async () => {
      its = await listen()
    })
    afterAll(() => stop(its.server))
    beforeEach(() => {
      // Use only the test endpoint, never the machine's metadata service.
      vi.stubEnv('AZURE_TOKEN_CREDENTIALS', 'ManagedIdentityCredential')
      vi.stubEnv('IDENTITY_ENDPOINT', `${its.endpoint}/msi`)
      vi.stubEnv('IDENTITY_HEADER', 'header')
    })
    afterEach(() => vi.unstubAllEnvs())

    it('takes the token of App Service', async () => {
      const expires_on = String(Math.floor(Date.now() / 1000) + 3600)
      answer = () => ({
        status: 200,
        body: { access_token: 'its', expires_on, token_type: 'Bearer' },
      })
      expect(await tokenFor({ ...process.env } as Record<string, string>)).toEqual([
        ...['its', 'its', 'its'],
      ])
      expect(asked.length).toBe(1)
      expect(asked[0]?.headers['x-identity-header']).toBe('header')
    })

    it('sends a new request after a timeout', async () => {
      vi.stubEnv('AZURE_CLIENT_ID', 'client-silent')
      const late = new AbortController()
      vi.spyOn(AbortSignal, 'timeout').mockReturnValueOnce(late.signal)
      const http = nodeHttp()
      const credentials = credentialsOf({ ...process.env }, 'account', http)
      if (credentials.kind !== 'token') throw new Error('No identity')
      const { signal } = new AbortController()
      answer = () => null
      const silent = credentials.token(signal).catch((error: unknown) => error)
      await expect.poll(() => asked.length).toBe(1)
      late.abort()
      expect((await silent) as ResponseError).toMatchObject({ errorClass: 'noToken' })
      const expires_on = String(Math.floor(Date.now() / 1000) + 3600)
      answer = () => ({ status: 200, body: { access_token: 'its', expires_on } })
      expect(await credentials.token(signal)).toBe('its')
      http.close()
    })

    it.each([
      [400, 'unknownCaller'],
      [404, 'noToken'],
      [503, 'noToken'],
    ])('classifies status %i', { timeout: 30_000 }, async (status, meaning) => {
      // @azure/identity caches tokens per identity.
      vi.stubEnv('AZURE_CLIENT_ID', `client-${String(status)}`)
      answer = () => ({ status, body: { error: 'no', error_description: 'no' } })
      const environment = { ...process.env } as Record<string, string>
      const error = await tokenFor(environment).catch((caught: unknown) => caught)
      expect((error as ResponseError).errorClass).toBe(meaning)
      expect(asked.length).toBeGreaterThan(0)
    })
  })

  it.each([
    [400, 401],
    [401, 401],
    [503, 503],
  ])('distinguishes a rejection (%i) from a busy service', async (status, expected) => {
    answer = () => ({ status, body: { error: 'no' } })
    const secret = { AZURE_CLIENT_SECRET: 's', AZURE_AUTHORITY_HOST: endpoint }
    const error = await tokenFor({ ...client, ...secret }).catch((caught: unknown) => caught)
    expect((error as ResponseError).status).toBe(expected)
  })
})

describe('service accounts of Google', () => {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const key = (): { client_email: string; private_key: string; token_uri: string } => ({
    client_email: 'robot@project',
    private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
    token_uri: `${endpoint}/token`,
  })

  /** Verifies a URL with an independent implementation of Google's documented algorithm. */
  const isSigned = (signed: string): boolean => {
    const url = new URL(signed)
    const signature = url.searchParams.get('X-Goog-Signature') ?? ''
    const query = url.search.replace(/&X-Goog-Signature=.*/, '').replace('?', '')
    const date = url.searchParams.get('X-Goog-Date') ?? ''
    const account = 'robot@project/'
    const scope = (url.searchParams.get('X-Goog-Credential') ?? '').replace(account, '')
    const request = `GET\n${url.pathname}\n${query}\nhost:${url.host}\n\nhost\nUNSIGNED-PAYLOAD`
    const digest = createHash('sha256').update(request).digest('hex')
    const text = `GOOG4-RSA-SHA256\n${date}\n${scope}\n${digest}`
    const bytes = Buffer.from(signature, 'hex')
    return verify('sha256', Buffer.from(text), publicKey, bytes)
  }

  const check = async (store: ObjectStore): Promise<void> => {
    answer = ({ path }) =>
      path === '/token'
        ? { status: 200, body: { access_token: 'token', expires_in: 3600 } }
        : { status: 200, body: { name: 'k', size: '3', generation: '7' } }
    expect(await store.head('k')).toMatchObject({ size: 3, token: '7' })
    await store.head('k')
    expect(asked.map(({ path }) => path.split('?')[0])).toEqual([
      ...['/token', '/storage/v1/b/bucket/o/k', '/storage/v1/b/bucket/o/k'],
    ])
    expect(asked[1]?.headers['authorization']).toBe('Bearer token')
    const assertion = new URLSearchParams(asked[0]?.body).get('assertion') ?? ''
    const [head = '', claims = '', signature = ''] = assertion.split('.')
    const payload = JSON.parse(Buffer.from(claims, 'base64url').toString()) as object
    expect(payload).toMatchObject({ iss: 'robot@project' })
    const bytes = Buffer.from(signature, 'base64url')
    expect(verify('sha256', Buffer.from(`${head}.${claims}`), publicKey, bytes)).toBe(true)
    const url = (await store.sign?.('a/b c+d'.replace(' ', '_'), 60_000)) ?? ''
    expect(isSigned(url)).toBe(true)
    expect(isSigned(url.replace('a/b', 'a/c'))).toBe(false)
    expect(url).toContain('X-Goog-Expires=60&')
    await store.close()
  }

  it('openFetchGcsStore() asks for a token and signs by the key alone', async () => {
    await check(openFetchGcsStore({ bucket: 'bucket', endpoint, credentials: key() }))
  })

  it('openGcsStore() does so by a key file', async () => {
    const directory = testFolder()
    const keyFile = join(directory, 'key.json')
    fs.writeFileSync(keyFile, JSON.stringify({ type: 'service_account', ...key() }))
    vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', keyFile)
    vi.stubEnv('GCE_METADATA_IP', new URL(endpoint).host)
    const store = await openGcsStore({ bucket: 'bucket', endpoint })
    try {
      const url = (await store.sign?.('a/b', 60_000)) ?? ''
      expect(isSigned(url)).toBe(true)
      expect(isSigned(url.replace('a/b', 'a/c'))).toBe(false)
      expect(url).toContain('X-Goog-Expires=60&')
      // The key names no project, and the store does not look for one.
      expect(asked).toEqual([])
    } finally {
      await store.close()
      vi.unstubAllEnvs()
    }
  })

  it("openGcsStore() retries a busy metadata service, and then sends the machine's token", async () => {
    vi.stubEnv('GCE_METADATA_IP', new URL(endpoint).host)
    vi.stubEnv('METADATA_SERVER_DETECTION', 'assume-present')
    vi.stubEnv('GOOGLE_CLOUD_PROJECT', 'tests')
    vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', undefined)
    for (const name of ['HOME', 'CLOUDSDK_CONFIG']) vi.stubEnv(name, '/nowhere')
    const store = await openGcsStore({ bucket: 'bucket', endpoint })
    try {
      const healthy = answer
      answer = () => ({ status: 503, body: {} })
      expect(await kindOf(store.get('k'))).toBe('retry')
      answer = healthy
      await store.get('k')
      expect(asked.at(-1)?.headers['authorization']).toBe('Bearer token')
    } finally {
      await store.close()
      vi.unstubAllEnvs()
    }
  })

  it('openGcsStore() gives up a token request that hangs, and asks again', async () => {
    const file = join(testFolder(), 'federation.json')
    const federation = {
      type: 'external_account',
      audience: 'tests',
      subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
      token_url: `${endpoint}/token`,
      credential_source: { file },
    }
    fs.writeFileSync(file, JSON.stringify(federation))
    vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', file)
    vi.stubEnv('GCE_METADATA_IP', new URL(endpoint).host)
    const store = await openGcsStore({ bucket: 'bucket', endpoint })
    const [healthy, arrived] = [answer, Promise.withResolvers<null>()]
    answer = () => (arrived.resolve(null), null)
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    try {
      const hung = kindOf(store.get('k', { signal: AbortSignal.timeout(10_000) }))
      await arrived.promise
      answer = healthy
      await vi.advanceTimersByTimeAsync(30_000)
      expect(await hung).toBe('retry')
      await store.get('k')
      expect(asked.at(-1)?.headers['authorization']).toBe('Bearer token')
      await store.close()
    } finally {
      vi.useRealTimers()
      vi.unstubAllEnvs()
    }
  })

  it.each([
    ['https://storage.europe-west3.rep.googleapis.com', true],
    ['https://storage.googleapis.com.example.test', false],
  ])('uses the identity at %s: %s', async (url, isUsed) => {
    // Opening a store sends no request, and only a store with an identity can sign.
    const store = await openObjectStore(`gs://bucket?endpoint=${url}`, {})
    expect(store.sign !== undefined).toBe(isUsed)
    await store.close()
  })

  it('rejects an invalid key with a clear error', async () => {
    const credentials = { ...key(), private_key: 'nonsense' }
    const store = openFetchGcsStore({ bucket: 'bucket', endpoint, credentials })
    const refused = store.head('k')
    expect(await kindOf(refused)).toBe('refused')
    await expect(refused).rejects.toThrow('does not accept the credentials (CannotAuthenticate)')
    await store.close()
    process.env['GOOGLE_APPLICATION_CREDENTIALS'] = '/nowhere/key.json'
    const absent = await openGcsStore({ bucket: 'bucket', endpoint })
    try {
      for (const attempt of [
        () => absent.head('k'),
        () => absent.get('k'),
        () => absent.put('k', new Uint8Array(1)),
        () => absent.list({ prefix: '', limit: 1 }),
        () => absent.delete(['k']),
      ]) {
        expect(await kindOf(attempt())).toBe('refused')
      }
      await expect(absent.get('k')).rejects.toThrow('does not accept the credentials')
    } finally {
      delete process.env['GOOGLE_APPLICATION_CREDENTIALS']
      await absent.close()
    }
  })
})
