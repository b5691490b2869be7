// DescribeGroups returns the state and members of groups. Before v6 an unknown group is reported as
// Dead without an error.
// v3 authorized operations · v4 instance ids · v6 GROUP_ID_NOT_FOUND (KIP-1043).
import { ErrorCode } from '../../../../base/error-codes.ts'
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { ResourceType } from '../../../../security/acl/acl.ts'
import type { DescribedGroup } from '../../../../wire/messages/15-describe-groups.ts'
import {
  describeGroupsRequest,
  describeGroupsResponse,
} from '../../../../wire/messages/15-describe-groups.ts'
import type { Input } from '../../../../wire/schema.ts'
import type { GroupDescription } from '../../core/classic/types.ts'

const NOT_FOUND_FROM = 6

function describe(
  groupId: string,
  group: GroupDescription | number,
  version: number,
): Input<DescribedGroup> {
  if (group === ErrorCode.GROUP_ID_NOT_FOUND) {
    const dead = { groupId, groupState: 'Dead' }
    if (version < NOT_FOUND_FROM) return { ...dead, errorCode: ErrorCode.NONE }
    return { ...dead, errorCode: group, errorMessage: `Group ${groupId} not found.` }
  }
  if (typeof group === 'number') return { groupId, errorCode: group }
  return {
    groupId,
    errorCode: ErrorCode.NONE,
    groupState: group.state,
    protocolType: group.protocolType,
    protocolData: group.protocol,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      memberMetadata: member.metadata,
      memberAssignment: member.assignment,
    })),
  }
}

/** The DescribeGroups API. */
export const describeGroupsApi: Api = defineAdminApi({
  key: 15,
  minVersion: 0,
  maxVersion: 6,
  request: describeGroupsRequest,
  response: describeGroupsResponse,
  handle: (admin, { groups, includeAuthorizedOperations }, { version, access }) => ({
    groups: groups.map((groupId) => {
      const described = describe(groupId, admin.groups.describe(groupId), version)
      if (!includeAuthorizedOperations || described.errorCode !== ErrorCode.NONE) return described
      return { ...described, authorizedOperations: access.operations(ResourceType.GROUP, groupId) }
    }),
  }),
})
