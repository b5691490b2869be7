// ConsumerGroupDescribe returns the members and assignments of consumer groups (KIP-848). Any other
// group gets GROUP_ID_NOT_FOUND, after which admin clients try DescribeGroups [N10].
// v1 the protocol of each member (KIP-1099).
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { ResourceType } from '../../../../security/acl/acl.ts'
import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from '../../../../wire/messages/69-consumer-group-describe.ts'

/** The ConsumerGroupDescribe API. */
export const consumerGroupDescribeApi: Api = defineAdminApi({
  key: 69,
  minVersion: 0,
  maxVersion: 1,
  request: consumerGroupDescribeRequest,
  response: consumerGroupDescribeResponse,
  handle: async (admin, { groupIds, includeAuthorizedOperations }, { access }) => ({
    groups: await Promise.all(
      [...new Set(groupIds)].map(async (groupId) => {
        const group = { ...(await admin.groups.describeConsumerGroup(groupId)), groupId }
        if (!includeAuthorizedOperations || group.errorCode !== 0) return group
        return { ...group, authorizedOperations: access.operations(ResourceType.GROUP, groupId) }
      }),
    ),
  }),
})
