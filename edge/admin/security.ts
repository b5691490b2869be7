// Describes the admin routes of users, roles, ACLs, quotas and the audit log.
import { ACCESS_ACTIONS, PASSWORD_LENGTH_MIN } from '../../src/ports/admin/security.ts'
import type * as types from '../../src/ports/admin/security.ts'
import { Operation, PatternType, Permission, ResourceType } from '../../src/security/acl/acl.ts'
import { aclNames } from '../../src/security/acl/names.ts'
import type { Schema } from '../route.ts'
import { FLAG, INTEGER, NUMBER, TEXT, about, choice, integer, list } from './description.ts'
import { map, nullable, object, text, type Descriptions } from './description.ts'

const NAME = text(1, 1024)
const PASSWORD = text(PASSWORD_LENGTH_MIN, 1024)
const PERMISSION = choice(...aclNames(Permission))
const RESOURCE_TYPE = choice(...aclNames(ResourceType))
const OUTCOME = choice('allowed', 'refused')
const SEARCH = {
  search: about('Text that a name contains, in any case', text(0, 1024), ''),
  limit: about('Maximum items', integer(1, 200), 50),
}
const LISTING = { ...SEARCH, offset: about('Items to skip', integer(0), 0) }

const listed = (item: Schema): Schema =>
  object<types.Listed<unknown>>({ total: INTEGER, items: list(item) })

const MEMBER = { role: NAME, principal: NAME }

const RULE = object<types.Rule>({
  principal: NAME,
  permission: PERMISSION,
  operation: choice(...aclNames(Operation)),
  resourceType: RESOURCE_TYPE,
  patternType: choice(...aclNames(PatternType)),
  resourceName: NAME,
  host: NAME,
})
const RULES = object<types.Rules>({ acls: list(RULE, 200) })

const PART = about('Null is the default for all names', nullable(NAME))
const quotas = (value: Schema): Schema =>
  object<types.EntityQuotas>({
    entity: object<types.Entity>(
      { user: PART, clientId: PART, ip: PART },
      'user',
      'clientId',
      'ip',
    ),
    limits: map(value),
  })

const ENTRY = object<types.AuditEntry>({
  offset: INTEGER,
  timeMs: INTEGER,
  broker: INTEGER,
  principal: TEXT,
  host: TEXT,
  listener: TEXT,
  mechanism: TEXT,
  action: TEXT,
  resource: nullable(TEXT),
  outcome: OUTCOME,
  detail: TEXT,
  count: INTEGER,
})

/** The routes of security. */
export const SECURITY: Descriptions<types.SecurityRoutes> = {
  'GET /v1/admin/users': {
    summary: 'List the users that have a password',
    query: LISTING,
    response: listed(object<types.User>({ name: TEXT, mechanisms: list(TEXT), isSuperUser: FLAG })),
  },
  'POST /v1/admin/users': {
    summary: 'Create a user',
    body: object<types.NewUser>({ name: NAME, password: PASSWORD }),
  },
  'PUT /v1/admin/users/{user}/password': {
    summary: "Replace a user's password",
    body: object({ password: PASSWORD }),
  },
  'DELETE /v1/admin/users/{user}': { summary: 'Delete and revoke a user. Its ACLs and roles stay' },
  'GET /v1/admin/revocations': {
    summary: 'List the revoked users and certificates',
    query: LISTING,
    response: listed(object({ subject: TEXT })),
  },
  'POST /v1/admin/revocations': {
    summary: 'End or restore the access of User:NAME, or of the certificate Key:SHA256',
    body: object<types.AccessChange>({ action: choice(...ACCESS_ACTIONS), subject: NAME }),
    response: object<types.AccessResult>({ isUnknown: FLAG, unconfirmed: list(INTEGER) }),
  },
  'GET /v1/admin/roles': {
    summary: 'List the members of roles',
    query: LISTING,
    response: listed(object<types.RoleMember>(MEMBER)),
  },
  'POST /v1/admin/roles': {
    summary: 'Add a user to a role, or remove it',
    body: object({ ...MEMBER, isMember: FLAG }),
  },
  'GET /v1/admin/acls': {
    summary: 'List ACLs, sorted by principal and resource',
    query: {
      ...LISTING,
      principal: NAME,
      permission: PERMISSION,
      resourceType: RESOURCE_TYPE,
      resource: about('A name that the pattern covers', NAME),
    },
    response: listed(RULE),
  },
  'POST /v1/admin/acls': { summary: 'Create ACLs', body: RULES },
  'POST /v1/admin/acls/delete': {
    summary: 'Delete exactly these ACLs',
    body: RULES,
    response: object({ deleted: INTEGER, unconfirmed: list(INTEGER) }),
  },
  'GET /v1/admin/quotas': {
    summary: 'List quotas',
    query: LISTING,
    response: listed(quotas(NUMBER)),
  },
  'POST /v1/admin/quotas': {
    summary: 'Set quotas, or remove them with null',
    body: quotas(nullable(NUMBER)),
  },
  'GET /v1/admin/audit': {
    summary: 'Search the audit log, the newest entries first',
    query: {
      ...SEARCH,
      before: about('The `next` of the previous page', integer(0, Number.MAX_SAFE_INTEGER)),
      principal: NAME,
      outcome: OUTCOME,
    },
    response: object<types.AuditPage>({ entries: list(ENTRY), next: nullable(INTEGER) }),
  },
}
