// Shared parts of the APIs that manage ACLs and roles.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import type { AclFilter } from '../../../security/acl/acl.ts'
import type { Denial } from '../../../security/acl/guard.ts'
import type { DeleteAclsFilter } from '../../../wire/messages/31-delete-acls.ts'
import type { AccessRule } from './access-rule.ts'
import { onCluster } from './access-rule.ts'
import { orKafkaError } from './request-error.ts'

const NO_AUTHORIZER: Denial = {
  errorCode: ErrorCode.SECURITY_DISABLED,
  errorMessage:
    'No authorizer is configured on this broker. Set authorizer.class.name=StandardAuthorizer.',
}

/** Requires an authorizer, and an operation on the cluster. */
export function onAcls<Request, Response>(
  operation: number,
  refusal: (request: Request, denial: Denial) => Response,
): AccessRule<Request, Response> {
  const { refuse } = onCluster(operation, refusal)
  return {
    refuse: (request, access) =>
      access.isEnabled ? refuse(request, access) : refusal(request, NO_AUTHORIZER),
  }
}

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

/** Returns one result per item. A failure of the whole request is repeated for each. */
export async function resultsOf(
  items: readonly unknown[],
  deciding: Promise<readonly Outcome[]>,
): Promise<{ readonly errorCode: number; readonly errorMessage: string | null }[]> {
  const decided = await orKafkaError(deciding)
  const outcomes = decided instanceof KafkaError ? items.map(() => decided) : decided
  return outcomes.map(({ code, message }) => ({ errorCode: code, errorMessage: message }))
}
