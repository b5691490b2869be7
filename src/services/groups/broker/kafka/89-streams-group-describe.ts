// StreamsGroupDescribe returns the topology, members and tasks of streams groups (KIP-1071). Any
// other group gets GROUP_ID_NOT_FOUND.
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { ResourceType } from '../../../../security/acl/acl.ts'
import {
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from '../../../../wire/messages/89-streams-group-describe.ts'

/** The StreamsGroupDescribe API. */
export const streamsGroupDescribeApi: Api = defineAdminApi({
  key: 89,
  minVersion: 0,
  maxVersion: 0,
  request: streamsGroupDescribeRequest,
  response: streamsGroupDescribeResponse,
  handle: async (admin, { groupIds, includeAuthorizedOperations }, { access }) => ({
    groups: await Promise.all(
      [...new Set(groupIds)].map(async (groupId) => {
        const group = { ...(await admin.groups.describeStreamsGroup(groupId)), groupId }
        if (!includeAuthorizedOperations || group.errorCode !== 0) return group
        return { ...group, authorizedOperations: access.operations(ResourceType.GROUP, groupId) }
      }),
    ),
  }),
})
