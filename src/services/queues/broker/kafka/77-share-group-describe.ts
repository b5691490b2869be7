// ShareGroupDescribe returns the state, members and assignments of share groups (KIP-932).
import { KafkaError } from '../../../../base/errors.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { ResourceType } from '../../../../security/acl/acl.ts'
import {
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from '../../../../wire/messages/77-share-group-describe.ts'

/** The ShareGroupDescribe API. */
export const shareGroupDescribeApi: Api = defineAdminApi({
  key: 77,
  minVersion: 1,
  maxVersion: 1,
  request: shareGroupDescribeRequest,
  response: shareGroupDescribeResponse,
  async handle(admin, { groupIds, includeAuthorizedOperations }, { access }) {
    const groups = []
    for (const groupId of new Set(groupIds)) {
      const group = await orKafkaError(admin.queueGroups.describe(groupId))
      if (group instanceof KafkaError) {
        groups.push({ groupId, errorCode: group.code, errorMessage: group.message })
      } else if (includeAuthorizedOperations) {
        groups.push({
          ...group,
          authorizedOperations: access.operations(ResourceType.GROUP, groupId),
        })
      } else groups.push(group)
    }
    return { groups }
  },
})
