// JoinGroup adds a member to a group and responds when the join phase of the rebalance ends.
// v1 rebalance timeout (v0 uses the session timeout) · v4 MEMBER_ID_REQUIRED (KIP-394) · v5 static
// members · v7 protocol type, nullable protocol · v8 reason (informational) · v9 skip_assignment
// (KIP-814).
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import { hostOf, type Handler } from '../../../../broker/handlers/shared/handler.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../../wire/messages/11-join-group.ts'
import { joinGroupRequest, joinGroupResponse } from '../../../../wire/messages/11-join-group.ts'
import type { GroupCoordinator } from '../../core/coordinator.ts'

const MEMBER_ID_REQUIRED_FROM = 4
const NULL_PROTOCOL_FROM = 7
const SKIP_ASSIGNMENT_FROM = 9

/** Handles JoinGroup. */
export const joinGroupHandler =
  (coordinator: GroupCoordinator): Handler<JoinGroupRequest, JoinGroupResponse> =>
  async (request, { version, clientId, peer }) => {
    const { sessionTimeoutMs, rebalanceTimeoutMs } = request
    const reply = await coordinator.join(request.groupId, {
      memberId: request.memberId,
      instanceId: request.groupInstanceId,
      clientId,
      clientHost: hostOf(peer),
      sessionTimeoutMs,
      rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
      protocolType: request.protocolType,
      protocols: request.protocols.map(({ name, metadata }) => ({
        name,
        metadata: new Uint8Array(metadata),
      })),
      memberIdRequired: version >= MEMBER_ID_REQUIRED_FROM,
      canSkipAssignment: version >= SKIP_ASSIGNMENT_FROM,
    })
    return {
      throttleTimeMs: 0,
      errorCode: reply.code,
      generationId: reply.generation,
      protocolType: reply.protocolType,
      protocolName: version >= NULL_PROTOCOL_FROM ? reply.protocol : (reply.protocol ?? ''),
      leader: reply.leader,
      skipAssignment: reply.skipAssignment,
      memberId: reply.memberId,
      members: reply.members.map(({ memberId, instanceId, metadata }) => ({
        memberId,
        groupInstanceId: instanceId,
        metadata,
      })),
    }
  }

/** The JoinGroup API. */
export const joinGroupApi: Api = defineApi({
  key: 11,
  minVersion: 0,
  maxVersion: 9,
  request: joinGroupRequest,
  response: joinGroupResponse,
  access: onGroup(Operation.READ, (_, { errorCode }) => ({ errorCode })),
  handler: ({ groups }) => joinGroupHandler(groups),
})
