// Serves ShareFetch and ShareAcknowledge. Both check the session and apply acknowledgements, and a
// fetch then acquires records. The response waits until the acknowledgements are durable. As in
// Kafka, the leader does not check that the member belongs to the group or owns the partition.
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { HandlerContext } from '../../../../broker/handlers/shared/handler.ts'
import { leaderEndpoints } from '../../../../broker/kafka/leader-endpoints.ts'
import { ListenerView } from '../../../../broker/metadata/topic-view.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type {
  ShareFetchRequest,
  ShareFetchResponse,
} from '../../../../wire/messages/78-share-fetch.ts'
import type * as acknowledge from '../../../../wire/messages/79-share-acknowledge.ts'
import type { Input } from '../../../../wire/schema.ts'
import { AcknowledgeType, type Acknowledgement } from '../../core/delivery.ts'
import { DONE, NOT_LEADER, NO_COORDINATOR, groupSettings, type QueueLeaderDeps } from './context.ts'
import type { Delivery, Verdict } from './deliverer.ts'
import { emptyDelivery, nameOf, type QueuePartitions } from './partitions.ts'
import { CLOSING, OPENING, QueueSessions, WRONG_EPOCH, type Session } from './sessions.ts'

/** Kafka's member ids are UUIDs. */
const MEMBER_ID_LENGTH_MAX = 36
const GROUP_ID_LENGTH_MAX = 1024
/** The values of ShareAcquireMode (KIP-1206). */
const BATCH_OPTIMIZED = 0
const RECORD_LIMIT = 1
const NO_LEADER = { leaderId: -1, leaderEpoch: -1 }

type Request = acknowledge.ShareAcknowledgeRequest
type Batches = readonly acknowledge.AcknowledgementBatch[]
/** The outcome of one partition. */
type Outcome = Target & Verdict

const invalid = (message: string): Verdict => ({ code: ErrorCode.INVALID_REQUEST, message })
const coded = ({ code, message }: Verdict): { errorCode: number; errorMessage: string | null } => ({
  errorCode: code,
  errorMessage: message,
})

const partitionsOf = ({ topics }: Request): { target: Target; batches: Batches }[] =>
  topics.flatMap(({ topicId, partitions }) =>
    partitions.map(({ partitionIndex: partition, acknowledgementBatches: batches }) => ({
      target: { topicId, partition },
      batches,
    })),
  )

/** Returns runs of one type. A batch has one type for all its offsets, or one for each. */
function acknowledgementsOf(batches: Batches, mayRenew: boolean): Acknowledgement[] | Verdict {
  const typeMax = mayRenew ? AcknowledgeType.RENEW : AcknowledgeType.REJECT
  const runs: Acknowledgement[] = []
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    if (
      types.length !== 1 &&
      (types.length === 0 || types.length !== lastOffset - firstOffset + 1)
    ) {
      return invalid('An acknowledgement batch needs one type, or one for each offset')
    }
    let from = firstOffset
    for (const [index, type] of types.entries()) {
      if (type < 0 || type > typeMax) return invalid(`This request cannot have the type ${type}`)
      if (types[index + 1] === type) continue
      const last = index === types.length - 1 ? lastOffset : firstOffset + index
      runs.push({ firstOffset: from, lastOffset: last, type: type as AcknowledgeType })
      from = last + 1
    }
  }
  return runs
}

function fetchFault(request: ShareFetchRequest): Verdict | null {
  const { maxBytes, minBytes, maxRecords, maxWaitMs, shareAcquireMode: mode } = request
  if (mode !== BATCH_OPTIMIZED && mode !== RECORD_LIMIT) return invalid('Unknown acquire mode')
  if (request.isRenewAck && (maxBytes | minBytes | maxRecords | maxWaitMs) !== 0) {
    return invalid('A renewal must set MaxBytes, MinBytes, MaxRecords and MaxWaitMs to 0')
  }
  const isOpening = request.shareSessionEpoch === OPENING
  return isOpening && partitionsOf(request).some(({ batches }) => batches.length > 0)
    ? invalid('The request that opens a share session cannot acknowledge records')
    : null
}

/** The two Kafka APIs of one broker. */
export class QueueRequests {
  readonly sessions: QueueSessions
  readonly #deps: QueueLeaderDeps
  readonly #queues: QueuePartitions

