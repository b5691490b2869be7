// StreamsGroupHeartbeat joins, keeps or leaves a streams group, and carries the member's tasks
// (KIP-1071). groups/streams-groups.ts handles it.
import { Operation } from '../../security/acl/acl.ts'
import {
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from '../../wire/messages/88-streams-group-heartbeat.ts'
import { adminFor } from '../admin/admin.ts'
import type { Caller } from '../groups/streams-groups.ts'
import { OPTIONAL } from '../services/optional.ts'
import { hostOf } from './shared/handler.ts'
import { onGroup } from './shared/access-rule.ts'
import { defineApi, type Api } from './shared/api.ts'

/** The StreamsGroupHeartbeat API. */
export const streamsGroupHeartbeatApi: Api = defineApi({
  key: 88,
  minVersion: 0,
  maxVersion: 0,
  request: streamsGroupHeartbeatRequest,
  response: streamsGroupHeartbeatResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler(deps) {
    const { clock, groups, gates, background } = deps
    let code: ReturnType<typeof OPTIONAL.streamsGroups> | undefined
    return async (request, { access, clientId, peer }) => {
      const { heartbeat } = await (code ??= OPTIONAL.streamsGroups())
      const createTopics: Caller['createTopics'] = (topics) =>
        adminFor(deps, access).topics.create(topics)
      const caller = { access, clock, groups, gates, background, createTopics }
      return heartbeat(caller, { ...request, clientId, clientHost: hostOf(peer) })
    }
  },
})
