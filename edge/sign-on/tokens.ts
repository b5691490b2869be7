// The state of a pending or finished sign-on. The console and the command line share it.

/** The secrets of one run of the code flow. */
export interface Attempt {
  readonly state: string
  readonly nonce: string
  /** PKCE's code verifier (RFC 7636). */
  readonly verifier: string
}

/** The result of a sign-on or a refresh. */
export interface Tokens {
  /** The bearer token, a JWT. */
  readonly token: string
  /** The time until it expires. It is relative, because a browser's clock may be wrong. */
  readonly lifetimeMs: number
  readonly refreshToken?: string | undefined
  /** The ID token, if it may appear in the URL of the provider's logout page. */
  readonly logoutHint?: string | undefined
  /** The bearer token's issuer, audience and algorithm, for error messages. */
  readonly summary: string
}

/** Tokens with the time of their arrival, by the holder's wall clock. */
export interface HeldTokens extends Tokens {
  readonly receivedAtMs: number
}

const MARGIN_MS = 60_000
/** The pause after a refresh that did not reach the provider. */
export const REFRESH_PAUSE_MS = 5000

/** A token is due for a refresh in its last minute, or in the second half of a shorter life. */
export function phaseOf(held: HeldTokens, nowMs: number): 'fresh' | 'due' | 'expired' {
  const leftMs = held.receivedAtMs + held.lifetimeMs - nowMs
  if (leftMs <= 0) return 'expired'
  // The clock was set back, so the token's age is unknown.
  if (nowMs < held.receivedAtMs) return 'due'
  return leftMs < Math.min(MARGIN_MS, held.lifetimeMs / 2) ? 'due' : 'fresh'
}

/** All 401s have one problem type, so only the words of `unauthenticated` show a reason. */
const givesReason = (detail: string): boolean => detail.startsWith('The credential is refused')

/** Explains a server's refusal of a new token. The `detail` of its 401 may give a reason. */
export const notAccepted = ({ summary }: Tokens, detail = ''): string =>
  `The server refuses the provider's token (${summary}). ` +
  (givesReason(detail)
    ? detail
    : 'Its issuers or sasl.oauthbearer settings must match, and your access must not be revoked.')
