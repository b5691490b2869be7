// ElectLeaders returns leadership to preferred replicas, or continues partitions that lack a
// quorum. A leader hands over only after its successor has caught up. The response waits for that
// until the request's timeout, and the handover continues after a timeout.
// v1 unclean elections (KIP-460) · v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { PartitionName } from '../../cluster/decide/assignments.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome } from '../../cluster/decision.ts'
import { sleep } from '../../flow/backoff.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  ElectLeadersRequest,
  ElectLeadersResponse,
} from '../../wire/messages/43-elect-leaders.ts'
import { electLeadersRequest, electLeadersResponse } from '../../wire/messages/43-elect-leaders.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Election types by Kafka's code. */
const TYPES = ['preferred', 'unclean'] as const
const POLL_MS = 20
const WAIT_MS_MAX = 60_000

const TIMED_OUT = errorOutcome(
  ErrorCode.REQUEST_TIMED_OUT,
  'The preferred replica will lead once it has caught up.',
)
const ABANDONED = errorOutcome(
  ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
  'The preferred replica became unavailable during the handover.',
)

type Deps = Pick<ApiDeps, 'image' | 'controller' | 'clock' | 'selfId'>

/** Replaces the outcome of each accepted election with that of its handover. */
const awaitHandovers = async (
  { image, clock, selfId }: Deps,
  items: readonly PartitionName[],
  accepted: readonly Outcome[],
  deadlineMs: number,
): Promise<readonly Outcome[]> => {
  for (;;) {
    const current = image()
    const outcomes = items.map(({ topic, index }, at) => {
      const outcome = accepted[at] ?? OK
      const partition = current.topicByName(topic)?.partitions.get(index)
      if (outcome.code !== ErrorCode.NONE || partition === undefined) return outcome
      if (partition.leader === partition.replicas[0]) return OK
      return partition.wantedLeader === -1 ? ABANDONED : TIMED_OUT
    })
    // A broker that shuts down is fenced first and then sees no more changes.
    if (!outcomes.includes(TIMED_OUT) || !current.isLive(selfId)) return outcomes
    while (image() === current) {
      if (clock.monotonicMs() >= deadlineMs) return outcomes
      await sleep(clock, POLL_MS)
    }
    if (clock.monotonicMs() >= deadlineMs) return outcomes
  }
}

const elect = async (
  deps: Deps,
  { electionType, timeoutMs }: ElectLeadersRequest,
  items: readonly PartitionName[],
): Promise<readonly Outcome[]> => {
  const type = TYPES[electionType]
  if (type === undefined)
    throw new KafkaError(ErrorCode.INVALID_REQUEST, `Unknown election type ${electionType}.`)
  const deadlineMs = deps.clock.monotonicMs() + Math.min(timeoutMs, WAIT_MS_MAX)
  const outcomes = await deps.controller.electLeaders(type, items)
  return type === 'unclean' ? outcomes : awaitHandovers(deps, items, outcomes, deadlineMs)
}

/** Handles ElectLeaders. */
export const electLeaders =
  (deps: Deps): Handler<ElectLeadersRequest, Input<ElectLeadersResponse>> =>
  async (request) => {
    const topics =
      request.topicPartitions ??
      [...deps.image().allTopics()].map(({ name, partitions }) => ({
        topic: name,
        partitions: [...partitions.keys()],
      }))
    const items = topics.flatMap(({ topic, partitions }) =>
      partitions.map((index) => ({ topic, index })),
    )
    const result = await orKafkaError(elect(deps, request, items))
    const hasFailed = result instanceof KafkaError
    // A request for all partitions omits those that need no election.
    const isForAll = request.topicPartitions === null
    let at = 0
    return {
      errorCode: hasFailed ? result.code : ErrorCode.NONE,
      replicaElectionResults: (hasFailed && isForAll ? [] : topics).map(
        ({ topic, partitions }) => ({
          topic,
          partitionResult: partitions.flatMap((partitionId) => {
            const { code, message } = hasFailed ? result : (result[at++] ?? OK)
            if (isForAll && code === ErrorCode.ELECTION_NOT_NEEDED) return []
            return { partitionId, errorCode: code, errorMessage: message }
          }),
        }),
      ),
    }
  }

/** The ElectLeaders API. */
export const electLeadersApi: Api = defineApi({
  key: 43,
  minVersion: 0,
  maxVersion: 2,
  request: electLeadersRequest,
  response: electLeadersResponse,
  access: onCluster(Operation.ALTER, ({ topicPartitions }: ElectLeadersRequest, { errorCode }) => ({
    errorCode,
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({
        partitionId,
        errorCode,
        errorMessage: null,
      })),
    })),
  })),
  handler: electLeaders,
})
