// DescribeAcls returns the ACLs that match a filter, grouped by resource pattern. Without an
// authorizer it fails with SECURITY_DISABLED, as in Kafka.
// v2 flexible · v3 user resources (KIP-373).
import { ErrorCode } from '../../base/error-codes.ts'
import { matchesFilter, Operation } from '../../security/acl/acl.ts'
import { filterFault } from '../../security/acl/validation.ts'
import type {
  AclDescription,
  DescribeAclsRequest,
  DescribeAclsResource,
  DescribeAclsResponse,
} from '../../wire/messages/29-describe-acls.ts'
import { describeAclsRequest, describeAclsResponse } from '../../wire/messages/29-describe-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { filterOf, onAcls } from './shared/acl-admin.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DescribeAcls. */
const describeAcls =
  ({ image }: ApiDeps): Handler<DescribeAclsRequest, Input<DescribeAclsResponse>> =>
  (request) => {
    const filter = filterOf(request)
    const errorMessage = filterFault(filter)
    if (errorMessage !== null) return { errorCode: ErrorCode.INVALID_REQUEST, errorMessage }
    const resources = new Map<string, DescribeAclsResource & { acls: AclDescription[] }>()
    image().security.acls.forEach((acl) => {
      if (!matchesFilter(acl, filter)) return
      const { resourceType, resourceName, patternType, principal, host, operation } = acl
      const key = `${resourceType}/${patternType}/${resourceName}`
      const acls: AclDescription[] = resources.get(key)?.acls ?? []
      if (acls.length === 0) resources.set(key, { resourceType, resourceName, patternType, acls })
      acls.push({ principal, host, operation, permissionType: acl.permission })
    })
    return { errorMessage, resources: [...resources.values()] }
  }

/** The DescribeAcls API. */
export const describeAclsApi: Api = defineApi({
  key: 29,
  minVersion: 1,
  maxVersion: 3,
  request: describeAclsRequest,
  response: describeAclsResponse,
  access: onAcls(Operation.DESCRIBE, (_, denial) => denial),
  handler: describeAcls,
})
