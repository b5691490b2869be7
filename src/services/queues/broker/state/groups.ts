// Runs the requests of the queue groups that this broker coordinates, and keeps each group and the
// queue coordinators in step. The group records an intent (groups/core/queue/topics.ts), this
// file acts on it, and the group records the result. After a crash, the next request resumes.
//
// One job runs per group at a time. This file checks no rights.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { scopedConfigs } from '../../../../cluster/scopes.ts'
import { isDeadJobsTopic } from '../../../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import type { Instant } from '../../../groups/core/classic/types.ts'
import { JOIN_EPOCH, LEAVE_EPOCH, refusal } from '../../../groups/core/modern/members.ts'
import type { KnownTopic, Refusal } from '../../../groups/core/modern/types.ts'
import type { QueueGroup, QueueHeartbeat, QueueReply } from '../../../groups/core/queue/group.ts'
import type { StateWork } from '../../../groups/core/queue/topics.ts'
import { isStorable } from '../../../groups/core/records.ts'
import { Step } from '../../core/state/shard.ts'
import type { QueuePartitionKey, QueueState } from '../../ports/state.ts'
import { CONCURRENCY, failureCode, type QueueStateClient } from './client.ts'
import type { QueueStateDeps } from './context.ts'
import { boundsOf } from './progress.ts'

/** How long a heartbeat waits for new state, so that its response can assign the partitions. */
const HEARTBEAT_WAIT_MS = 1000

const UNAVAILABLE = refusal(
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  'The share coordinator is unavailable or full: try again later.',
)
const NOT_EMPTY = refusal(ErrorCode.NON_EMPTY_GROUP, 'The group has members: stop them first.')
const BUSY = refusal(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, 'The offsets are being changed.')

/** The codes after which a step has nothing left to do. */
const DONE: readonly number[] = [
  ErrorCode.NONE,
  ErrorCode.GROUP_ID_NOT_FOUND,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]

type Mode = 'join' | 'write' | 'read'

/** The new start of a partition. */
export interface NewStart {
  readonly topic: KnownTopic
  readonly partition: number
  readonly startOffset: number
}

/** The state of a partition in another cluster. */
export interface CopiedState extends NewStart, Pick<QueueState, 'stateBatches'> {
  /** Whether any state that the group has here is better. */
  readonly isFallback: boolean
}

/** Whether a result is a refusal. */
export const isRefusal = (result: object | null): result is Refusal =>
  result !== null && 'errorCode' in result

function faultOf({ groupId, memberId, memberEpoch, ...rest }: QueueHeartbeat): string | null {
  const { rackId, clientId, subscribedTopicNames: names } = rest
  if (groupId.trim() === '') return 'The group id is empty.'
  if (memberId.trim() === '') return 'The member id is empty.'
  if (rackId?.trim() === '') return 'The rack id is empty.'
  if (memberEpoch < LEAVE_EPOCH) return 'The member epoch is invalid.'
  if (memberEpoch === JOIN_EPOCH && !names?.length) return 'A joining member needs a subscription.'
  const texts = [memberId, rackId ?? '', clientId, ...(names ?? [])]
  return texts.every((text) => isStorable(text)) ? null : 'An id or a name is too long.'
}

/** The queue groups of one broker. */
export class QueueGroups {
  readonly #deps: QueueStateDeps
  readonly #client: QueueStateClient
  /** The last job of each group that has any. */
  readonly #jobs = new Map<string, Promise<unknown>>()
  /** The groups whose running job needs them to stay empty. */
  readonly #closed = new Set<string>()

  constructor(deps: QueueStateDeps, client: QueueStateClient) {
    this.#deps = deps
    this.#client = client
  }

  /** Runs a function on a group. See `GroupCoordinator.change`. */
  async with<R>(
    groupId: string,
    mode: Mode,
    run: (group: QueueGroup, at: Instant) => R,
  ): Promise<R | Refusal> {
    if (groupId === '') return refusal(ErrorCode.INVALID_GROUP_ID, 'The group id is empty.')
    try {
      if (mode === 'join') await this.#client.enable()
    } catch (error) {
      return refusal(failureCode(error), (error as Error).message)
    }
    return this.#deps.groups.change<QueueGroup, R>({ type: 'share', groupId, mode }, run)
  }

