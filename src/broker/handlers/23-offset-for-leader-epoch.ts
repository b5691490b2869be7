// OffsetForLeaderEpoch returns the end offset of a leader epoch. Clients use it to detect log
// truncation (KIP-320) [E2].
import { ErrorCode } from '../../base/error-codes.ts'
import { leaderEpoch } from '../../base/units.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type {
  EpochEndOffset,
  OffsetForLeaderEpochRequest,
  OffsetForLeaderEpochResponse,
} from '../../wire/messages/23-offset-for-leader-epoch.ts'
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '../../wire/messages/23-offset-for-leader-epoch.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { LeaderLookup } from '../partitions/leader-lookup.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles OffsetForLeaderEpoch. */
const offsetForLeaderEpoch =
  (deps: {
    readonly leaders: LeaderLookup
  }): Handler<OffsetForLeaderEpochRequest, Input<OffsetForLeaderEpochResponse>> =>
  async ({ topics }, { access }) => {
    const isReplica = access.allows(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
    const topicResults = topics.map(async ({ topic, partitions }) => {
      const isAllowed = isReplica || access.check(Operation.DESCRIBE, ResourceType.TOPIC, topic)
      const results = partitions.map(async (query): Promise<Input<EpochEndOffset>> => {
        const { partition, currentLeaderEpoch } = query
        const result = (errorCode: number, epoch: number, endOffset: number) => ({
          errorCode,
          partition,
          leaderEpoch: epoch,
          endOffset,
        })
        if (!isAllowed) return result(ErrorCode.TOPIC_AUTHORIZATION_FAILED, -1, -1)
        const leader = await deps.leaders.byName(topic, partition)
        if (typeof leader === 'number') return result(leader, -1, -1)
        if (currentLeaderEpoch >= 0 && currentLeaderEpoch < leader.leaderEpoch) {
          return result(ErrorCode.FENCED_LEADER_EPOCH, -1, -1)
        }
        if (currentLeaderEpoch > leader.leaderEpoch) {
          return result(ErrorCode.UNKNOWN_LEADER_EPOCH, -1, -1)
        }
        if (!leader.isOpen) return result(ErrorCode.OFFSET_NOT_AVAILABLE, -1, -1)
        const found = leader.endOfEpoch(leaderEpoch(query.leaderEpoch))
        if (found !== null) return result(0, found.epoch, found.end)
        const isDoubtful = (await leader.confirm(-1, query.leaderEpoch)) === false
        return result(isDoubtful ? ErrorCode.NOT_LEADER_OR_FOLLOWER : 0, -1, -1)
      })
      return { topic, partitions: await Promise.all(results) }
    })
    return { topics: await Promise.all(topicResults) }
  }

/** The OffsetForLeaderEpoch API. */
export const offsetForLeaderEpochApi: Api = defineApi({
  key: 23,
  minVersion: 2,
  maxVersion: 4,
  request: offsetForLeaderEpochRequest,
  response: offsetForLeaderEpochResponse,
  access: perResource('ClusterAction on the cluster, or Describe on each topic'),
  handler: offsetForLeaderEpoch,
})
