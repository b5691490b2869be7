// DescribeRoles lists the members of all roles. This is Stratalog's own API and is not advertised.
import { Operation } from '../../security/acl/acl.ts'
import { describeRolesRequest, describeRolesResponse } from '../../wire/roles.ts'
import { onAcls } from './shared/acl-admin.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The DescribeRoles API. */
export const describeRolesApi: Api = defineApi({
  key: 1002,
  minVersion: 0,
  maxVersion: 0,
  request: describeRolesRequest,
  response: describeRolesResponse,
  access: onAcls(Operation.DESCRIBE, (_, denial) => denial),
  handler:
    ({ image }) =>
    () => {
      const { roleMembers } = image().security
      return {
        members: [...roleMembers.keys()].sort().flatMap((key) => roleMembers.get(key) ?? []),
      }
    },
})
