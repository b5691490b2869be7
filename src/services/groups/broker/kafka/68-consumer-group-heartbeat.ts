// ConsumerGroupHeartbeat joins, keeps or leaves a consumer group, and carries the member's
// assignment (KIP-848). broker/consumer-groups.ts handles it.
// v1 patterns, and member ids that the client chooses (KIP-1082).
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { lazy } from '../../../../flow/lazy.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '../../../../wire/messages/68-consumer-group-heartbeat.ts'
import type { heartbeatHandler } from '../consumer-groups.ts'

const code = lazy(() => import('../consumer-groups.ts'))

/** The ConsumerGroupHeartbeat API. */
export const consumerGroupHeartbeatApi: Api = defineApi({
  key: 68,
  minVersion: 0,
  maxVersion: 1,
  request: consumerGroupHeartbeatRequest,
  response: consumerGroupHeartbeatResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler(deps) {
    let handler: ReturnType<typeof heartbeatHandler> | undefined
    return async (request, context) => {
      const loaded = await code()
      handler ??= loaded.heartbeatHandler(deps)
      return handler(request, context)
    }
  },
})
