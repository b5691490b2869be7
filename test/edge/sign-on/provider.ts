// Runs oidc-provider on loopback, with its own login pages, which accept any name. It rotates
// refresh tokens, and ends a login whose refresh token is used twice.
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { Provider } from 'oidc-provider'
import { freeBasePort } from '../../support/ports.ts'

export const AUDIENCE = 'urn:stratalog'
export const CLIENT_SECRET = 'the secret-of_the console'

function newKey(): object {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  return { ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }
}

/** It has the clients `public` and `secret`. Access tokens are opaque without a `resource`. */
export class TestProvider {
  url = ''
  /** The lifetime and the audience of new access tokens. */
  tokenSeconds = 600
  audience = AUDIENCE
  /** Further claims of new access tokens. */
  claims = {}
  /** Changes a JSON response on its way out. */
  tamper: ((path: string, body: Record<string, unknown>) => void) | null = null
  readonly counts = { 'grant.success': 0, 'grant.revoked': 0 }
  /** What the provider stores. Clearing it ends all logins. */
  readonly stored = new Map<string, Record<string, unknown>>()
  #pages: readonly string[] = []
  #key = newKey()
  #handle: RequestListener | null = null
  readonly #server = createServer((...call) => this.#handle?.(...call))

  /** Starts it, or brings it back to its usual behaviour. */
  async start(): Promise<void> {
    Object.assign(this, { tokenSeconds: 600, audience: AUDIENCE, claims: {}, tamper: null })
    if (this.#server.listening) return
    this.url ||= `http://127.0.0.1:${await freeBasePort()}`
    if (this.#handle === null) this.#configure()
    await once(this.#server.listen(Number(new URL(this.url).port), '127.0.0.1'), 'listening')
  }

  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.#server.closeAllConnections()
    await closed
  }

  /** Registers the redirect URIs. */
  allow(...pages: string[]): void {
    this.#pages = pages
    this.#configure()
  }

  /** Replaces the signing key, and withdraws the old one at once. */
  rotateKey(): void {
    this.#key = newKey()
    this.#configure()
  }

  /** The `signOn` of an auth file. */
  signOn(changes: object = {}): object {
    const parameters = { resource: AUDIENCE, prompt: 'consent' }
    return { issuer: this.url, clientId: 'public', parameters, ...changes }
  }

  /** An entry of `issuers`. */
  issuer(audience = AUDIENCE): object {
    const keys = `${this.url}/jwks`
    return { issuer: this.url, audience, algorithm: 'RS256', keys, grantClaims: ['roles'] }
  }

  /** The settings of a broker that accepts the access tokens. */
  brokerSettings(): Record<string, string> {
    return {
      'sasl.enabled.mechanisms': 'SCRAM-SHA-256,OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url': `${this.url}/jwks`,
      'sasl.oauthbearer.expected.issuer': this.url,
      'sasl.oauthbearer.expected.audience': AUDIENCE,
      'sasl.oauthbearer.clock.skew.seconds': '0',
    }
  }

  /** Submits the provider's forms as a person. Returns the URL at which they end. */
  async visit(start: string, answers: Record<string, string> = {}): Promise<URL> {
    const cookies = new Map<string, string>()
    let url = new URL(start)
    let body: URLSearchParams | null = null
    for (let steps = 0; url.origin === this.url && steps < 12; steps++) {
      const headers = { cookie: [...cookies.values()].join('; ') }
      const method = body === null ? 'GET' : 'POST'
      const response: Response = await fetch(url, { method, body, headers, redirect: 'manual' })
      for (const cookie of response.headers.getSetCookie()) {
        cookies.set(cookie.replace(/=.*/, ''), cookie.replace(/;.*/, ''))
      }
      const html = await response.text()
      const location = response.headers.get('location')
      const next = location ?? /<form[^>]* action="(.+?)"/.exec(html)?.[1]
      if (next === undefined) break
      url = new URL(next, url)
      const form = new URLSearchParams({ login: 'ada', password: 'any', ...answers })
      for (const [, name = '', value = ''] of html.matchAll(/"hidden" name="(.+?)" value="(.*?)"/g))
        form.set(name, value)
      body = location === null ? form : null
    }
    return url
  }

  #configure(): void {
    const pages = [`${this.url}/unused`, ...this.#pages]
    const device = 'urn:ietf:params:oauth:grant-type:device_code'
    const client = {
      redirect_uris: pages,
      post_logout_redirect_uris: pages,
      grant_types: ['authorization_code', 'refresh_token', device],
    }
    const roles = ['read:*']
    const others = ['DeviceCode', 'Grant', 'Interaction', 'RefreshToken', 'Session']
    const provider = new Provider(this.url, {
      adapter: (kind: string) => this.#storeOf(kind),
      clients: [
        { ...client, client_id: 'public', token_endpoint_auth_method: 'none' },
        { ...client, client_id: 'secret', client_secret: CLIENT_SECRET },
      ],
      jwks: { keys: [this.#key] },
      cookies: { keys: ['test'] },
      pkce: { required: () => true },
      rotateRefreshToken: true,
      conformIdTokenClaims: false,
      claims: { openid: ['sub', 'roles'] },
      findAccount: (_: unknown, sub: string) => ({
        accountId: sub,
        claims: () => ({ sub, roles }),
      }),
      extraTokenClaims: () => ({ roles, ...this.claims }),
      ttl: {
        ...Object.fromEntries(others.map((kind) => [kind, 600])),
        AccessToken: () => this.tokenSeconds,
        IdToken: () => this.tokenSeconds,
      },
      features: {
        deviceFlow: { enabled: true },
        revocation: { enabled: true },
        resourceIndicators: {
          getResourceServerInfo: () => ({
            scope: '',
            audience: this.audience,
            accessTokenFormat: 'jwt',
          }),
        },
      },
    })
    for (const event of Object.keys(this.counts) as (keyof typeof this.counts)[]) {
      provider.on(event, () => this.counts[event]++)
    }
    provider.use(async (context, next) => {
      await next()
      const { path, body } = context
      // Its pages would load a font from the internet.
      if (typeof body === 'string') context.body = body.replaceAll(/@import url\(.*?\);/g, '')
      if (typeof body !== 'object' || body === null) return
      if (path === '/device/auth') Object.assign(body, { interval: 0.1 })
      this.tamper?.(path, body as Record<string, unknown>)
    })
    this.#handle = provider.callback()
  }

  /** The provider's storage adapter. It outlives a change of the configuration. */
  #storeOf(kind: string): object {
    const { stored } = this
    const where = (field: string, value: string) =>
      [...stored].filter(([key, item]) => key.startsWith(`${kind} `) && item[field] === value)
    return {
      upsert: async (id: string, item: object) => stored.set(`${kind} ${id}`, { ...item }),
      find: async (id: string) => stored.get(`${kind} ${id}`),
      findByUid: async (uid: string) => where('uid', uid)[0]?.[1],
      findByUserCode: async (code: string) => where('userCode', code)[0]?.[1],
      consume: async (id: string) =>
        Object.assign(stored.get(`${kind} ${id}`) ?? {}, { consumed: 1 }),
      destroy: async (id: string) => stored.delete(`${kind} ${id}`),
      revokeByGrantId: async (id: string) =>
        where('grantId', id).map(([key]) => stored.delete(key)),
    }
  }
}
