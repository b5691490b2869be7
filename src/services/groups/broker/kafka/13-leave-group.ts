// LeaveGroup removes members from a group. Before v3 a request removes one member and returns its
// error code at the top level.
// v3 batches by member id or instance id, with one code each · v5 reason (informational).
import { ErrorCode } from '../../../../base/error-codes.ts'
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import type {
  LeaveGroupRequest,
  LeaveGroupResponse,
} from '../../../../wire/messages/13-leave-group.ts'
import { leaveGroupRequest, leaveGroupResponse } from '../../../../wire/messages/13-leave-group.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'

const BATCH_FROM = 3

/** Handles LeaveGroup. */
export const leaveGroupHandler =
  (coordinator: GroupCoordinator): Handler<LeaveGroupRequest, LeaveGroupResponse> =>
  async (request, { version }) => {
    const leaving =
      version >= BATCH_FROM
        ? request.members.map(({ memberId, groupInstanceId }) => ({
            memberId,
            instanceId: groupInstanceId,
          }))
        : [{ memberId: request.memberId, instanceId: null }]
    const { code, codes } = await coordinator.leave(request.groupId, leaving)
    if (version < BATCH_FROM) {
      const errorCode = code !== ErrorCode.NONE ? code : (codes[0] ?? ErrorCode.NONE)
      return { throttleTimeMs: 0, errorCode, members: [] }
    }
    const members = codes.map((errorCode, i) => ({
      memberId: leaving[i]?.memberId ?? '',
      groupInstanceId: leaving[i]?.instanceId ?? null,
      errorCode,
    }))
    return { throttleTimeMs: 0, errorCode: code, members }
  }

/** The LeaveGroup API. */
export const leaveGroupApi: Api = defineApi({
  key: 13,
  minVersion: 0,
  maxVersion: 5,
  request: leaveGroupRequest,
  response: leaveGroupResponse,
  access: onGroup(Operation.READ, (_, { errorCode }) => ({ errorCode })),
  handler: ({ groups }) => leaveGroupHandler(groups),
})
