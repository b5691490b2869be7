// DeleteAcls deletes the ACLs that match its filters and returns them.
// v2 flexible · v3 user resources (KIP-373).
import type { AclFilter } from '../../security/acl/acl.ts'
import { deletedAclsResponse } from '../../wire/access.ts'
import type { DeleteAclsFilter } from '../../wire/messages/31-delete-acls.ts'
import { deleteAclsRequest } from '../../wire/messages/31-delete-acls.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** Converts the filter of a DescribeAcls or DeleteAcls request. */
export const filterOf = (filter: DeleteAclsFilter): AclFilter => ({
  resourceType: filter.resourceTypeFilter,
  resourceName: filter.resourceNameFilter,
  patternType: filter.patternTypeFilter,
  principal: filter.principalFilter,
  host: filter.hostFilter,
  operation: filter.operation,
  permission: filter.permissionType,
})

/** The DeleteAcls API. */
export const deleteAclsApi: Api = defineAdminApi({
  key: 31,
  minVersion: 1,
  maxVersion: 3,
  request: deleteAclsRequest,
  response: deletedAclsResponse,
  async handle(admin, { filters }) {
    const { results, unconfirmed } = await admin.acls.delete(filters.map(filterOf))
    const filterResults = results.map((result) => ({
      ...coded(result),
      matchingAcls: result.acls.map((acl) => ({
        ...acl,
        permissionType: acl.permission,
        errorMessage: null,
      })),
    }))
    return { filterResults, unconfirmed }
  },
  failure: ({ filters }, error) => ({ filterResults: filters.map(() => error) }),
})
