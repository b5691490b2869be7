// DeleteGroups deletes empty groups and their offsets. It returns one result per distinct group.
import type { GroupCoordinator } from '../../group/coordinator.ts'
import type {
  DeleteGroupsRequest,
  DeleteGroupsResponse,
} from '../../wire/messages/42-delete-groups.ts'
import { deleteGroupsRequest, deleteGroupsResponse } from '../../wire/messages/42-delete-groups.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DeleteGroups. */
export const deleteGroupsHandler =
  (coordinator: GroupCoordinator): Handler<DeleteGroupsRequest, DeleteGroupsResponse> =>
  async (request) => {
    const groupsNames = [...new Set(request.groupsNames)]
    // Start all deletions before awaiting any, so they share one append.
    const codes = await Promise.all(groupsNames.map(async (groupId) => coordinator.delete(groupId)))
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
  handler: ({ groups }) => deleteGroupsHandler(groups),
})
