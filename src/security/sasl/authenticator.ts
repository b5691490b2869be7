// The vocabulary of authentication: the outcomes of a check, and the interfaces through which SASL
// sessions and the HTTP gateway request one.
import type { Identity } from '../identity.ts'

/** The address and listener of a client. */
export type Origin = Pick<Identity, 'host' | 'listener'>

/** An identity with the wall-clock time at which its credentials expire, or Infinity. */
export interface ExpiringIdentity extends Identity {
  readonly expiresAtMs: number
}

/** Checks credentials outside SASL. Both methods throw `retry` if they cannot decide now. */
export interface Authenticator {
  /** Returns the identity of a user or of a delegation token's id. Null if the check fails. */
  password(user: string, password: string, from: Origin): Promise<ExpiringIdentity | null>
  /** Returns the identity of an OAuth bearer token, or null if the token is invalid. */
  bearer(token: string, from: Origin): Promise<ExpiringIdentity | null>
}

/** The credentials are valid. */
export interface Accepted extends Pick<Identity, 'roles'> {
  readonly kind: 'accepted'
  readonly principal: string
  readonly tokenId: string | null
  /** The wall-clock time at which the credentials expire, or Infinity. */
  readonly expiresAtMs: number
  /** The last message to the client. */
  readonly message?: string
}

/** The credentials are invalid. Only operators see these fields. */
export interface Rejected {
  readonly kind: 'rejected'
  /** The cause and its remedy. It never contains unverified input. */
  readonly reason: string
  /** The claimed principal if it exists. An unknown name may be a misplaced password. */
  readonly principal: string | null
}

/** The exchange continues with a message to the client. */
export interface Challenge {
  readonly kind: 'challenge'
  readonly message: string
  readonly next: Exchange
}

/** The result of a completed check. */
export type Verdict = Accepted | Rejected

/** Processes the client's next SASL message. Throws `retry` if it cannot decide now. */
export type Exchange = (message: string) => Challenge | Verdict | Promise<Verdict>

/** Creates a rejection. */
export const rejected = (reason: string, principal: string | null = null): Rejected => ({
  kind: 'rejected',
  reason,
  principal,
})
