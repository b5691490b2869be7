// ListOffsets returns a partition's start or end offset, or the first record at or after a
// timestamp. Negative timestamps select special offsets. A partition fails if the request version
// predates its special timestamp [L4], or if the request lists it twice.
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import { findDuplicates } from '../../cluster/decision.ts'
import type { Partition, TimestampHit } from '../../replication/partition.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type {
  ListOffsetsPartition,
  ListOffsetsPartitionResponse,
  ListOffsetsRequest,
  ListOffsetsResponse,
} from '../../wire/messages/02-list-offsets.ts'
import { listOffsetsRequest, listOffsetsResponse } from '../../wire/messages/02-list-offsets.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { LeaderLookup } from '../partitions/leader-lookup.ts'
import { distinctPartitions } from '../partitions/named-partitions.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** First version whose clients retry on OFFSET_NOT_AVAILABLE (KIP-207). */
const FIRST_OFFSET_NOT_AVAILABLE = 5
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6

/** First version that supports each special timestamp. */
const SINCE: ReadonlyMap<number, number> = new Map([
  [LATEST, 1],
  [EARLIEST, 1],
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
  [EARLIEST_PENDING_UPLOAD, 11],
])

type Result = Input<ListOffsetsPartitionResponse>

/** Handles ListOffsets. */
const listOffsets =
  (deps: {
    readonly leaders: LeaderLookup
  }): Handler<ListOffsetsRequest, Input<ListOffsetsResponse>> =>
  async ({ topics, isolationLevel }, { version, access }) => {
    // Duplicates can span several entries for the same topic.
    const duplicates = findDuplicates(
      topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => `${name}/${partitionIndex}`),
      ),
    )
    const distinct = distinctPartitions(topics, ({ partitionIndex }) => partitionIndex)
    const topicResults = distinct.map(async ({ name, partitions }) => {
      const isAllowed = access.check(Operation.DESCRIBE, ResourceType.TOPIC, name)
      const results = partitions.map(async (query) => {
        if (!isAllowed) return failed(query, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        if (duplicates.has(`${name}/${query.partitionIndex}`)) {
          return failed(query, ErrorCode.INVALID_REQUEST)
        }
        const found = await deps.leaders.byName(name, query.partitionIndex)
        if (typeof found === 'number') return failed(query, found)
        return findOffset(found, query, version, isolationLevel === 1 ? 1 : 0).catch(
          (error: unknown) => {
            // An unreachable archive fails the partition but keeps the connection open.
            if (error instanceof OperatingError) return failed(query, ErrorCode.KAFKA_STORAGE_ERROR)
            throw error
          },
        )
      })
      return { name, partitions: await Promise.all(results) }
    })
    return { topics: await Promise.all(topicResults) }
  }

const failed = ({ partitionIndex }: ListOffsetsPartition, errorCode: number): Result => ({
  partitionIndex,
  errorCode,
  timestamp: -1,
  offset: -1,
  leaderEpoch: -1,
})

async function findOffset(
  leader: Partition,
  query: ListOffsetsPartition,
  version: number,
  isolation: 0 | 1,
): Promise<Result> {
  const { partitionIndex, currentLeaderEpoch: epoch, timestamp } = query
  if (epoch >= 0 && epoch < leader.leaderEpoch) return failed(query, ErrorCode.FENCED_LEADER_EPOCH)
  if (epoch > leader.leaderEpoch) return failed(query, ErrorCode.UNKNOWN_LEADER_EPOCH)
  if ((await leader.confirm()) === false) return failed(query, ErrorCode.NOT_LEADER_OR_FOLLOWER)
  if (timestamp !== EARLIEST) await leader.readable()
  if (!leader.isOpen) {
    const isKnown = version >= FIRST_OFFSET_NOT_AVAILABLE
    return failed(query, isKnown ? ErrorCode.OFFSET_NOT_AVAILABLE : ErrorCode.LEADER_NOT_AVAILABLE)
  }
  const { offsets } = leader
  const at = (offset: number): Result => ({
    partitionIndex,
    errorCode: 0,
    timestamp: -1,
    offset,
    leaderEpoch: offset < 0 ? -1 : leader.epochAt(offset),
  })
  const atRecord = (hit: TimestampHit | null): Result => {
    if (hit === null) return at(-1)
    const { timestampMs, offset, leaderEpoch } = hit
    return { partitionIndex, errorCode: 0, timestamp: timestampMs, offset, leaderEpoch }
  }
  if (timestamp >= 0) return atRecord(await leader.findTimestamp(timestamp, isolation))
  if (version < (SINCE.get(timestamp) ?? Infinity)) {
    return failed(query, ErrorCode.UNSUPPORTED_VERSION)
  }
  if (timestamp === LATEST) return at(isolation === 1 ? offsets.lastStable : offsets.highWatermark)
  if (timestamp === EARLIEST) return at(offsets.logStart)
  if (timestamp === EARLIEST_LOCAL) return at(leader.log.localStart)
  if (timestamp === LATEST_TIERED || timestamp === EARLIEST_PENDING_UPLOAD) {
    const end = leader.tier?.archivedEnd ?? null
    if (timestamp === LATEST_TIERED)
      return at(end === null || end <= offsets.logStart ? -1 : end - 1)
    if (leader.tier === null) return at(-1)
    return at(Math.max(end ?? 0, offsets.logStart))
  }
  if (timestamp !== MAX_TIMESTAMP) return at(-1)
  return atRecord(await leader.findMaxTimestamp(isolation))
}

/** The ListOffsets API. */
export const listOffsetsApi: Api = defineApi({
  key: 2,
  minVersion: 1,
  maxVersion: 11,
  request: listOffsetsRequest,
  response: listOffsetsResponse,
  access: perResource('Describe on each topic'),
  handler: listOffsets,
})
