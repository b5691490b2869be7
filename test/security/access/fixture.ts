// Three real brokers from `secure init` and a gateway, which accept every kind of credential.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:https'
import { Readable } from 'node:stream'
import { expect, vi } from 'vitest'
import type { ClientSecurity } from '../../../src/manage/client/dialer.ts'
import { startBroker } from '../../../src/main.ts'
import { SecureFixture } from '../../cli/security/fixture.ts'
import {
  authWith,
  basic,
  bearer,
  doorAt,
  doorOf,
  key,
  passwordOf,
  statusOf,
} from '../../edge/secured/fixture.ts'
import type { Credentials, Door } from '../../edge/secured/fixture.ts'
import { LAUNCHER } from '../../support/launcher.ts'
import { freeBasePort } from '../../support/ports.ts'
import { CLAIMS, NOW, signer } from '../sasl/issuer.ts'

/** One credential, in the forms that it has. */
export interface Credential {
  readonly kafka?: ClientSecurity
  readonly http?: Credentials
  /** A client certificate with its key. Only brokers take one. */
  readonly pem?: string
  /** A signed path. */
  readonly link?: string
}

export const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER'] as const
export const BROKERS = [0, 1, 2]
/** The start of a file for `apply`. */
export const HEAD = 'apiVersion: stratalog.io/v1\nkind:'
const FILE_ISSUER = 'https://file.test'
const issuer = signer('one')

/** Returns a token of the brokers' issuer, or with `iss` of the auth file's. */
export const tokensOf = (claims: object): [oauth: string, jwt: string] => [
  issuer.token({ exp: NOW + 3000, ...claims }),
  issuer.token({ exp: NOW + 3000, ...claims, iss: FILE_ISSUER }),
]

/** Returns an auth file with a key for each user. */
export const authFor = (users: readonly string[]) => ({
  ...authWith(Object.fromEntries(users.map((user) => [user, []]))),
  issuers: [
    {
      issuer: FILE_ISSUER,
      audience: CLAIMS.aud,
      algorithm: 'ES256',
      groupsClaim: 'groups',
      keys: { keys: [issuer.jwk] },
    },
  ],
})

export class Fixture {
  readonly stage = new SecureFixture()
  gateway = ''
  admin: Credentials = {}
  readonly #servers: { close(): Promise<unknown> }[] = []

  async open(users: readonly string[], more: Record<string, string> = {}): Promise<void> {
    this.stage.port = await freeBasePort()
    const hosts = BROKERS.map((at) => `127.0.0.1:${this.stage.port + at}`)
    await this.stage.ok(`secure init --dir ~/secure --broker ${hosts.join()}`)
    this.admin = basic('admin', this.stage.read('secure/admin/password').trim())
    this.stage.write('jwks', JSON.stringify({ keys: [issuer.jwk] }))
    this.stage.write('auth.yaml', JSON.stringify(authFor(users)))
    const listed = users.map((user) => `user_${user}="listed"`).join(' ')
    const settings = {
      'sasl.enabled.mechanisms': MECHANISMS.join(),
      'listener.name.sasl_ssl.plain.sasl.jaas.config': `PlainLoginModule required ${listed};`,
      'sasl.oauthbearer.jwks.endpoint.url': `file://${this.stage.path('jwks')}`,
      'sasl.oauthbearer.expected.issuer': CLAIMS.iss,
      'sasl.oauthbearer.expected.audience': CLAIMS.aud,
      'sasl.oauthbearer.groups.claim.name': 'groups',
      'connection.failed.authentication.delay.ms': '0',
      'http.trusted.gateways': 'User:gateway',
      'http.auth.file': this.stage.path('auth.yaml'),
      'offsets.topic.num.partitions': '1',
      'journal.file.bytes': '4194304',
      ...more,
    }
    const starting = BROKERS.map(async (at) => {
      const configFile = this.stage.path(`secure/broker-${at + 1}/stratalog.yaml`)
      const dataDir = this.stage.path(`data-${at}`)
      this.#servers.push(await startBroker({ configFile, dataDir, logLevel: 'silent', settings }))
    })
    await Promise.all(starting)
    await this.stage.ok('user create gateway --save-password ~/gateway')
    this.gateway = `127.0.0.1:${this.stage.port + 303}`
    const brokers = BROKERS.map((at) => `https://127.0.0.1:${this.stage.port + 300 + at}`).join()
    const line =
      `gateway --http ${this.gateway} --brokers ${brokers} --auth auth.yaml ` +
      '--user gateway --password-file gateway --tls-ca secure/ca.crt'
    const child = spawn(LAUNCHER, line.split(' '), { cwd: this.stage.folder, stdio: 'ignore' })
    const exited = once(child, 'exit')
    this.#servers.unshift({ close: () => (child.kill('SIGKILL'), exited) })
    await vi.waitFor(() => statusOf(this.door('gateway')({}, 'GET /readyz')), 60_000)
  }

