// StreamsGroupDescribe returns the topology, members and tasks of streams groups (KIP-1071). Any
// other group gets GROUP_ID_NOT_FOUND.
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { ResourceType } from '../../../../security/acl/acl.ts'
import {
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from '../../../../wire/messages/89-streams-group-describe.ts'

/** The status of a topology's graph (KIP-1331). */
const NOT_STORED = 1

/** The StreamsGroupDescribe API. */
export const streamsGroupDescribeApi: Api = defineAdminApi({
  key: 89,
  minVersion: 0,
  maxVersion: 1,
  request: streamsGroupDescribeRequest,
  response: streamsGroupDescribeResponse,
  handle: async (admin, request, { access }) => ({
    groups: await Promise.all(
      [...new Set(request.groupIds)].map(async (groupId) => {
        const found = { ...(await admin.groups.describeStreamsGroup(groupId)), groupId }
        if (found.errorCode !== 0) return found
        const topologyDescriptionStatus = request.includeTopologyDescription ? NOT_STORED : 0
        const group = { ...found, topologyDescriptionStatus, assignorName: 'sticky' }
        if (!request.includeAuthorizedOperations) return group
        return { ...group, authorizedOperations: access.operations(ResourceType.GROUP, groupId) }
      }),
    ),
  }),
})
