// The response of `GET /v1/session`, which tells a client who it is and what it may do. The console
// uses it to hide controls. It decides nothing: every route checks the rights again.

/** The kinds of resources. A `transaction` is a transactional id. */
export const RESOURCE_KINDS = ['cluster', 'topic', 'group', 'subject', 'transaction'] as const
/** One of `RESOURCE_KINDS`. */
export type ResourceKind = (typeof RESOURCE_KINDS)[number]

/** An operation of Kafka's ACLs. */
export type Right =
  'read' | 'write' | 'create' | 'delete' | 'alter' | 'describe' | 'describeConfigs' | 'alterConfigs'

/** Maximum names in one request. */
export const NAMES_MAX = 100

/** The client's rights on one resource. */
export interface ResourceRights {
  readonly kind: ResourceKind
  /** Null stands for at least one resource of the kind. */
  readonly name: string | null
  readonly rights: readonly Right[]
}

/** A client as the gateway sees it. */
export interface Session {
  /** Such as `User:alice`. Null if the gateway does not authenticate. */
  readonly principal: string | null
  /** Such as `PLAIN` or `api-key`. An anonymous client has `none`. */
  readonly mechanism: string
  /** Null if the credential does not expire. */
  readonly expiresAtMs: number | null
  /** False for a gateway over a bucket alone. It does not say that any broker runs. */
  readonly hasBrokers: boolean
  /** Whether the client has every right on every resource. */
  readonly isUnrestricted: boolean
  /** The requested names. If there are none, one entry without a name for each kind. */
  readonly resources: readonly ResourceRights[]
}
