// A real secured broker with a bucket, and the gateways in front of it. The in-process gateways
// have a clock that a test can advance, so nothing waits for a policy to expire.
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { parseAuthSettings } from '../../../edge/auth/settings.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { REFRESH_MS } from '../../../edge/policy/policy-cache.ts'
import { standaloneDeps, type StandaloneOptions } from '../../../edge/standalone-gateway.ts'
import { startBroker } from '../../../src/main.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { createHashing } from '../../../src/platform/hashing.ts'
import { Operation, ResourceType, type Acl } from '../../../src/security/acl/acl.ts'
import { initialCredentialLines } from '../../../src/security/sasl/initial-credentials.ts'
import * as m17 from '../../../src/wire/messages/17-sasl-handshake.ts'
import * as m30 from '../../../src/wire/messages/30-create-acls.ts'
import * as m31 from '../../../src/wire/messages/31-delete-acls.ts'
import * as m36 from '../../../src/wire/messages/36-sasl-authenticate.ts'
import * as m49 from '../../../src/wire/messages/49-alter-client-quotas.ts'
import * as m51 from '../../../src/wire/messages/51-alter-user-scram-credentials.ts'
import { alterRolesRequest, alterRolesResponse } from '../../../src/wire/roles.ts'
import { Client } from '../../broker/fixture.ts'
import { acl } from '../../security/acl/support.ts'
import { CLAIMS, signer } from '../../security/sasl/issuer.ts'
import { newFolder } from '../../support/folders.ts'
import { startWorker } from '../worker.ts'

export type Credentials = Readonly<Record<string, string>>
/** Sends a request such as `GET /v1/topics`. A body is sent as JSON. */
export type Door = (as: Credentials, request: string, body?: unknown) => Promise<Response>

export const ports = {
  clock: createClock(),
  crypto: createCrypto(),
  compression: createCompression(),
}
export const passwordOf = (user: string): string => `pässword:${user}`
export const keyOf = (name: string): string => `sl_${name}_0123456789abcdefghij`
export const bearer = (token: string): Credentials => ({ authorization: `Bearer ${token}` })
export const key = (name: string): Credentials => bearer(keyOf(name))
export const basic = (user: string, password = passwordOf(user)) => ({
  authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
})
export const ADMIN = basic('admin')

type Send = (path: string, init: RequestInit) => Response | Promise<Response>

export const doorOf =
  (send: Send): Door =>
  async (as, request, body) => {
    const [method = '', path = ''] = request.split(' ')
    if (body === undefined) return send(path, { method, headers: as })
    const headers = { 'content-type': 'application/json', ...as }
    return send(path, { method, headers, body: JSON.stringify(body) })
  }
export const doorAt = (url: string): Door => doorOf((path, init) => fetch(url + path, init))

/** Returns the status and releases the response. */
export async function statusOf(pending: Promise<Response>): Promise<number> {
  const response = await pending
  const isEndless = response.headers.get('content-type') === 'text/event-stream'
  await (isEndless ? response.body?.cancel() : response.arrayBuffer())
  return response.status
}

/** Returns auth settings with the given grants by key name. */
export const authWith = (keys: Readonly<Record<string, readonly string[]>>) => ({
  streamSecret: 's'.repeat(32),
  keys: Object.entries(keys).map(([name, grants]) => {
    return { name, grants, sha256: createHash('sha256').update(keyOf(name)).digest('hex') }
  }),
})

/** Logs in over the Kafka protocol. Returns the broker's response. */
export async function logIn(client: Client, mechanism: string, message: string) {
  await client.call({ request: m17.saslHandshakeRequest, response: m17.saslHandshakeResponse }, 1, {
    mechanism,
  })
  const api = { request: m36.saslAuthenticateRequest, response: m36.saslAuthenticateResponse }
  return client.call(api, 2, { authBytes: Buffer.from(message) })
}

function adminOf(client: Client) {
  const succeeded = (results: readonly { errorCode: number }[]): void =>
    expect(results.filter(({ errorCode }) => errorCode !== 0)).toEqual([])
  return {
    async add(...changes: Partial<Acl>[]) {
      const creations = changes.map(acl).map((one) => ({
        ...one,
        resourcePatternType: one.patternType,
        permissionType: one.permission,
      }))
      const api = { request: m30.createAclsRequest, response: m30.createAclsResponse }
      succeeded((await client.call(api, 3, { creations })).results)
    },
    /** Removes the ACLs of one principal, or all. */
    async revoke(principalFilter: string | null) {
      const any = { resourceTypeFilter: 1, patternTypeFilter: 1, operation: 1, permissionType: 1 }
      const filters = [{ ...any, principalFilter, resourceNameFilter: null, hostFilter: null }]
      const api = { request: m31.deleteAclsRequest, response: m31.deleteAclsResponse }
      succeeded((await client.call(api, 3, { filters })).filterResults)
    },
    async setRole(role: string, user: string, isMember = true) {
      const changes = [{ role, principal: `User:${user}`, isMember }]
      const api = { request: alterRolesRequest, response: alterRolesResponse }
      succeeded((await client.call(api, 0, { changes })).results)
    },
    async setQuota(entityName: string, key: string, value: number | null) {
      const ops = [{ key, value: value ?? 0, remove: value === null }]
      const entries = [{ entity: [{ entityType: 'user', entityName }], ops }]
      const api = { request: m49.alterClientQuotasRequest, response: m49.alterClientQuotasResponse }
      succeeded((await client.call(api, 1, { entries })).entries)
    },
    async deleteUser(name: string) {
      const api = {
        request: m51.alterUserScramCredentialsRequest,
        response: m51.alterUserScramCredentialsResponse,
      }
      succeeded((await client.call(api, 0, { deletions: [{ name, mechanism: 1 }] })).results)
    },
  }
}

