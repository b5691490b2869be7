// SyncGroup distributes the group leader's assignments to the members.
// v3 static members · v5 protocol type and name, which must match the group's (KIP-559).
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../../wire/messages/14-sync-group.ts'
import { syncGroupRequest, syncGroupResponse } from '../../../../wire/messages/14-sync-group.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'

/** Handles SyncGroup. */
export const syncGroupHandler =
  (coordinator: GroupCoordinator): Handler<SyncGroupRequest, SyncGroupResponse> =>
  async (request) => {
    const reply = await coordinator.sync(request.groupId, {
      memberId: request.memberId,
      instanceId: request.groupInstanceId,
      generation: request.generationId,
      protocolType: request.protocolType,
      protocol: request.protocolName,
      assignments: new Map(
        request.assignments.map(({ memberId, assignment }) => [
          memberId,
          new Uint8Array(assignment),
        ]),
      ),
    })
    return {
      throttleTimeMs: 0,
      errorCode: reply.code,
      protocolType: reply.protocolType,
      protocolName: reply.protocol,
      assignment: reply.assignment,
    }
  }

/** The SyncGroup API. */
export const syncGroupApi: Api = defineApi({
  key: 14,
  minVersion: 0,
  maxVersion: 5,
  request: syncGroupRequest,
  response: syncGroupResponse,
  access: onGroup(Operation.READ, (_, { errorCode }) => ({ errorCode })),
  handler: ({ groups }) => syncGroupHandler(groups),
})
