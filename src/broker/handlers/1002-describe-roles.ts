// DescribeRoles lists the members of all roles. This is Stratalog's own API and is not advertised.
import { describeRolesRequest, describeRolesResponse } from '../../wire/roles.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeRoles API. */
export const describeRolesApi: Api = defineAdminApi({
  key: 1002,
  minVersion: 0,
  maxVersion: 0,
  request: describeRolesRequest,
  response: describeRolesResponse,
  handle: (admin) => ({ members: admin.acls.roles() }),
  failure: (_, error) => error,
})