/** The ACL with which a gateway may forward changes of security. */
export const GATEWAY_ALTERS = {
  principal: 'User:gateway',
  resourceType: ResourceType.CLUSTER,
  resourceName: 'kafka-cluster',
  operation: Operation.ALTER,
}

export interface FixtureOptions {
  /** Users besides `admin`, a super user, and `gateway`, a trusted gateway. */
  readonly users?: readonly string[]
  readonly keys?: Readonly<Record<string, readonly string[]>>
  readonly settings?: Readonly<Record<string, string>>
}

/** Writes a secured broker's files to `folder`. */
export async function securedSettings(folder: string, { users = [], keys = {} }: FixtureOptions) {
  const write = (name: string, text: string): string => {
    fs.writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const lines = ['admin', 'gateway', ...users].map(async (user) =>
    (await initialCredentialLines(createHashing(), ports.crypto, user, passwordOf(user))).at(0),
  )
  const issuer = signer('one')
  const jwks = write('jwks', JSON.stringify({ keys: [issuer.jwk] }))
  const settings = {
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN,OAUTHBEARER',
    'sasl.initial.credentials.file': write('users', (await Promise.all(lines)).join('\n')),
    'sasl.oauthbearer.jwks.endpoint.url': `file://${jwks}`,
    'sasl.oauthbearer.expected.issuer': CLAIMS.iss,
    'sasl.oauthbearer.expected.audience': CLAIMS.aud,
    'connection.failed.authentication.delay.ms': '0',
    'authorizer.class.name': 'StandardAuthorizer',
    'super.users': 'User:admin',
    'http.trusted.gateways': 'User:gateway',
    'http.auth.file': write('auth.yaml', JSON.stringify(authWith(keys))),
    'offsets.topic.num.partitions': '1',
    'store.url': `file://${folder}/store`,
  }
  return { settings, issuer, write }
}

export async function openFixture(options: FixtureOptions) {
  const folder = newFolder('store-secured')
  const { settings, issuer, write } = await securedSettings(folder, options)
  const broker = await startBroker({
    memory: true,
    logLevel: 'silent',
    settings: { ...settings, ...options.settings },
  })
  const url = `http://127.0.0.1:${broker.http.port}`
  const store = await openObjectStore(settings['store.url'], {})
  const auth = authWith(options.keys ?? {})
  const cleanups: (() => unknown)[] = []
  const failures: unknown[] = []
  const lines: Record<string, unknown>[] = []
  let skewMs = 0
  const clock = {
    after: ports.clock.after.bind(ports.clock),
    turn: ports.clock.turn.bind(ports.clock),
    monotonicMs: () => ports.clock.monotonicMs() + skewMs,
    wallMs: () => ports.clock.wallMs() + skewMs,
  }
  const kafka = async (user: string): Promise<Client> => {
    const client = await Client.connect(broker.kafka)
    cleanups.push(() => client.close())
    expect((await logIn(client, 'PLAIN', `\0${user}\0${passwordOf(user)}`)).errorCode).toBe(0)
    return client
  }
  const client = await kafka('admin')
  return {
    ...adminOf(client),
    client,
    kafka,
    broker,
    url,
    store,
    issuer,
    lines,
    write,
    settings,
    builtIn: doorAt(url),
    advance: (ms = REFRESH_MS): void => void (skewMs += ms),
    gateway(changes: Partial<StandaloneOptions> = {}, from: string | null = '127.0.0.1') {
      const deps = standaloneDeps({
        ...ports,
        clock,
        store,
        fetch,
        brokers: [url],
        limits: GATEWAY_LIMITS,
        ...basic('gateway'),
        auth: parseAuthSettings('auth', auth),
        cacheBytes: 1 << 24,
        log: (_, message, fields) => void lines.push({ message, ...fields }),
        background: (work) => void work.catch((error: unknown) => failures.push(error)),
        failed: (error) => failures.push(error),
        ...changes,
      })
      cleanups.push(() => deps.close())
      const app = createGateway(deps)
      const door = doorOf((path, init) => app.request(path, init, { remoteAddress: () => from }))
      return Object.assign(door, { close: () => deps.close() })
    },
    async worker(): Promise<Door> {
      const login = { BROKER_USER: 'gateway', BROKER_PASSWORD: passwordOf('gateway') }
      const variables = { ...login, BROKERS: url, AUTH: JSON.stringify(auth) }
      const worker = await startWorker(variables, { hasBucket: true, output: [] })
      cleanups.push(() => worker.stop())
      return doorAt(worker.url)
    },
    async close(): Promise<void> {
      for (const cleanup of cleanups.reverse()) await cleanup()
      await broker.close()
      await store.close()
      fs.rmSync(folder, { recursive: true })
      expect(failures).toEqual([])
    },
  }
}

export type Fixture = Awaited<ReturnType<typeof openFixture>>
