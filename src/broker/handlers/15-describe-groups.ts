// DescribeGroups returns the state and members of groups. Before v6 an unknown group is reported as
// Dead without an error.
// v3 authorized operations · v4 instance ids · v6 GROUP_ID_NOT_FOUND (KIP-1043).
import { ErrorCode } from '../../base/error-codes.ts'
import type { GroupDescription } from '../../group/classic/types.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type {
  DescribedGroup,
  DescribeGroupsRequest,
  DescribeGroupsResponse,
} from '../../wire/messages/15-describe-groups.ts'
import {
  describeGroupsRequest,
  describeGroupsResponse,
} from '../../wire/messages/15-describe-groups.ts'
import type { Handler } from './shared/handler.ts'
import { OPERATIONS_UNKNOWN } from '../metadata/topic-view.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const NOT_FOUND_FROM = 6

/** Handles DescribeGroups. */
export const describeGroupsHandler =
  (coordinator: GroupCoordinator): Handler<DescribeGroupsRequest, DescribeGroupsResponse> =>
  ({ groups, includeAuthorizedOperations }, { version, access }) => ({
    throttleTimeMs: 0,
    groups: groups.map((groupId) => {
      const group = access.check(Operation.DESCRIBE, ResourceType.GROUP, groupId)
        ? coordinator.describe(groupId)
        : ErrorCode.GROUP_AUTHORIZATION_FAILED
      const described = describe(groupId, group, version)
      if (!includeAuthorizedOperations || described.errorCode !== ErrorCode.NONE) return described
      return { ...described, authorizedOperations: access.operations(ResourceType.GROUP, groupId) }
    }),
  })

function describe(
  groupId: string,
  group: GroupDescription | null | number,
  version: number,
): DescribedGroup {
  const bare = {
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    groupId,
    groupState: '',
    protocolType: '',
    protocolData: '',
    members: [],
    authorizedOperations: OPERATIONS_UNKNOWN,
  }
  if (typeof group === 'number') return { ...bare, errorCode: group }
  if (group === null) {
    const dead = { ...bare, groupState: 'Dead' }
    if (version < NOT_FOUND_FROM) return dead
    const errorMessage = `Group ${groupId} not found.`
    return { ...dead, errorCode: ErrorCode.GROUP_ID_NOT_FOUND, errorMessage }
  }
  return {
    ...bare,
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
export const describeGroupsApi: Api = defineApi({
  key: 15,
  minVersion: 0,
  maxVersion: 6,
  request: describeGroupsRequest,
  response: describeGroupsResponse,
  access: perResource('Describe on each group'),
  handler: ({ groups }) => describeGroupsHandler(groups),
})
