// ListGroups lists the groups on this broker. Filters ignore case. An empty filter matches all.
// v4 state filter (KIP-518) · v5 type filter (KIP-848).
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { listGroupsRequest, listGroupsResponse } from '../../../../wire/messages/16-list-groups.ts'

function filterOf(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.toLowerCase()))
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase())
}

/** The ListGroups API. */
export const listGroupsApi: Api = defineAdminApi({
  key: 16,
  minVersion: 0,
  maxVersion: 5,
  request: listGroupsRequest,
  response: listGroupsResponse,
  handle(admin, { statesFilter, typesFilter }) {
    const states = filterOf(statesFilter)
    const types = filterOf(typesFilter)
    const groups = admin.groups.list().filter(({ state, type }) => states(state) && types(type))
    return {
      groups: groups.map((one) => ({ ...one, groupState: one.state, groupType: one.type })),
    }
  },
  failure: (_, { errorCode }) => ({ errorCode }),
})
