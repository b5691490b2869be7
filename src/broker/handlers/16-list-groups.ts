// ListGroups lists the groups on this broker. Filters ignore case. An empty filter matches all.
// v4 state filter (KIP-518) · v5 type filter (KIP-848).
import { ErrorCode } from '../../base/error-codes.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { ListGroupsRequest, ListGroupsResponse } from '../../wire/messages/16-list-groups.ts'
import { listGroupsRequest, listGroupsResponse } from '../../wire/messages/16-list-groups.ts'
import type { Handler } from './shared/handler.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const GROUP_TYPE = 'classic'

/** Handles ListGroups. */
export const listGroupsHandler =
  (coordinator: GroupCoordinator): Handler<ListGroupsRequest, ListGroupsResponse> =>
  ({ statesFilter, typesFilter }, { access }) => {
    const listed = coordinator.list()
    if (typeof listed === 'number') return { throttleTimeMs: 0, errorCode: listed, groups: [] }
    const states = filterOf(statesFilter)
    const types = filterOf(typesFilter)
    const seesAll = access.allows(Operation.DESCRIBE, ResourceType.CLUSTER)
    const groups = listed
      .filter(
        ({ groupId }) => seesAll || access.allows(Operation.DESCRIBE, ResourceType.GROUP, groupId),
      )
      .filter(({ state }) => states(state) && types(GROUP_TYPE))
      .map(({ groupId, protocolType, state }) => ({
        groupId,
        protocolType,
        groupState: state,
        groupType: GROUP_TYPE,
      }))
    return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, groups }
  }

function filterOf(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.toLowerCase()))
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase())
}

/** The ListGroups API. */
export const listGroupsApi: Api = defineApi({
  key: 16,
  minVersion: 0,
  maxVersion: 5,
  request: listGroupsRequest,
  response: listGroupsResponse,
  access: perResource('Describe on the cluster, or on each listed group'),
  handler: ({ groups }) => listGroupsHandler(groups),
})