  async heartbeat(request: QueueHeartbeat): Promise<QueueReply | Refusal> {
    const { groupId, memberEpoch } = request
    const fault = faultOf(request)
    if (fault !== null) return refusal(ErrorCode.INVALID_REQUEST, fault)
    const mode = memberEpoch === JOIN_EPOCH ? 'join' : 'write'
    const admit = (group: QueueGroup): Refusal | null =>
      this.#closed.has(groupId) ? BUSY : group.admit(request)
    const first = await this.with(groupId, mode, (group, at) => {
      const refused = admit(group)
      const { stateTopics } = group
      if (group.memberCount === 0 && refused === null) stateTopics.doubt(stateTopics.ids())
      const waits = memberEpoch !== LEAVE_EPOCH && stateTopics.work().length > 0
      return refused ?? (waits ? null : group.heartbeat(request, at))
    })
    if (first !== null) return first
    const { log, ports, supervisor } = this.#deps
    const job = this.#jobs.get(groupId) ?? this.#enqueue(groupId, () => this.#settle(groupId))
    await log.waits.until(ports.clock.monotonicMs() + HEARTBEAT_WAIT_MS, undefined, (wake) => {
      supervisor.watch('create the state of a share group', job.finally(wake))
      return () => undefined
    })
    return this.with(groupId, mode, (group, at) => admit(group) ?? group.heartbeat(request, at))
  }

