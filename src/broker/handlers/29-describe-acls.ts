// DescribeAcls returns the ACLs that match a filter, grouped by resource pattern.
// v2 flexible · v3 user resources (KIP-373).
import { describeAclsRequest, describeAclsResponse } from '../../wire/messages/29-describe-acls.ts'
import { filterOf } from './31-delete-acls.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeAcls API. */
export const describeAclsApi: Api = defineAdminApi({
  key: 29,
  minVersion: 1,
  maxVersion: 3,
  request: describeAclsRequest,
  response: describeAclsResponse,
  handle(admin, request) {
    const patterns = Map.groupBy(
      admin.acls.list(filterOf(request)),
      (acl) => `${acl.resourceType}/${acl.patternType}/${acl.resourceName}`,
    )
    const resources = [...patterns.values()].map((acls) => ({
      ...acls[0],
      acls: acls.map((acl) => ({ ...acl, permissionType: acl.permission })),
    }))
    return { errorMessage: null, resources }
  },
  failure: (_, error) => error,
})
