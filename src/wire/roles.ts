// DescribeRoles and AlterRoles, which list and change the members of roles. Like the APIs in
// cluster-admin.ts, they are Stratalog's own and are not advertised. A role's grants are ordinary
// ACLs, so Kafka's ACL APIs manage those.
import type { Reach } from '../ports/admin/security.ts'
import { withReach } from './access.ts'
import type { Field, Schema } from './schema.ts'

interface Member {
  /** The role's name, without the `Role:` prefix. */
  readonly role: string
  readonly principal: string
}

interface Result {
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** Asks for the members of all roles. */
export type DescribeRolesRequest = object

/** The members, sorted by role and principal. */
export interface DescribeRolesResponse extends Result {
  readonly members: readonly Member[]
}

/** Adds principals to roles or removes them. */
export interface AlterRolesRequest {
  readonly changes: readonly (Member & { readonly isMember: boolean })[]
}

/** One result for each change, in order. */
export interface AlterRolesResponse {
  readonly results: readonly Result[]
}

const DESCRIBE_ROLES = { key: 1002, min: 0, max: 0, flexibleFrom: 0 }
const ALTER_ROLES = { key: 1003, min: 0, max: 0, flexibleFrom: 0 }

const memberFields: readonly Field[] = [
  ['role', 'string'],
  ['principal', 'string'],
]
const resultFields: readonly Field[] = [
  ['errorCode', 'int16'],
  ['errorMessage', 'string', { nullFrom: 0, default: null }],
]

/** DescribeRolesRequest, version 0. */
export const describeRolesRequest: Schema<DescribeRolesRequest> = {
  name: 'DescribeRolesRequest',
  ...DESCRIBE_ROLES,
  fields: [],
}

/** DescribeRolesResponse, version 0. */
export const describeRolesResponse: Schema<DescribeRolesResponse> = {
  name: 'DescribeRolesResponse',
  ...DESCRIBE_ROLES,
  fields: [...resultFields, ['members', '[]struct', { fields: memberFields }]],
}

/** AlterRolesRequest, version 0. */
export const alterRolesRequest: Schema<AlterRolesRequest> = {
  name: 'AlterRolesRequest',
  ...ALTER_ROLES,
  fields: [['changes', '[]struct', { fields: [...memberFields, ['isMember', 'bool']] }]],
}

/** AlterRolesResponse, version 0. */
export const alterRolesResponse: Schema<AlterRolesResponse & Reach> = withReach<AlterRolesResponse>(
  {
    name: 'AlterRolesResponse',
    ...ALTER_ROLES,
    fields: [['results', '[]struct', { fields: resultFields }]],
  },
)
