// Authenticates and authorizes requests. A request carries exactly one credential: an API key or
// token in a header, a read-only token in the URL, or a URL signature. Missing and invalid
// credentials get the same 401 response, so clients cannot probe for keys, issuers or topics.
import { ProblemError, forbidden } from '../problems.ts'
import type { ApiKeys } from './api-keys.ts'
import type { JwtIssuers } from './jwt.ts'
import type { Links } from './links.ts'
import { mayDo, type Action, type Principal } from './permissions.ts'
import type { StreamTokens } from './stream-tokens.ts'

/** Issues and verifies the credentials that are signed with the gateway's own secret. */
export interface Signers {
  readonly tokens: StreamTokens
  readonly links: Links
}

/** The verifiers for each kind of credential. */
export interface AuthDeps {
  readonly keys: ApiKeys
  readonly issuers: JwtIssuers
  /** Null if `streamSecret` is not configured. */
  readonly signers: Signers | null
}

/** The parts of a request that can carry a credential. */
export interface RequestCredentials {
  /** Returns a header's value, or null if it is absent. */
  header(name: string): string | null
  /** The `token` query parameter. */
  readonly urlToken: string | null
  /** The path and query, if the URL has a signature. */
  readonly signedUrl: string | null
}

const unauthenticated = (): ProblemError =>
  new ProblemError({
    status: 401,
    type: 'unauthenticated',
    title: 'Authentication required',
    detail: 'Send a valid API key or an unexpired token as Authorization: Bearer.',
    headers: { 'www-authenticate': 'Bearer realm="stratalog"' },
  })

/** Checks the credentials and grants of requests. */
export class Auth {
  readonly #deps: AuthDeps

  constructor(deps: AuthDeps) {
    this.#deps = deps
  }

  /** The token and link signers, or null if `streamSecret` is not configured. */
  get signers(): Signers | null {
    return this.#deps.signers
  }

  /** Returns the request's principal. Throws a 401 problem unless it has one valid credential. */
  async authenticate(credentials: RequestCredentials): Promise<Principal> {
    const { keys, issuers, signers } = this.#deps
    const { urlToken, signedUrl } = credentials
    const bearer = bearerOf(credentials.header('authorization'))
    const key = credentials.header('x-api-key')
    const presented = [bearer, key, urlToken, signedUrl].filter((value) => value !== null)
    // Two credentials could name different principals, which would make the request ambiguous.
    if (presented.length !== 1) throw unauthenticated()
    let principal: Principal | null = null
    if (signedUrl !== null) principal = (await signers?.links.verify(signedUrl)) ?? null
    else if (urlToken !== null) principal = readOnly(await signers?.tokens.verify(urlToken))
    else if (key !== null) principal = keys.find(key)
    else if (bearer !== null) {
      principal = keys.find(bearer) ?? (await issuers.verify(bearer))
      principal ??= (await signers?.tokens.verify(bearer)) ?? null
    }
    if (principal === null) throw unauthenticated()
    return principal
  }

  /** Returns the principal if it may perform `action` on `topic`. Throws a 401 or 403 problem. */
  async authorize(
    credentials: RequestCredentials,
    action: Action,
    topic: string,
  ): Promise<Principal> {
    const principal = await this.authenticate(credentials)
    if (mayDo(principal, action, topic)) return principal
    throw forbidden(`${action} this topic`)
  }
}

/** Extracts a bearer token. Other schemes yield '', which matches no principal. */
function bearerOf(header: string | null): string | null {
  if (header === null) return null
  return /^Bearer ([\w.~+/=-]+)$/i.exec(header)?.[1] ?? ''
}

/** Restricts a principal to its read grants. */
const readOnly = (principal: Principal | null | undefined): Principal | null =>
  principal
    ? { ...principal, grants: principal.grants.filter(({ action }) => action === 'read') }
    : null
