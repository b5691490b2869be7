// DeleteGroups deletes empty groups and their offsets. It returns one result per distinct group.
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import {
  deleteGroupsRequest,
  deleteGroupsResponse,
} from '../../../../wire/messages/42-delete-groups.ts'

/** The DeleteGroups API. */
export const deleteGroupsApi: Api = defineAdminApi({
  key: 42,
  minVersion: 0,
  maxVersion: 3,
  request: deleteGroupsRequest,
  response: deleteGroupsResponse,
  async handle(admin, { groupsNames }) {
    const results = await admin.groups.delete(groupsNames)
    return { results: results.map(({ groupId, code }) => ({ groupId, errorCode: code })) }
  },
})
