// Verifies JSON Web Tokens from trusted issuers. The settings fix each issuer's algorithm, audience
// and key source, so a token cannot choose them (RFC 8725). Each word of the `scope` claim (RFC
// 8693) can be a grant.
import {
  createLocalJWKSet,
  createRemoteJWKSet,
  customFetch,
  decodeJwt,
  type FetchImplementation,
  type JSONWebKeySet,
  type JWTPayload,
  type JWTVerifyGetKey,
} from 'jose'
import { OperatingError } from '../../src/base/errors.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { userPrincipal } from '../../src/security/identity.ts'
import { verifyJwt } from '../../src/security/jwt/verifier.ts'
import { userNameProblem } from '../../src/security/sasl/user-name.ts'
import { parseGrant, type Grant, type Principal } from './permissions.ts'

/** Public-key algorithms only. A shared secret would have to be stored on every gateway. */
export const JWT_ALGORITHMS = ['ES256', 'ES384', 'EdDSA', 'RS256', 'PS256'] as const

/** A trusted token issuer. */
export interface JwtIssuer {
  readonly issuer: string
  readonly audience: string
  readonly algorithm: (typeof JWT_ALGORITHMS)[number]
  /** The URL of the issuer's key set (JWKS), or the key set itself. */
  readonly keys: string | JSONWebKeySet
}

/** Tolerated clock skew. */
const TOLERANCE_S = 30
const TOKEN_LENGTH_MAX = 8_192
/** Maximum token age. Tokens cannot be revoked, so they must expire. */
const AGE_S_MAX = 86_400

interface TrustedIssuer extends JwtIssuer {
  readonly find: JWTVerifyGetKey
}

/** The issuers of one gateway. */
export class JwtIssuers {
  readonly #issuers: ReadonlyMap<string, TrustedIssuer>
  readonly #clock: Pick<Clock, 'wallMs'>

  /** `fetch` loads remote key sets. They are cached, and reloaded for an unknown key. */
  constructor(
    issuers: readonly JwtIssuer[],
    {
      fetch,
      clock,
    }: { readonly fetch: FetchImplementation; readonly clock: Pick<Clock, 'wallMs'> },
  ) {
    this.#clock = clock
    this.#issuers = new Map(
      issuers.map((entry) => [entry.issuer, { ...entry, find: keysOf(entry.keys, fetch) }]),
    )
  }

  /**
   * Returns the token's principal, or null if the token is untrusted, altered, expired or meant for
   * another audience. Throws `retry` if the issuer's keys cannot be fetched.
   */
  async verify(token: string): Promise<Principal | null> {
    if (token.length > TOKEN_LENGTH_MAX) return null
    try {
      const issuer = this.#issuers.get(decodeJwt(token).iss ?? '')
      if (issuer === undefined) return null
      const rules = {
        issuer: issuer.issuer,
        audiences: [issuer.audience],
        algorithms: [issuer.algorithm],
        keys: issuer.find,
        clockSkewSeconds: TOLERANCE_S,
        ageSecondsMax: AGE_S_MAX,
      }
      const result = await verifyJwt(token, rules, this.#clock.wallMs())
      if ('problem' in result) return null
      return principalOf(issuer.issuer, result.claims)
    } catch (error) {
      if (error instanceof OperatingError) throw error
      // decodeJwt throws for a malformed token.
      return null
    }
  }
}

const keysOf = (keys: JwtIssuer['keys'], fetch: FetchImplementation): JWTVerifyGetKey =>
  typeof keys === 'string'
    ? createRemoteJWKSet(new URL(keys), {
        [customFetch]: (...request) => requireOk(fetch(...request)),
      })
    : createLocalJWKSet(keys)

/** Maps a failed key fetch to `retry`, so that a valid token does not get a 401. */
async function requireOk(pending: Promise<Response>): Promise<Response> {
  const response = await pending.catch((cause: unknown) => {
    throw keysUnavailable(cause)
  })
  if (response.ok) return response
  // Release the connection. A Worker has only six.
  void response.body?.cancel().catch(() => undefined)
  throw keysUnavailable()
}

const keysUnavailable = (cause?: unknown): OperatingError =>
  new OperatingError('retry', "Cannot fetch the keys of the token's issuer: try again later", cause)

function principalOf(issuer: string, payload: JWTPayload): Principal | null {
  const { sub, scope, exp = 0 } = payload
  if (typeof sub !== 'string' || sub === '') return null
  return {
    name: `${sub} of ${issuer}`,
    user: userPrincipal(sub),
    mechanism: 'jwt',
    grants: grantsOf(scope),
    expiresAtMs: (exp + TOLERANCE_S) * 1000,
    ...(userNameProblem(sub) !== null && { isUnbound: true }),
  }
}

/** Parses the grants in a `scope` claim, ignoring scopes meant for other services. */
export function grantsOf(scope: unknown): Grant[] {
  if (typeof scope !== 'string') return []
  return scope.split(' ').flatMap((word) => parseGrant(word) ?? [])
}
