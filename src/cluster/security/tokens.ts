// Decides changes to delegation tokens (KIP-48). The controller decides renewals too, so a renewal
// that races with a revocation cannot bring the token back. It never sees a token's HMAC.
import { ErrorCode } from '../../base/error-codes.ts'
import { principalName } from '../../security/identity.ts'
import type { Decision } from '../decision.ts'
import { chunked } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { isRevoked, managersOf, subjectsOf } from './revoked.ts'
import type { StoredToken } from './security-records.ts'

const TOKENS_MAX = 20_000
/** Every user may create tokens, so one user must not be able to reach the cluster's limit. */
export const TOKENS_PER_REQUESTER_MAX = 2000

/** A request to let a token expire `periodMs` after `nowMs`. A negative period removes it. */
export interface ExpiryChange {
  readonly tokenId: string
  readonly principal: string
  readonly nowMs: number
  readonly periodMs: number
}

/** An error code, and the token's expiry if the code is 0. */
export interface TokenOutcome {
  readonly code: number
  readonly expiryMs: number
}

const refusal = (code: number): Decision<TokenOutcome> => ({
  entries: [],
  result: { code, expiryMs: -1 },
})

const store = (token: StoredToken): Decision<TokenOutcome> => ({
  entries: [[{ kind: 'token', token }]],
  result: { code: 0, expiryMs: token.expiryMs },
})

/** Whether a token has expired at the wall-clock time `nowMs`. */
export const hasExpired = (token: StoredToken, nowMs: number): boolean => token.expiryMs <= nowMs

/** Adds a token, unless a limit is reached or one of its principals has no access. */
export function createToken(image: ClusterImage, token: StoredToken): Decision<TokenOutcome> {
  const { tokens, credentials } = image.security
  const isGone = (principal: string): boolean =>
    isRevoked(image.security, principal) &&
    !(principal.startsWith('User:') && credentials.has(principalName(principal)))
  if (subjectsOf(token).some(isGone)) return refusal(ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
  let own = 0
  tokens.forEach(({ requester }) => (own += Number(requester === token.requester)))
  const isFull = tokens.size >= TOKENS_MAX || own >= TOKENS_PER_REQUESTER_MAX
  return isFull && !tokens.has(token.tokenId) ? refusal(ErrorCode.POLICY_VIOLATION) : store(token)
}

/** Renews, shortens or removes a token. The expiry never exceeds the token's maximum. */
export function setTokenExpiry(
  image: ClusterImage,
  { tokenId, principal, nowMs, periodMs }: ExpiryChange,
): Decision<TokenOutcome> {
  const token = image.security.tokens.get(tokenId)
  if (token === undefined) return refusal(ErrorCode.DELEGATION_TOKEN_NOT_FOUND)
  if (periodMs >= 0 && hasExpired(token, nowMs)) return refusal(ErrorCode.DELEGATION_TOKEN_EXPIRED)
  if (!managersOf(token).includes(principal)) {
    return refusal(ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH)
  }
  if (periodMs >= 0) return store({ ...token, expiryMs: Math.min(token.maxMs, nowMs + periodMs) })
  return { entries: [[{ kind: 'removeToken', tokenId }]], result: { code: 0, expiryMs: nowMs } }
}

/** Removes all expired tokens. */
export function removeExpiredTokens(image: ClusterImage, nowMs: number): Decision<null> {
  const expired = [...image.security.tokens.values()].filter((token) => hasExpired(token, nowMs))
  const entries = chunked(expired.map(({ tokenId }) => ({ kind: 'removeToken', tokenId })))
  return { entries, result: null }
}
