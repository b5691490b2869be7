// The security of a cluster as an HTTP gateway sees it. A broker's own gateway reads it from the
// metadata. A standalone gateway gets a copy from a broker or from the bucket's snapshot.
//
// A stamp is a public fingerprint of one password or API key. It changes when the credential is
// replaced, so cached logins, open streams and delegated tokens can end with their credential.
import type { Call } from '../ports/upstream.ts'
import type { Acl } from './acl/acl.ts'
import type { AccessPolicy, Membership } from './acl/authorizer.ts'
import type { Guard } from './acl/guard.ts'
import type { Audit } from './audit/audit-event.ts'
import type { ClientQuotas } from './quota/client-quotas.ts'
import type { Quota } from './quota/quota.ts'

/** The listener name of HTTP clients in identities. */
export const HTTP_LISTENER = 'HTTP'

/** A secured cluster rewrites its snapshot at least this often, to show that it is current. */
export const POLICY_HEARTBEAT_MS = 300_000

/** The reason why a provider's token for a reserved principal is refused. */
export const RESERVED_NAME =
  'the token names a super user or a trusted gateway; set super.users.from.provider to allow that'

/** An issuer that the brokers trust, and the claims from which they take an identity. */
export interface ClusterIssuer {
  readonly issuer: string
  readonly audiences: readonly string[]
  readonly subjectClaim: string
  /** Empty if groups are not roles. */
  readonly groupsClaim: string
}

/** The policy as it travels to gateways, in JSON. It contains no secrets. */
export interface PolicyDocument {
  /** A gateway refuses a format that it does not know. */
  readonly format: 1
  readonly access: AccessPolicy
  readonly allowsAnonymous: boolean
  readonly isAudited: boolean
  readonly acls: readonly Acl[]
  readonly roleMembers: readonly Membership[]
  readonly quotas: readonly Quota[]
  /** The stamps of all passwords and delegation tokens. */
  readonly stamps: readonly string[]
  /** See `Policy`. Older brokers send none of these. */
  readonly revoked?: readonly string[]
  readonly reserved?: readonly string[]
  readonly issuers?: readonly ClusterIssuer[]
}

/** The policy in force. */
export interface Policy {
  readonly guard: Guard
  readonly audit: Audit
  readonly quotas: ClientQuotas
  readonly allowsAnonymous: boolean
  /** Whether a password with this stamp still exists. */
  hasStamp(stamp: string): boolean
  /** Whether a user's credentials without a stamp, or the certificates of a key, are refused. */
  isRevoked(subject: string): boolean
  /** The principals that an identity provider may not name. */
  readonly reserved: readonly string[]
  /** The issuers of all listeners, HTTP's first. */
  readonly issuers: readonly ClusterIssuer[]
}

/** The credentials of a cluster user. */
export type UserCredentials =
  { readonly user: string; readonly password: string } | { readonly token: string }

/** An authenticated cluster user. */
export interface Login {
  /** Type and name, such as `User:alice`. */
  readonly principal: string
  readonly mechanism: string
  /** The delegation token that has logged in for its owner. */
  readonly tokenId?: string
  /** See `Identity`. */
  readonly roles?: readonly string[]
  /** See `CertificateTerms`. */
  readonly certificateKey?: string
  /** Null if the metadata does not hold the credential. */
  readonly stamp: string | null
  /** Wall time, or null if the credential does not expire. */
  readonly expiresAtMs: number | null
}

/** A gateway's access to the security of its cluster. */
export interface ClusterSecurity {
  /** Reloads the policy if that is due. Returns null if there is nothing to wait for. */
  refresh(call?: Call): Promise<void> | null
  /** Returns the policy, or null if the cluster is not secured. Throws if it is out of date. */
  policy(): Policy | null
  /** Returns null if the credentials are invalid. Throws `retry` if it cannot decide now. */
  login(credentials: UserCredentials, host: string): Promise<Login | null>
}

/** The additional services of a broker. */
export interface BrokerSecurity extends ClusterSecurity {
  policy(): Policy
  /** The principals that may act for other users. */
  readonly trustedGateways: readonly string[]
  /** False if the broker has lost contact with the controller, so its policy may be outdated. */
  isCurrent(): boolean
  /** Returns the encoded `PolicyDocument` and a tag that changes with it. */
  document(): { readonly bytes: Uint8Array; readonly tag: string }
  /** Returns the user of a verified client certificate in DER, or null if no rule maps it. */
  certificate(der: Uint8Array, host: string): Login | null
}
