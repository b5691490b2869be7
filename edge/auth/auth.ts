// Authenticates requests. A request carries exactly one credential: an API key, a token or a
// password in a header, a read-only token in the URL, or a URL signature. A client certificate
// counts only if there is none. The cluster checks passwords, and the tokens that the gateway does
// not know.
import { fromBase64 } from '../../src/base/base64.ts'
import type { BrokerSecurity, Login, UserCredentials } from '../../src/security/gateway-policy.ts'
import { ANONYMOUS, principalName } from '../../src/security/identity.ts'
import { JWT_LENGTH_MAX, TOO_LONG } from '../../src/security/jwt/verifier.ts'
import { unauthenticated } from '../problems.ts'
import type { ApiKeys } from './api-keys.ts'
import { holderOf } from './delegation.ts'
import type { ClusterIssuers, JwtIssuers, Note } from './jwt.ts'
import type { UrlSigner } from './signed-urls.ts'
import type { Principal } from './permissions.ts'
import { isStreamToken, type StreamTokens } from './stream-tokens.ts'

/** Issues and verifies the credentials that are signed with the gateway's own secret. */
export interface Signers {
  readonly tokens: StreamTokens
  readonly urls: UrlSigner
}

/** The verifiers for each kind of credential. */
export interface AuthDeps {
  readonly keys: ApiKeys
  readonly issuers: JwtIssuers
  /** Null if `streamSecret` is not configured. */
  readonly signers: Signers | null
  readonly users?: Partial<Pick<BrokerSecurity, 'login' | 'certificate'>>
  /** Whether to serve clients without credentials, if the cluster does. */
  readonly allowsAnonymous?: boolean
}

/** The parts of a request that can carry a credential. */
export interface RequestCredentials {
  /** Returns a header's value, or null if it is absent. */
  header(name: string): string | null
  /** The `token` query parameter. */
  readonly urlToken: string | null
  /** The path and query, if the URL has a signature. */
  readonly signedUrl: string | null
  /** The client's IP address. */
  readonly host: string
  /** The client's verified certificate in DER, or null. */
  readonly certificate: Uint8Array | null
}

/** Why a request has no principal. `refused` is the cluster's verdict, which it has audited. */
export type Unauthenticated = 'missing' | 'invalid' | 'refused'

const AUTHORIZATION = /^(Basic|Bearer) ([\w.~+/=-]+)$/i
const JWT = /^[\w-]+\.[\w-]+\.[\w-]+$/

function userOf({ principal: user, ...login }: Login, isAmbient: boolean): Principal {
  return { ...login, name: principalName(user), user, grants: null, isAmbient }
}

/** Checks the credentials of requests. */
export class Auth {
  /** The signers of tokens and URLs, or null if `streamSecret` is not configured. */
  readonly signers: Signers | null
  /** The result for a client without credentials, if the cluster admits such clients. */
  readonly anonymous: Principal | 'missing'
  readonly #deps: AuthDeps

  constructor(deps: AuthDeps) {
    this.#deps = deps
    this.signers = deps.signers
    const login = { principal: ANONYMOUS, mechanism: 'none', stamp: null, expiresAtMs: null }
    this.anonymous = deps.allowsAnonymous === true ? userOf(login, true) : 'missing'
  }

  /** Returns the request's principal. Throws a 401 problem, or `retry` if a verifier is down. */
  async authenticate(
    credentials: RequestCredentials,
    cluster?: ClusterIssuers,
    note?: Note,
  ): Promise<Principal | Unauthenticated> {
    const { keys, signers, users } = this.#deps
    const { urlToken, signedUrl } = credentials
    const authorization = credentials.header('authorization')
    const key = credentials.header('x-api-key')
    const presented = [authorization, key, urlToken, signedUrl].filter((value) => value !== null)
    // Two credentials could name different principals, which would make the request ambiguous.
    if (presented.length > 1) return 'invalid'
    if (authorization !== null)
      return this.#fromHeader(authorization, credentials.host, cluster, note)
    if (key !== null) return keys.find(key) ?? 'invalid'
    if (signedUrl !== null) {
      return holderOf((await signers?.urls.verify(signedUrl)) ?? null, this.#deps) ?? 'invalid'
    }
    if (urlToken !== null) {
      const token = (await signers?.tokens.verify(urlToken)) ?? null
      const scope = token?.scope.filter(({ action }) => action === 'read') ?? []
      return holderOf(token && { ...token, scope }, this.#deps) ?? 'invalid'
    }
    const der = credentials.certificate
    if (der === null) return 'missing'
    const login = users?.certificate?.(der, credentials.host) ?? null
    return login === null ? 'invalid' : userOf(login, true)
  }

  /** Whether the settings behind a principal that `earlier` has accepted are unchanged. */
  upholds({ keyStamp = '', issuer = '', scope }: Principal, earlier: Auth): boolean {
    if (earlier === this) return true
    const basisIn = ({ keys, issuers }: AuthDeps): string =>
      JSON.stringify([keys.withStamp(keyStamp), issuers.named(issuer)])
    const isSigned = scope === undefined || earlier.signers === this.signers
    return isSigned && basisIn(this.#deps) === basisIn(earlier.#deps)
  }

  async #fromHeader(
    header: string,
    host: string,
    cluster?: ClusterIssuers,
    note?: Note,
  ): Promise<Principal | Unauthenticated> {
    const { keys, issuers, signers } = this.#deps
    const [, scheme = '', token = ''] = AUTHORIZATION.exec(header) ?? []
    if (scheme.toLowerCase() === 'basic') return this.#login(parseBasic(token), host)
    if (token.length > JWT_LENGTH_MAX) throw unauthenticated(TOO_LONG)
    if (isStreamToken(token)) {
      return holderOf((await signers?.tokens.verify(token)) ?? null, this.#deps) ?? 'invalid'
    }
    const known = keys.find(token) ?? (await issuers.verify(token, cluster, note))
    return known ?? this.#login(JWT.test(token) ? { token } : null, host)
  }

  async #login(
    credentials: UserCredentials | null,
    host: string,
  ): Promise<Principal | Unauthenticated> {
    const { users } = this.#deps
    if (credentials === null || users?.login === undefined) return 'invalid'
    const login = await users.login(credentials, host)
    return login === null ? 'refused' : userOf(login, 'password' in credentials)
  }
}

/** Decodes `user:password` in UTF-8 (RFC 7617). Returns null if it is malformed. */
function parseBasic(encoded: string): UserCredentials | null {
  const bytes = fromBase64(encoded) ?? new Uint8Array(0)
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  const colon = text.indexOf(':')
  if (colon < 1 || text.includes('\ufffd')) return null
  return { user: text.slice(0, colon), password: text.slice(colon + 1) }
}
