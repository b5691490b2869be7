// The types of the admin routes of users, roles, ACLs, quotas and the audit log. No response holds
// a password, a salt or a key.

/** The routes of security. */
export interface SecurityRoutes {
  'GET /v1/admin/users': { query: Listing; response: Listed<User> }
  'POST /v1/admin/users': { body: NewUser }
  'PUT /v1/admin/users/{user}/password': { body: Pick<NewUser, 'password'> }
  'DELETE /v1/admin/users/{user}': object
  'GET /v1/admin/revocations': { query: Listing; response: Listed<{ readonly subject: string }> }
  'POST /v1/admin/revocations': { body: AccessChange; response: AccessResult }
  'GET /v1/admin/roles': { query: Listing; response: Listed<RoleMember> }
  'POST /v1/admin/roles': { body: RoleMember & { readonly isMember: boolean } }
  'GET /v1/admin/acls': { query: AclQuery; response: Listed<Rule> }
  'POST /v1/admin/acls': { body: Rules }
  'POST /v1/admin/acls/delete': { body: Rules; response: Reach & { readonly deleted: number } }
  'GET /v1/admin/quotas': { query: Listing; response: Listed<EntityQuotas> }
  'POST /v1/admin/quotas': { body: EntityQuotas<number | null> }
  'GET /v1/admin/audit': { query: AuditQuery; response: AuditPage }
}

/** Selects a page of a list. */
export interface Listing {
  /** Text that one of an item's names must contain, in any case. */
  readonly search: string
  readonly offset: number
  readonly limit: number
}

/** A page of a list, and the number of items that match. */
export interface Listed<Item> {
  readonly total: number
  readonly items: readonly Item[]
}

/** A user that has a password. */
export interface User {
  readonly name: string
  readonly mechanisms: readonly string[]
  /** Whether `super.users` of the answering broker names the user. */
  readonly isSuperUser: boolean
}

/** The shortest password that the routes set. */
export const PASSWORD_LENGTH_MIN = 8

/** A user to create. */
export interface NewUser {
  readonly name: string
  readonly password: string
}

/**
 * `disconnect` ends Kafka connections and delegation tokens, and leaves all other credentials.
 * `refuse` is a tool's revocation: it leaves passwords, and files may lift it from certificates.
 */
export const ACCESS_ACTIONS = ['revoke', 'refuse', 'disconnect', 'admit', 'admit-password'] as const

/** A change to the access of `User:NAME`, or of the certificates with the key `Key:SHA256`. */
export interface AccessChange {
  readonly action: (typeof ACCESS_ACTIONS)[number]
  readonly subject: string
}

/** The outcome of a change. */
export interface AccessResult extends Reach {
  /** Whether a revoked user had no password, token, ACL or role. The name may be wrong. */
  readonly isUnknown: boolean
}

/** The brokers that may not enforce a loss of access yet: they are down or isolated. */
export interface Reach {
  readonly unconfirmed: readonly number[]
}

/** A principal such as `User:alice`, and its role without the prefix `Role:`. */
export interface RoleMember {
  readonly role: string
  readonly principal: string
}

/** An ACL. Its codes have the names of Kafka's tools, such as `Topic` and `DescribeConfigs`. */
export interface Rule {
  readonly principal: string
  readonly permission: string
  readonly operation: string
  readonly resourceType: string
  readonly patternType: string
  readonly resourceName: string
  readonly host: string
}

/** ACLs to create or delete. */
export interface Rules {
  readonly acls: readonly Rule[]
}

/** Selects ACLs. */
export interface AclQuery
  extends Listing, Partial<Pick<Rule, 'principal' | 'permission' | 'resourceType'>> {
  /** A name that the ACL's pattern must cover. */
  readonly resource?: string
}

/** The clients that a quota covers. Null is the default for all names. `ip` stands alone. */
export interface Entity {
  readonly user?: string | null
  readonly clientId?: string | null
  readonly ip?: string | null
}

/** The quotas of one entity, by Kafka's names. In a change, null removes one. */
export interface EntityQuotas<Value = number> {
  readonly entity: Entity
  readonly limits: Readonly<Record<string, Value>>
}

/** Selects entries of the audit log. */
export interface AuditQuery extends Omit<Listing, 'offset'> {
  /** The offset below which to search. Defaults to the end of the log. */
  readonly before?: number
  readonly principal?: string
  readonly outcome?: AuditEntry['outcome']
}

/** An entry of the audit log, without its hashes. */
export interface AuditEntry {
  /** Its offset in the audit topic. */
  readonly offset: number
  readonly timeMs: number
  readonly broker: number
  readonly principal: string
  readonly host: string
  readonly listener: string
  readonly mechanism: string
  readonly action: string
  readonly resource: string | null
  readonly outcome: 'allowed' | 'refused'
  readonly detail: string
  readonly count: number
}

/** Matching entries, the newest first. A page may be short or empty before the log ends. */
export interface AuditPage {
  readonly entries: readonly AuditEntry[]
  /** The `before` of the next page, or null after the oldest entry. */
  readonly next: number | null
}
