// DeleteGroups deletes empty groups and their offsets. It returns one result per distinct group.
import { ErrorCode } from '../../base/error-codes.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type {
  DeleteGroupsRequest,
  DeleteGroupsResponse,
} from '../../wire/messages/42-delete-groups.ts'
import { deleteGroupsRequest, deleteGroupsResponse } from '../../wire/messages/42-delete-groups.ts'
import type { Handler } from './shared/handler.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DeleteGroups. */
export const deleteGroupsHandler =
  (coordinator: GroupCoordinator): Handler<DeleteGroupsRequest, DeleteGroupsResponse> =>
  async (request, { access }) => {
    const groupsNames = [...new Set(request.groupsNames)]
    // Start all deletions before awaiting any, so they share one append.
    const codes = await Promise.all(
      groupsNames.map(async (groupId) =>
        access.check(Operation.DELETE, ResourceType.GROUP, groupId)
          ? coordinator.delete(groupId)
          : ErrorCode.GROUP_AUTHORIZATION_FAILED,
      ),
    )
    const results = groupsNames.map((groupId, i) => ({ groupId, errorCode: codes[i] as number }))
    return { throttleTimeMs: 0, results }
  }

/** The DeleteGroups API. */
export const deleteGroupsApi: Api = defineApi({
  key: 42,
  minVersion: 0,
  maxVersion: 2,
  request: deleteGroupsRequest,
  response: deleteGroupsResponse,
  access: perResource('Delete on each group'),
  handler: ({ groups }) => deleteGroupsHandler(groups),
})
