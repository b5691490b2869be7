// The security part of the cluster image. The whole and each of its maps keep their identity while
// they are unchanged, so readers can cache an index and compare references.
import type { Acl } from '../../security/acl/acl.ts'
import { aclKey } from '../../security/acl/acl.ts'
import type { Quota } from '../../security/quota/quota.ts'
import { quotaKey } from '../../security/quota/quota.ts'
import { PersistentMap } from '../persistent-map.ts'
import type { SecurityRecord, StoredCredential, StoredToken } from './security-records.ts'

/** One member of a role. `role` has no `Role:` prefix. */
export interface RoleMember {
  readonly role: string
  readonly principal: string
}

/** Identifies a membership in the image. */
export const memberKey = ({ role, principal }: RoleMember): string =>
  JSON.stringify([role, principal])

/** The security metadata. It is immutable. */
export interface SecurityImage {
  /** By `aclKey`. */
  readonly acls: PersistentMap<string, Acl>
  /** By `memberKey`. */
  readonly roleMembers: PersistentMap<string, RoleMember>
  /** By user name, then by mechanism. */
  readonly credentials: PersistentMap<string, ReadonlyMap<string, StoredCredential>>
  /** Secret values that brokers share, by name. */
  readonly secrets: PersistentMap<string, string>
  /** By token id. */
  readonly tokens: PersistentMap<string, StoredToken>
  /** By `quotaKey`. */
  readonly quotas: PersistentMap<string, Quota>
}

/** The security metadata of a new cluster. */
export const NO_SECURITY: SecurityImage = {
  acls: PersistentMap.empty(),
  roleMembers: PersistentMap.empty(),
  credentials: PersistentMap.empty(),
  secrets: PersistentMap.empty(),
  tokens: PersistentMap.empty(),
  quotas: PersistentMap.empty(),
}

function withEntry<V>(
  map: PersistentMap<string, V>,
  key: string,
  value: V | null,
): PersistentMap<string, V> {
  const draft = map.draft()
  if (value === null) draft.delete(key)
  else draft.set(key, value)
  return draft.freeze()
}

/** Returns the security metadata after one record. */
export function applySecurity(before: SecurityImage, record: SecurityRecord): SecurityImage {
  switch (record.kind) {
    case 'acl': {
      const { acl, isPresent } = record
      return { ...before, acls: withEntry(before.acls, aclKey(acl), isPresent ? acl : null) }
    }
    case 'roleMember': {
      const member = record.isMember ? { role: record.role, principal: record.principal } : null
      return { ...before, roleMembers: withEntry(before.roleMembers, memberKey(record), member) }
    }
    case 'credential': {
      const mechanisms = new Map(before.credentials.get(record.user))
      if (record.credential === null) mechanisms.delete(record.mechanism)
      else mechanisms.set(record.mechanism, record.credential)
      const kept = mechanisms.size === 0 ? null : mechanisms
      return { ...before, credentials: withEntry(before.credentials, record.user, kept) }
    }
    case 'secret':
      return { ...before, secrets: withEntry(before.secrets, record.name, record.value) }
    case 'token':
      return { ...before, tokens: withEntry(before.tokens, record.token.tokenId, record.token) }
    case 'removeToken':
      return { ...before, tokens: withEntry(before.tokens, record.tokenId, null) }
    case 'quota': {
      const { entity, key, value } = record
      const quota = value === null ? null : { entity, key, value }
      return { ...before, quotas: withEntry(before.quotas, quotaKey(record), quota) }
    }
  }
}

function* sorted<V>(map: {
  keys(): Iterable<string>
  get(key: string): V | undefined
}): Generator<readonly [string, V]> {
  for (const key of [...map.keys()].sort()) yield [key, map.get(key) as V]
}

/** The records that rebuild `security`, in an order that depends on its content only. */
export function* securityRecords(security: SecurityImage): Generator<SecurityRecord> {
  for (const [, acl] of sorted(security.acls)) yield { kind: 'acl', acl, isPresent: true }
  for (const [, member] of sorted(security.roleMembers)) {
    yield { kind: 'roleMember', ...member, isMember: true }
  }
  for (const [user, mechanisms] of sorted(security.credentials)) {
    for (const [mechanism, credential] of sorted(mechanisms)) {
      yield { kind: 'credential', user, mechanism, credential }
    }
  }
  for (const [name, value] of sorted(security.secrets)) yield { kind: 'secret', name, value }
  for (const [, token] of sorted(security.tokens)) yield { kind: 'token', token }
  for (const [, quota] of sorted(security.quotas)) yield { kind: 'quota', ...quota }
}
