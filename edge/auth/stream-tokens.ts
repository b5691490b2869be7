// Short-lived tokens for browsers, which cannot keep an API key secret. A token carries a subset of
// its creator's rights, and every gateway with the same secret accepts it. EventSource cannot send
// headers, so a token may appear in the URL. There it is read-only, because URLs end up in logs and
// browser histories.
import { SignJWT, base64url, jwtVerify } from 'jose'
import type { Binding, Delegation } from './delegation.ts'
import { grantText, TOKEN_S_MAX, type Grant } from './permissions.ts'
import { grantsOf } from './jwt.ts'

const AUDIENCE = 'stratalog:stream'
const TYPE = 'stream+jwt'
const ALGORITHM = 'HS256'
const SECRET_BYTES_MIN = 32
const PREFIX = `${base64url.encode(JSON.stringify({ alg: ALGORITHM, typ: TYPE }))}.`

/** Whether a token claims to come from a gateway. */
export const isStreamToken = (token: string): boolean => token.startsWith(PREFIX)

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

  /** Issues a token. The caller must check that the issuer `name` may delegate `grants`. */
  issue(
    name: string,
    grants: readonly Grant[],
    seconds: number,
    binding: Binding | null,
  ): Promise<string> {
    const ttlSeconds = Math.min(Math.max(Math.floor(seconds), 1), TOKEN_S_MAX)
    const scope = grants.map(grantText).join(' ')
    // Older gateways ignore the binding, so a bound token must grant nothing through `scope`.
    return new SignJWT(binding === null ? { scope } : { within: scope, binding })
      .setProtectedHeader({ alg: ALGORITHM, typ: TYPE })
      .setSubject(name)
      .setAudience(AUDIENCE)
      .setIssuedAt()
      .setExpirationTime(`${ttlSeconds} s`)
      .sign(this.#secret)
  }

  /** Returns the token's content, or null if it is altered, expired or of another type. */
  async verify(token: string): Promise<Delegation | null> {
    try {
      const { payload } = await jwtVerify(token, this.#secret, {
        audience: AUDIENCE,
        algorithms: [ALGORITHM],
        typ: TYPE,
        maxTokenAge: TOKEN_S_MAX,
        requiredClaims: ['exp', 'sub'],
      })
      return {
        name: payload.sub ?? '',
        mechanism: 'gateway-token',
        scope: grantsOf(payload['within'] ?? payload['scope']),
        expiresAtMs: (payload.exp ?? 0) * 1000,
        binding: (payload['binding'] as Binding | undefined) ?? null,
      }
    } catch {
      // jose throws for every kind of invalid token.
      return null
    }
  }
}
