// ShareGroupHeartbeat joins or leaves a share group, or renews a session. The response carries the
// member's partitions when they change (KIP-932). Version 0 was Kafka's early access.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { hostOf } from '../../../../broker/handlers/shared/handler.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import {
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '../../../../wire/messages/76-share-group-heartbeat.ts'

/** The ShareGroupHeartbeat API. */
export const shareGroupHeartbeatApi: Api = defineApi({
  key: 76,
  minVersion: 1,
  maxVersion: 1,
  request: shareGroupHeartbeatRequest,
  response: shareGroupHeartbeatResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler:
    ({ queueStates, settings }) =>
    async (request, { access, clientId, peer }) => {
      const names = request.subscribedTopicNames ?? []
      if (!names.every((name) => access.check(Operation.DESCRIBE, ResourceType.TOPIC, name))) {
        return { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
      }
      const service = await orKafkaError(queueStates.offered())
      if (service instanceof KafkaError) {
        return { errorCode: service.code, errorMessage: service.message }
      }
      const membersMax = settings.broker.queueMembersMax
      return service.groups.heartbeat({
        ...request,
        clientId,
        clientHost: hostOf(peer),
        membersMax,
      })
    },
})