  /** Implements `QueueStateStore.attach`. */
  attach(groupId: string, topic: KnownTopic): Promise<Refusal | null> {
    return this.#enqueue(groupId, async () => {
      const refused = await this.with(groupId, 'join', (group) => {
        group.claim([topic])
        group.stateTopics.doubt([topic.topicId])
      })
      const own = scopedConfigs(this.#deps.member.image(), 'group', groupId)
      const isEarliest = !own.has('share.auto.offset.reset')
      return refused ?? this.#settle(groupId, isEarliest ? topic.topicId : null)
    })
  }

  /** Moves the start offsets of an empty group, which is created if needed. Returns their codes. */
  reset(groupId: string, starts: readonly NewStart[]): Promise<number[] | Refusal> {
    const claim = (group: QueueGroup): void => group.claim(starts.map(({ topic }) => topic))
    return this.#whileEmpty(groupId, 'join', claim, async () => {
      const codes: number[] = []
      await forEachConcurrent([...starts.entries()], CONCURRENCY, async ([at, start]) => {
        const key = { groupId, topicId: start.topic.topicId, partition: start.partition }
        codes[at] = await this.#reset(key, start)
      })
      return codes.includes(UNAVAILABLE.errorCode) ? UNAVAILABLE : codes
    })
  }

  /**
   * Gives an empty group the states of another cluster's group, and returns an error code. It
   * leaves a partition that workers without membership use.
   */
  async adopt(groupId: string, states: readonly CopiedState[]): Promise<number> {
    const claim = (group: QueueGroup): void => group.claim(states.map(({ topic }) => topic))
    const result = await this.#whileEmpty(groupId, 'join', claim, async () => {
      const codes: number[] = []
      await forEachConcurrent(states, CONCURRENCY, async (state) => {
        const { topic, partition, startOffset, stateBatches, isFallback } = state
        const key = { groupId, topicId: topic.topicId, partition }
        const run = async (step: number, change?: Partial<QueueState>): Promise<number> => {
          const outcome = await this.#client.run(step, key, change)
          codes.push(outcome.code)
          return outcome.startOffset
        }
        if (isFallback && (await run(Step.SUMMARY)) !== -1) return
        await run(Step.ADOPT, { startOffset, stateBatches })
      })
      return codes.includes(UNAVAILABLE.errorCode) ? UNAVAILABLE : (codes.find(Boolean) ?? 0)
    })
    return typeof result === 'number' ? result : result.errorCode
  }

  /** Logs the offsets that the reset skips. As in Kafka, they may lie beyond the end. */
  async #reset(key: QueuePartitionKey, { topic, startOffset }: NewStart): Promise<number> {
    const { startOffset: before } = await this.#client.run(Step.SUMMARY, key)
    const { code } = await this.#client.run(Step.RESET, key, { startOffset })
    if (code === ErrorCode.NONE && before >= 0 && before < startOffset) {
      const place = { group: key.groupId, topic: topic.topic, partition: key.partition }
      const fields = { ...place, firstOffset: before, lastOffset: startOffset - 1 }
      this.#deps.ports.telemetry.log('warn', 'a reset skips records of a share group', fields)
    }
    return code
  }

  /** Deletes an empty group's state in some topics. Returns the ids of those that had any. */
  deleteTopics(groupId: string, topicIds: readonly string[]): Promise<Set<string> | Refusal> {
    let had = new Set<string>()
    const release = ({ stateTopics }: QueueGroup): void => {
      had = new Set(stateTopics.ids())
      stateTopics.release(topicIds)
    }
    return this.#whileEmpty(groupId, 'write', release, () => Promise.resolve(had))
  }

  /** Deletes an empty group after its state. Returns an error code. */
  async delete(groupId: string): Promise<number> {
    const release = ({ stateTopics }: QueueGroup): void => stateTopics.release(stateTopics.ids())
    const result = await this.#whileEmpty(groupId, 'write', release, async () =>
      this.#deps.groups.delete(groupId),
    )
    return typeof result === 'number' ? result : result.errorCode
  }

  #enqueue<R>(groupId: string, job: () => Promise<R>): Promise<R> {
    const queued = (this.#jobs.get(groupId) ?? Promise.resolve()).then(job, job).finally(() => {
      if (this.#jobs.get(groupId) === queued) this.#jobs.delete(groupId)
    })
    this.#jobs.set(groupId, queued)
    return queued
  }

  /** Records an intent, fulfils it and runs `finish`. No member can join meanwhile. */
  #whileEmpty<R>(
    groupId: string,
    mode: Mode,
    intend: (group: QueueGroup) => void,
    finish: () => Promise<R>,
  ): Promise<R | Refusal> {
    return this.#enqueue(groupId, async () => {
      try {
        const refused = await this.with(groupId, mode, (group) => {
          if (group.memberCount > 0) return NOT_EMPTY
          this.#closed.add(groupId)
          intend(group)
          return null
        })
        return refused ?? (await this.#settle(groupId)) ?? (await finish())
      } finally {
        this.#closed.delete(groupId)
      }
    })
  }

  /**
   * Fulfils the group's intents. A topic needs two steps at most: a deletion and a creation.
   * `queueId` names a topic that starts at its first records, whoever fetches them.
   */
  async #settle(groupId: string, queueId: string | null = null): Promise<Refusal | null> {
    for (let step = 0; step < 2; step++) {
      const work = await this.with(groupId, 'read', (group) => group.stateTopics.work())
      if (isRefusal(work)) return work
      if (work.length === 0) break
      const refused =
        (await this.#perform(groupId, work, queueId)) ??
        (await this.with(groupId, 'write', (group) => group.stateTopics.finish(work)))
      if (refused) return refused
    }
    return null
  }

  async #perform(
    groupId: string,
    work: readonly StateWork[],
    queueId: string | null,
  ): Promise<Refusal | null> {
    const coordinator = this.#deps.groups.locate(groupId)
    if (typeof coordinator === 'number') return { errorCode: coordinator, errorMessage: null }
    const keys = work.flatMap(({ topicId, deletes, from, to, ready }) =>
      Array.from({ length: to - from }, (_, at) => {
        return { groupId, topicId, partition: from + at, deletes, ready }
      }),
    )
    const failures: number[] = []
    const run = async (
      step: number,
      key: QueuePartitionKey,
      of?: Partial<QueueState>,
    ): Promise<number> => {
      if (failures.length > 0) return -1
      const result = await this.#client.run(step, key, of)
      if (!DONE.includes(result.code)) failures.push(result.code)
      return result.stateEpoch
    }
    await forEachConcurrent(keys, CONCURRENCY, async (key) => {
      if (!key.deletes) {
        await run(Step.CREATE, key, { startOffset: await this.#startOf(key, queueId) })
        return
      }
      // The progress among dead jobs belongs to their topic, and is deleted with it.
      if (isDeadJobsTopic(this.#deps.member.image().topicById(key.topicId)?.name ?? '')) return
      const stateEpoch = await run(Step.SUMMARY, key)
      if (stateEpoch === -1) return
      // A deposed coordinator must not delete the state that its successor has created since.
      const code = await coordinator.writer.confirmed()
      if (code === ErrorCode.NONE) await run(Step.DELETE, key, { stateEpoch })
      else failures.push(code)
    })
    return failures.length === 0 ? null : UNAVAILABLE
  }

  /** Returns the start of a new state, or -1 to leave it to the first fetch. */
  async #startOf(
    { topicId, partition, ready }: QueuePartitionKey & Pick<StateWork, 'ready'>,
    queueId: string | null,
  ): Promise<number> {
    if (partition < ready) return -1
    // Producers find an added partition before the group does, so `latest` would skip records.
    if (ready > 0) return 0
    if (topicId !== queueId) return -1
    // The leader moves a start of 0 to its log start, but counts the difference as lost records.
    return (await boundsOf(this.#deps.log, { topicId, partition }))?.start ?? 0
  }
}
