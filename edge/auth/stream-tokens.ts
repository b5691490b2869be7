// Short-lived tokens for browsers, which cannot keep an API key secret. A token carries a subset of
// its creator's grants, and every gateway with the same secret accepts it. EventSource cannot send
// headers, so a token may appear in the URL. There it is read-only, because URLs end up in logs and
// browser histories.
import { SignJWT, jwtVerify } from 'jose'
import { grantText, mayGrant, TOKEN_S_MAX, type Grant, type Principal } from './permissions.ts'
import { grantsOf } from './jwt.ts'

const AUDIENCE = 'stratalog:stream'
const TYPE = 'stream+jwt'
const ALGORITHM = 'HS256'
const SECRET_BYTES_MIN = 32

/** Issues and verifies tokens with one secret. */
export class StreamTokens {
  readonly #secret: Uint8Array

  /** Throws RangeError if the secret is shorter than 32 bytes. */
  constructor(secret: Uint8Array) {
    if (secret.length < SECRET_BYTES_MIN) {
      throw new RangeError('A secret for stream tokens must have at least 32 bytes')
    }
    this.#secret = secret
  }

  /** Issues a token. Returns null if `grants` is empty or exceeds the principal's own grants. */
  async issue(
    principal: Principal,
    grants: readonly Grant[],
    seconds: number,
  ): Promise<string | null> {
    if (grants.length === 0 || !grants.every((grant) => mayGrant(principal, grant))) return null
    const ttlSeconds = Math.min(Math.max(Math.floor(seconds), 1), TOKEN_S_MAX)
    return new SignJWT({ scope: grants.map(grantText).join(' ') })
      .setProtectedHeader({ alg: ALGORITHM, typ: TYPE })
      .setSubject(principal.name)
      .setAudience(AUDIENCE)
      .setIssuedAt()
      .setExpirationTime(`${ttlSeconds} s`)
      .sign(this.#secret)
  }

  /** Returns the token's principal, or null if it is altered, expired or of another type. */
  async verify(token: string): Promise<Principal | null> {
    try {
      const { payload } = await jwtVerify(token, this.#secret, {
        audience: AUDIENCE,
        algorithms: [ALGORITHM],
        typ: TYPE,
        maxTokenAge: TOKEN_S_MAX,
        requiredClaims: ['exp', 'sub'],
      })
      return { name: payload.sub ?? '', grants: grantsOf(payload['scope']), isDelegated: true }
    } catch {
      // jose throws for every kind of invalid token.
      return null
    }
  }
}