  constructor(deps: QueueLeaderDeps, queues: QueuePartitions) {
    this.#deps = deps
    this.#queues = queues
    // A record may have crashed its consumer, so the delivery counts. Kafka undoes it.
    this.sessions = new QueueSessions(deps.settings.broker.queueSessionsMax, (session) =>
      queues.giveBack(session, deps.services.state !== 'stopping'),
    )
  }

  async shareFetch(
    request: ShareFetchRequest,
    context: HandlerContext,
  ): Promise<Input<ShareFetchResponse>> {
    const session = fetchFault(request) ?? this.#begin(request, context, request)
    if ('code' in session) {
      // Clients repeat this request without a delay.
      if (session.code === ErrorCode.SHARE_SESSION_LIMIT_REACHED) {
        const untilMs = this.#deps.ports.clock.monotonicMs() + request.maxWaitMs
        await this.#deps.log.waits.until(untilMs, context.connection.closing, () => () => undefined)
      }
      return coded(session)
    }
    const acknowledging = this.#acknowledge(session, request, context)
    const isFetching = request.shareSessionEpoch !== CLOSING && !request.isRenewAck
    const deliveries = isFetching ? await this.#acquire(session, request, context) : []
    const bytes = deliveries.reduce((sum, { records }) => sum + records.length, 0)
    const { connection, meter } = context
    connection.afterResponse(() => connection.responseMemory.release(bytes))
    const acknowledged = new Map((await acknowledging).map((each) => [nameOf(each), each]))
    const listed = new Map(deliveries.map((each) => [nameOf(each), each]))
    for (const [name, each] of acknowledged) {
      if (!listed.has(name)) listed.set(name, emptyDelivery(each, DONE))
    }
    for (const [name, each] of isFetching ? session.partitions : []) {
      if (each.isDue && !listed.has(name)) listed.set(name, emptyDelivery(each, DONE))
      each.isDue = (listed.get(name)?.code ?? 0) !== 0
    }
    const rows = Array.from(listed, ([name, delivery]) => {
      const { code, message } = acknowledged.get(name) ?? DONE
      return {
        // Clients treat this code of a partition as fatal. They fetch again without it.
        ...this.#row(delivery.code === NO_COORDINATOR.code ? { ...delivery, ...DONE } : delivery),
        ...(code === NOT_LEADER.code && { currentLeader: this.#leaderOf(delivery) }),
        acknowledgeErrorCode: code,
        acknowledgeErrorMessage: message,
        records: delivery.records,
        acquiredRecords: delivery.acquired,
      }
    })
    const throttleTimeMs = meter?.throttleBytes('fetch', bytes) ?? 0
    return { throttleTimeMs, ...this.#response(session, rows, context) }
  }

  async shareAcknowledge(
    request: Request,
    context: HandlerContext,
  ): Promise<Input<acknowledge.ShareAcknowledgeResponse>> {
    const isOpening = request.shareSessionEpoch === OPENING
    const session = isOpening ? WRONG_EPOCH : this.#begin(request, context, null)
    if ('code' in session) return coded(session)
    const outcomes = await this.#acknowledge(session, request, context, true)
    const rows = outcomes.map((outcome) => this.#row(outcome))
    return this.#response(session, rows, context)
  }

  #begin(
    request: Request,
    { access, connection }: HandlerContext,
    fetching: ShareFetchRequest | null,
  ): Session | Verdict {
    const { groupId, memberId, shareSessionEpoch: epoch } = request
    if (groupId === null || groupId === '' || groupId.length > GROUP_ID_LENGTH_MAX) {
      return invalid(`A group id must have 1 to ${GROUP_ID_LENGTH_MAX} characters`)
    }
    if (memberId === null || memberId === '' || memberId.length > MEMBER_ID_LENGTH_MAX) {
      return invalid(`A member id must have 1 to ${MEMBER_ID_LENGTH_MAX} characters`)
    }
    return this.sessions.begin({
      groupId,
      // Member ids are public. The principal keeps other users out of this session and its locks.
      holder: JSON.stringify([access.identity.principal, groupId, memberId]),
      epoch,
      connection: connection.closing,
      added: fetching === null ? [] : partitionsOf(fetching).map(({ target }) => target),
      forgotten: (fetching?.forgottenTopicsData ?? []).flatMap(({ topicId, partitions }) =>
        partitions.map((partition) => ({ topicId, partition })),
      ),
    })
  }

  /** An unknown topic id has no ACLs. The queue partitions refuse it. */
  #refusal({ access }: HandlerContext, { topicId }: Target): Verdict | null {
    const topic = access.isEnabled ? this.#deps.member.image().topicById(topicId) : undefined
    const denial = topic && access.denial(Operation.READ, ResourceType.TOPIC, topic.name)
    return denial ? { code: denial.errorCode, message: denial.errorMessage } : null
  }

  /** Applies the acknowledgements at once. A closing session then returns its other records. */
  #acknowledge(
    session: Session,
    request: Request,
    context: HandlerContext,
    listsAll = false,
  ): Promise<Outcome[]> {
    const asked = partitionsOf(request).filter(({ batches }) => listsAll || batches.length > 0)
    const outcomes = asked.map(async ({ target, batches }) => {
      const runs = this.#refusal(context, target) ?? acknowledgementsOf(batches, request.isRenewAck)
      if ('code' in runs) return { ...target, ...runs }
      return { ...target, ...(await this.#queues.acknowledge(session, target, runs, false)) }
    })
    if (request.shareSessionEpoch === CLOSING) this.#queues.giveBack(session)
    return Promise.all(outcomes)
  }

  async #acquire(
    session: Session,
    request: ShareFetchRequest,
    context: HandlerContext,
  ): Promise<readonly Delivery[]> {
    const targets = [...session.partitions.values()]
    const first = session.fetches++ % Math.max(1, targets.length)
    const { fetchBytesMax } = this.#deps.settings.broker
    const quotaBytes = context.meter?.fetchBytesMax ?? Infinity
    const bytesMax = Math.max(0, Math.min(request.maxBytes, fetchBytesMax, quotaBytes))
    const isExact = request.shareAcquireMode === RECORD_LIMIT
    const { deliveries } = await this.#queues.acquire({
      groupId: session.groupId,
      holder: session.holder,
      partitions: [...targets.slice(first), ...targets.slice(0, first)],
      recordsMax: request.maxRecords,
      bytesMax,
      bytesMin: Math.min(request.minBytes, bytesMax),
      waitMs: request.maxWaitMs,
      signal: session.ending.signal,
      isExact,
      rangeRecords: isExact || request.batchSize <= 0 ? Infinity : request.batchSize,
      memory: context.connection.responseMemory,
      // A revoked right to the group ends the wait without records. The next request is refused.
      refusal: (target) =>
        context.access.allows(Operation.READ, ResourceType.GROUP, session.groupId)
          ? this.#refusal(context, target)
          : DONE,
    })
    return deliveries
  }

