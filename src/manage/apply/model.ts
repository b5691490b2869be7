// The types that the parts of `apply` share. A resource declares items, such as a user, its quota
// and each of its ACLs. An item is a flat map of text, so one pure function compares all types. A
// driver reads and writes one type in bulk.
import type { Address } from '../../ports/network.ts'
import type { Call } from '../client/admin/registry.ts'
import type { Client } from '../client/client.ts'
import type { ClientSecurity } from '../client/dialer.ts'
import type { SecretRef } from './kinds.ts'
import type { Path, Resource } from './resource.ts'

/** The types in the order of their creation. A user can log in only once its limits exist. */
export const CREATED = [
  'topic',
  'schema',
  'group',
  'quota',
  'acl',
  'member',
  'user',
  'link',
  'push',
] as const

/**
 * A login is a name's access by any credential, and a list is all ACLs of a principal or all
 * members of a role. Both always exist, and have an owner like any other item.
 */
export const TYPES: readonly ['login', 'list', ...typeof CREATED] = ['login', 'list', ...CREATED]

/** The ways in which a user logs in. */
export const METHODS = ['password', 'certificate', 'external'] as const
/** One of them. */
export type Method = (typeof METHODS)[number]

/** The field that stands for an item's secret. */
export const SECRET_FIELD = 'credentials'

/** The fingerprint of a secret while a run writes it. */
export const UNFINISHED = 'unfinished'

/** The type of an item. */
export type Type = (typeof TYPES)[number]
/** Canonical values by name. They never hold a secret. */
export type Fields = Readonly<Record<string, string>>

/** The identity of an item. A name with several parts is JSON. */
export interface Named {
  readonly type: Type
  readonly name: string
}

/** Returns a key that is unique across types. */
export const keyOf = ({ type, name }: Named): string => `${type} ${name}`

/** An item as a resource declares it. */
export interface Item extends Named {
  readonly fields: Fields
  /** Fields that only a creation sets. Afterwards the cluster's values stand. Null sets nothing. */
  readonly defaults?: Readonly<Record<string, string | null>>
  /** Fields that a creation sets, and to which another value in the cluster returns. */
  readonly presets?: Fields
  readonly secret?: string
  readonly method?: Method
  readonly resource: Resource
  /** Returns the place of a field in the resource, or of the whole item. */
  pathOf(field?: string): Path
}

/** An item as the cluster has it. */
export interface State extends Named {
  readonly fields: Fields
  /** Tells it from an earlier one with the same name. A user's changes with its password. */
  readonly id?: string | undefined
  /** The list that an ACL or a member belongs to. */
  readonly list?: string
  /** Whether the cluster has the wanted secret. Absent if it cannot tell. */
  readonly hasSecret?: boolean
  /** Marks an undeclared ACL that a link has copied, and would bring back. It is no drift. */
  readonly isCopy?: boolean
  /** The topics that a link has created as its mirrors. */
  readonly mirrors?: readonly string[]
  /** The parts that no resource can declare. */
  readonly extras?: readonly string[]
  /** Tells how it differs from its resource in a way that no change repairs. */
  readonly warning?: string | undefined
}

/** The ledger's record that an owner declares an item. */
export interface Claim extends Named {
  readonly owner: string
  /** The kind and name of the declaring resource. */
  readonly parent: string
  /** Whether the owner created the item. */
  readonly isOwn: boolean
  readonly id?: string | undefined
  /** A short, slow hash of a secret that the cluster cannot confirm. */
  readonly fingerprint?: string | undefined
  readonly method?: Method | undefined
  /** Whether the operator has taken the password from a Secret. */
  readonly isProvided?: boolean | undefined
  /** The resource's label and namespace, by which a run can select it. */
  readonly cluster?: string | undefined
  readonly namespace?: string | undefined
}

/** The change of one field. An absent side means the default. */
export interface Edit {
  readonly field: string
  readonly from?: string | undefined
  readonly to?: string | undefined
}

/** A creation lacks `state`, and a deletion lacks `item`. */
export interface Change extends Named {
  readonly item?: Item
  readonly state?: State | undefined
  /** The resource that causes the change. A prune has none. */
  readonly resource?: Resource | undefined
  readonly edits: readonly Edit[]
  /** The change as an earlier resource causes it, which declares the item too. */
  readonly twin?: Change | undefined
  /** Marks the deletion of a password whose user now has another login. Others revoke the user. */
  readonly keepsAccess?: boolean
  /** Marks a deletion that may hit what others rely on, such as an adopted item. */
  readonly isDoubtful?: boolean
}

/** Whether a change creates its item. */
export const isCreation = ({ state }: Change): boolean => state === undefined

/** Supplies what resources only name. Each method throws an error that is fit to show. */
export interface Sources {
  text(path: string, resource: Resource): Promise<string>
  secret(ref: SecretRef, resource: Resource): Promise<string>
  /** Returns the stored password of a user that the cluster lacks, or stores a new one. */
  newPassword(user: string): Promise<string>
  /** Sets a stored password aside, so that it is never used again. */
  retire?(user: string): Promise<void>
}

/** The connections to a cluster. */
export interface Cluster {
  readonly client: Client
  /** The means to open another connection. */
  readonly target: { readonly bootstrap: readonly Address[]; readonly security: ClientSecurity }
  /** Remembers the passwords that have logged in, so that repeated plans fill no audit log. */
  readonly confirmed?: Map<string, string>
  /** Runs before each batch of changes, and throws to end the run. */
  readonly demandLead?: () => void
  /** Gets a doubt about the connections, maybe several times. */
  readonly onDoubt?: (message: string) => Promise<void>
  /** Replaces the drivers of a plan. */
  readonly driverOf?: (type: Type) => Driver
  /** Runs requests against the HTTP port, which is dialled only if it is needed. */
  http<Result>(work: (call: Call) => Promise<Result>): Promise<Result>
}

/** Returns the name with which the run logs in, or '' if a certificate or a token gives it. */
export async function callerOf({ target }: Cluster): Promise<string> {
  const login = await target.security.login?.()
  return login && 'user' in login ? login.user : ''
}

/** Dependencies of a driver's checks and writes. */
export interface Run extends Cluster {
  readonly sources: Sources
  readonly acceptsLoss: boolean
  readonly acceptsLock?: boolean
  /** Whether the plan is only shown. Its reader then needs no right to make the changes. */
  readonly isPreview?: boolean
  /** In a check, the keys of the items that will exist after the run. */
  readonly declared?: ReadonlySet<string>
  /** Reports that one change is impossible. The others go on. */
  readonly fail: (change: Change, message: string, field?: string) => void
  /** Adds a warning to the plan. */
  readonly warn?: Run['fail']
}

/** Reads and writes the items of one type. */
export interface Driver {
  /** Whether a deletion loses data, and so needs consent. */
  readonly holdsData?: boolean
  /** Whether the item has a new id after this change. */
  renewsId?(change: Change): boolean
  /** Returns the name for people. */
  label?(name: string): string
  /** Returns at least the named items that exist. Null asks for all. */
  read(cluster: Cluster, names: ReadonlyMap<string, Item | null> | null): Promise<State[]>
  /** Finds impossible changes without making any. */
  check?(run: Run, changes: readonly Change[]): Promise<void>
  write(run: Run, changes: readonly Change[]): Promise<void>
}