  get ca(): string {
    return this.stage.read('secure/ca.crt')
  }

  /** Returns the HTTP port of a broker, or of the gateway. */
  door(at: number | 'gateway', pem?: string): Door {
    if (at === 'gateway') return doorAt(`http://${this.gateway}`)
    const target = {
      host: '127.0.0.1',
      port: this.stage.port + 300 + at,
      ca: this.ca,
      cert: pem,
      key: pem,
    }
    return doorOf(
      (path, { method, headers, body }) =>
        new Promise((resolve, reject) => {
          request({ ...target, path, method, headers: headers as Credentials }, (response) => {
            const { statusCode: status = 0 } = response
            const stream = status === 204 ? void response.resume() : Readable.toWeb(response)
            resolve(
              new Response(stream as ReadableStream, {
                status,
                headers: response.headers as Credentials,
              }),
            )
          })
            .on('error', reject)
            .end(body)
        }),
    )
  }

  /** Creates a user from a file, and returns all the credentials that the user can have. */
  async enrol(user: string): Promise<Record<string, Credential>> {
    this.stage.write('password', passwordOf(user))
    this.stage.write(
      `${user}.yaml`,
      `${HEAD} User\nmetadata: { name: ${user} }\nspec: { password: { file: password } }`,
    )
    await this.stage.ok(`apply ~/${user}.yaml`)
    await this.stage.ok(`secure client ${user} --dir ~/secure`)
    await this.stage.ok(`role assign staff --principal ${user}`)
    const pem = this.stage.read(`secure/clients/${user}/client.pem`)
    const token = JSON.parse(await this.stage.ok(`token create --owner ${user} --json`)) as Record<
      'id' | 'hmac',
      string
    >
    const [oauth, jwt] = tokensOf({ sub: user })
    const own = { user, password: passwordOf(user) }
    const all: Record<string, Credential> = {
      PLAIN: { kafka: this.sasl({ mechanism: 'PLAIN', ...own }), http: basic(user) },
      'SCRAM-SHA-256': { kafka: this.sasl({ mechanism: 'SCRAM-SHA-256', ...own }) },
      'SCRAM-SHA-512': { kafka: this.sasl({ mechanism: 'SCRAM-SHA-512', ...own }) },
      OAUTHBEARER: {
        kafka: this.sasl({ mechanism: 'OAUTHBEARER', token: oauth }),
        http: bearer(oauth),
      },
      listed: { kafka: this.sasl({ mechanism: 'PLAIN', user, password: 'listed' }) },
      delegation: {
        kafka: this.sasl({
          mechanism: 'SCRAM-SHA-256',
          user: token.id,
          password: token.hmac,
          isToken: true,
        }),
        http: basic(token.id, token.hmac),
      },
      certificate: { kafka: { tls: { ca: this.ca, cert: pem, key: pem } }, http: {}, pem },
      key: { http: key(user) },
      jwt: { http: bearer(jwt) },
    }
    for (const [name, { http, pem: own }] of Object.entries(all)) {
      if (http === undefined) continue
      const issue = async (kind: string, body: object) => {
        const response = await this.door(0, own)(http, `POST /v1/${kind}`, {
          ...body,
          ttlSeconds: 3000,
        })
        expect(response.status, name).toBe(200)
        return (await response.json()) as Record<'token' | 'url', string>
      }
      all[`${name} token`] = {
        http: bearer((await issue('tokens', { grants: ['read:*', 'write:*'] })).token),
      }
      const { url } = await issue('links', { path: '/v1/topics/t/tail' })
      all[`${name} link`] = { link: url.slice(url.indexOf('/v1')) }
    }
    return all
  }

  sasl(login: Awaited<ReturnType<NonNullable<ClientSecurity['login']>>>): ClientSecurity {
    return { tls: { ca: this.ca }, login: () => Promise.resolve(login) }
  }

  async close(): Promise<void> {
    await this.#servers.shift()?.close()
    await Promise.all(this.#servers.map((server) => server.close()))
    await this.stage.close()
  }
}
