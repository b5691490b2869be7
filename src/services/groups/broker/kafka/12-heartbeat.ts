// Heartbeat keeps a group member's session alive. It is the most frequent group request, so the
// handler is synchronous.
// v3 static members.
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import type { HeartbeatRequest, HeartbeatResponse } from '../../../../wire/messages/12-heartbeat.ts'
import { heartbeatRequest, heartbeatResponse } from '../../../../wire/messages/12-heartbeat.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'

/** Handles Heartbeat. */
export const heartbeatHandler =
  (coordinator: GroupCoordinator): Handler<HeartbeatRequest, HeartbeatResponse> =>
  ({ groupId, memberId, groupInstanceId, generationId }) => {
    const member = { memberId, instanceId: groupInstanceId }
    return { throttleTimeMs: 0, errorCode: coordinator.heartbeat(groupId, member, generationId) }
  }

/** The Heartbeat API. */
export const heartbeatApi: Api = defineApi({
  key: 12,
  minVersion: 0,
  maxVersion: 4,
  request: heartbeatRequest,
  response: heartbeatResponse,
  access: onGroup(Operation.READ, (_, { errorCode }) => ({ errorCode })),
  handler: ({ groups }) => heartbeatHandler(groups),
})
