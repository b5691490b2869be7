// ListOffsets returns a partition's start or end offset, or the first record at or after a
// timestamp. Negative timestamps select special offsets. A partition fails if the request version
// predates its special timestamp [L4], or if the request lists it twice.
import { ErrorCode } from '../../base/error-codes.ts'
import { nextTurn } from '../../base/slices.ts'
import { findDuplicates } from '../../cluster/decision.ts'
import type { Clock } from '../../ports/clock.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { ListOffsetsPartition } from '../../wire/messages/02-list-offsets.ts'
import type { Input } from '../../wire/schema.ts'
import { listSpanRequest, listSpanResponse } from '../../wire/spans.ts'
import type { ListSpanRequest, ListSpanResponse } from '../../wire/spans.ts'
import { answerClient, unanswered, type QueryDeps } from '../partitions/offset-queries.ts'
import type { OffsetAnswer } from '../policies/routes.ts'
import type { Handler } from './shared/handler.ts'
import { distinctPartitions } from '../partitions/named-partitions.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The queries that start in one turn. None waits for the answer of another. */
const TURN_PARTITIONS = 200

async function turnAfter(clock: Pick<Clock, 'turn'>, earlier?: Promise<void>): Promise<void> {
  await earlier
  await nextTurn(clock)
}

/** Handles ListOffsets. */
const listOffsets =
  (
    deps: QueryDeps & { readonly clock: Pick<Clock, 'turn'> },
  ): Handler<ListSpanRequest, Input<ListSpanResponse>> =>
  async ({ topics, isolationLevel, spanFrom, toMs }, context) => {
    const { version, access } = context
    const isSpan = Number.isSafeInteger(spanFrom) && spanFrom >= 0
    // Duplicates can span several entries for the same topic.
    const duplicates = findDuplicates(
      topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => `${name}/${partitionIndex}`),
      ),
    )
    const distinct = distinctPartitions(topics, ({ partitionIndex }) => partitionIndex)
    let started = 0
    let turn: Promise<void> | undefined
    const topicResults = distinct.map(async ({ name, partitions }) => {
      const isAllowed = access.check(Operation.DESCRIBE, ResourceType.TOPIC, name)
      const answer = async (asked: ListOffsetsPartition): Promise<OffsetAnswer> => {
        const { partitionIndex: index, currentLeaderEpoch, timestamp: wanted } = asked
        if (!isAllowed) return unanswered(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        if (duplicates.has(`${name}/${index}`)) return unanswered(ErrorCode.INVALID_REQUEST)
        return answerClient(deps, context, {
          isEpoch: false,
          version,
          isCommitted: isolationLevel === 1,
          topic: name,
          index,
          currentLeaderEpoch,
          wanted,
          ...(isSpan && { span: { from: spanFrom, fromMs: wanted, toMs } }),
        })
      }
      const results = partitions.map(async (asked) => {
        if (++started % TURN_PARTITIONS === 0) turn = turnAfter(deps.clock, turn)
        if (turn !== undefined) await turn
        return { partitionIndex: asked.partitionIndex, ...(await answer(asked)) }
      })
      return { name, partitions: await Promise.all(results) }
    })
    const answers = await Promise.all(topicResults)
    return { topics: answers, spanTo: answers[0]?.partitions[0]?.spanTo ?? -1 }
  }

/** The ListOffsets API. */
export const listOffsetsApi: Api = defineApi({
  key: 2,
  minVersion: 1,
  maxVersion: 11,
  request: listSpanRequest,
  response: listSpanResponse,
  access: perResource('Describe on each topic'),
  handler: listOffsets,
})
