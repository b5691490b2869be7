// StreamsGroupHeartbeat joins, keeps or leaves a streams group, and carries the member's tasks
// (KIP-1071). broker/streams-groups.ts handles it.
import { adminFor } from '../../../../broker/admin/admin.ts'
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { hostOf } from '../../../../broker/handlers/shared/handler.ts'
import { lazy } from '../../../../flow/lazy.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import {
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from '../../../../wire/messages/88-streams-group-heartbeat.ts'
import type { Caller } from '../streams-groups.ts'

const code = lazy(() => import('../streams-groups.ts'))

/** Kafka's default. Without it, a member would send its task offsets with every heartbeat. */
const TASK_OFFSET_INTERVAL_MS = 60_000

/** The StreamsGroupHeartbeat API. */
export const streamsGroupHeartbeatApi: Api = defineApi({
  key: 88,
  minVersion: 0,
  maxVersion: 1,
  request: streamsGroupHeartbeatRequest,
  response: streamsGroupHeartbeatResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler(deps) {
    const { clock, groups, gates, settings, image, background } = deps
    return async (request, { access, clientId, peer }) => {
      const { heartbeat } = await code()
      const createTopics: Caller['createTopics'] = (topics) =>
        adminFor(deps, access).topics.create(topics)
      const caller = { access, clock, groups, gates, settings, image, background, createTopics }
      const response = await heartbeat(caller, { ...request, clientId, clientHost: hostOf(peer) })
      return { ...response, taskOffsetIntervalMs: TASK_OFFSET_INTERVAL_MS }
    }
  },
})
