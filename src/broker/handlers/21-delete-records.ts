// DeleteRecords advances a partition's log start offset [A7]. The new offset is durable before the
// response is sent. Compact-only topics reject the request.
import { ErrorCode } from '../../base/error-codes.ts'
import { offset } from '../../base/units.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type {
  DeleteRecordsPartitionResult,
  DeleteRecordsRequest,
  DeleteRecordsResponse,
} from '../../wire/messages/21-delete-records.ts'
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
} from '../../wire/messages/21-delete-records.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { LeaderLookup } from '../partitions/leader-lookup.ts'
import { distinctPartitions } from './shared/named-partitions.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Sentinel offset that selects the high watermark. */
const HIGH_WATERMARK = -1

/** Handles DeleteRecords. */
const deleteRecords =
  (deps: {
    readonly leaders: LeaderLookup
  }): Handler<DeleteRecordsRequest, Input<DeleteRecordsResponse>> =>
  async ({ topics }, { access }) => {
    const distinct = distinctPartitions(topics, ({ partitionIndex }) => partitionIndex)
    const topicResults = distinct.map(async ({ name, partitions }) => {
      const isAllowed = access.check(Operation.DELETE, ResourceType.TOPIC, name)
      const deleteBefore = async (
        index: number,
        target: number,
      ): Promise<Input<DeleteRecordsPartitionResult>> => {
        const result = (errorCode: number, lowWatermark: number) => ({
          partitionIndex: index,
          lowWatermark,
          errorCode,
        })
        if (!isAllowed) return result(ErrorCode.TOPIC_AUTHORIZATION_FAILED, -1)
        if (name === AUDIT_TOPIC) return result(ErrorCode.INVALID_TOPIC_EXCEPTION, -1)
        const leader = await deps.leaders.byName(name, index)
        if (typeof leader === 'number') return result(leader, -1)
        if (!leader.log.settings.deletes) return result(ErrorCode.POLICY_VIOLATION, -1)
        await leader.readable()
        const { highWatermark } = leader.offsets
        const to = target === HIGH_WATERMARK ? highWatermark : offset(target)
        const { code, logStart } = await leader.deleteRecords(to)
        return result(code, logStart)
      }
      const results = partitions.map((entry) => deleteBefore(entry.partitionIndex, entry.offset))
      return { name, partitions: await Promise.all(results) }
    })
    return { topics: await Promise.all(topicResults) }
  }

/** The DeleteRecords API. */
export const deleteRecordsApi: Api = defineApi({
  key: 21,
  minVersion: 0,
  maxVersion: 2,
  request: deleteRecordsRequest,
  response: deleteRecordsResponse,
  access: perResource('Delete on each topic'),
  handler: deleteRecords,
})