  #row(outcome: Outcome): acknowledge.PartitionData & { readonly topicId: string } {
    const { topicId, partition: partitionIndex, code } = outcome
    const currentLeader = code === NOT_LEADER.code ? this.#leaderOf(outcome) : NO_LEADER
    return { topicId, partitionIndex, ...coded(outcome), currentLeader }
  }

  /** Names the leader (KIP-951). If it is this broker, the client should back off instead. */
  #leaderOf({ topicId, partition }: Target): acknowledge.LeaderIdAndEpoch {
    const { partitions, member } = this.#deps
    const { leader = -1, leaderEpoch = -1 } = partitions.describe(topicId, partition) ?? {}
    return leader < 0 || leader === member.peers.selfId
      ? NO_LEADER
      : { leaderId: leader, leaderEpoch }
  }

  #response<Row extends acknowledge.PartitionData & { readonly topicId: string }>(
    { groupId }: Session,
    rows: readonly Row[],
    { advertised }: HandlerContext,
  ): {
    acquisitionLockTimeoutMs: number
    responses: { topicId: string; partitions: Row[] }[]
    nodeEndpoints: acknowledge.NodeEndpoint[]
  } {
    const { member } = this.#deps
    const topics = Map.groupBy(rows, ({ topicId }) => topicId)
    return {
      acquisitionLockTimeoutMs: groupSettings(this.#deps, groupId).queueLockMs,
      responses: Array.from(topics, ([topicId, partitions]) => ({ topicId, partitions })),
      nodeEndpoints: leaderEndpoints(
        rows.filter(({ currentLeader }) => currentLeader !== NO_LEADER),
        (id) => new ListenerView(member.image(), member.peers.selfId, advertised).reach(id),
        advertised,
      ),
    }
  }
}
