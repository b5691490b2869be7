// Lists, sends back and drops the dead jobs of queues, from any broker. A queue's dead jobs are
// the records of its hidden topic from the retry offset on (cluster/decide/internal-topics.ts).
//
// A retry and a drop are each one change of the metadata, on the condition that the topic and its
// retry offset are still those that were counted. So each job is sent back or dropped by exactly
// one call, which reports it (INV-126).
import { assert } from '../../../../base/assert.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { Core } from '../../../../broker/assembly/core.ts'
import type { ClusterLog } from '../../../../broker/cluster-log/cluster-log.ts'
import { hasCode, leaderOf } from '../../../../broker/cluster-log/partition-lookup.ts'
import { ConfigOperation, ResourceType } from '../../../../cluster/decide/configs.ts'
import { HISTORY_LEVEL, hasLevel } from '../../../../cluster/decide/features.ts'
import { RETRY_OFFSET } from '../../../../cluster/decide/internal-topics.ts'
import type { Outcome } from '../../../../cluster/decision.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import { checkWritable } from '../../../../cluster/links/rules.ts'
import { RACE_ATTEMPTS_MAX } from '../../../../flow/retry-policies.ts'
import type { Requester } from '../../../../ports/upstream.ts'
import { baseOffset, recordCount } from '../../../../record/header.ts'
import { GAP_OFFSETS_MIN } from '../../../../tier/bucket/offset-gap.ts'
import { sizeOf, type Range } from '../../core/spans.ts'
import { Step } from '../../core/state/shard.ts'
import type { DeadJob, DeadJobs, QueueCall } from '../../ports/queues.ts'
import { deadJobOf, deadJobsTopic, readLetters, readPage } from '../leader/dead-jobs.ts'
import { stillDead, unsettled } from '../leader/dead-jobs.ts'
import { boundsOf } from '../state/progress.ts'
import type { QueueStates } from '../state/states.ts'
import { DROP, type DropRequest, type Dropped } from './methods.ts'

/** Dependencies of DeadJobKeeper. */
export interface DeadJobKeeperDeps extends Pick<
  Core,
  'ports' | 'member' | 'settings' | 'supervisor' | 'partitions'
> {
  readonly log: ClusterLog
  readonly queueStates: Pick<QueueStates, 'service' | 'read'>
}

/** The size of the values after which a page ends. */
const PAGE_BYTES = MiB
/** The time between two checks whether the jobs that were sent back are done. */
const CHECK_MS = 10_000
/** Maximum number of remembered checks. A full table is cleared. */
const CHECKS_MAX = 10_000
/** The time limit of a drop at the leader. It covers the election of a controller. */
const DROP_MS = 20_000
/** These errors have changed nothing, and end with newer metadata. */
const OVERTAKEN: readonly number[] = [
  ErrorCode.OPERATION_NOT_ATTEMPTED,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.UNKNOWN_TOPIC_ID,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
]

/** The dead jobs of a queue at one moment. */
interface Kept {
  readonly topic: TopicImage
  readonly retryOffset: number
  readonly logStart: number
  readonly dead: Range
  /** The parts of `dead` that no replay of a push has taken. */
  readonly parts: readonly Range[]
}

function check(outcome: Outcome | undefined): void {
  if (outcome?.code === ErrorCode.NONE) return
  if (outcome && OVERTAKEN.includes(outcome.code)) throw new KafkaError(outcome.code, 'Overtaken')
  const text = `Cannot change the dead jobs: ${outcome?.message ?? 'retry'}`
  if (outcome?.code === ErrorCode.POLICY_VIOLATION) throw new KafkaError(outcome.code, text)
  throw new OperatingError('retry', text)
}

/** The dead jobs of all queues. It checks no rights. */
export class DeadJobKeeper {
  readonly #deps: DeadJobKeeperDeps
  /** By topic of dead jobs: the offsets below which they were deleted and done at a check. */
  readonly #checks = new Map<string, { logStart: number; doneEnd: number; askedMs: number }>()

  constructor(deps: DeadJobKeeperDeps) {
    this.#deps = deps
  }

  /** Returns the topic of a queue's dead jobs, if it has ever had one. */
  topicOf(queue: QueueCall): TopicImage | undefined {
    const { member, ports } = this.#deps
    return member.image().topicByName(deadJobsTopic(ports.crypto, queue))
  }

  /**
   * Returns the topic unless all jobs that were sent back are known to be done. Until they are
   * deleted too, each check still returns it, which keeps its leader at work.
   */
  retries(queue: QueueCall): TopicImage | undefined {
    const { ports, supervisor } = this.#deps
    const topic = this.topicOf(queue)
    if (topic === undefined) return undefined
    const known = this.#checks.get(topic.id) ?? { logStart: 0, doneEnd: 0, askedMs: -Infinity }
    const retryOffset = this.#retryOffsetOf(topic)
    if (known.logStart >= retryOffset) return undefined
    const nowMs = ports.clock.monotonicMs()
    if (nowMs - known.askedMs < CHECK_MS) return known.doneEnd < retryOffset ? topic : undefined
    if (this.#checks.size >= CHECKS_MAX) this.#checks.clear()
    known.askedMs = nowMs
    this.#checks.set(topic.id, known)
    const asking = this.#progressOf(queue, topic).then((found) => Object.assign(known, found))
    supervisor.watch('check retried jobs', asking)
    return topic
  }

  async #progressOf({ group: groupId }: QueueCall, { id: topicId }: TopicImage): Promise<object> {
    const { log, queueStates } = this.#deps
    const bounds = await boundsOf(log, { topicId, partition: 0 })
    const { client } = await queueStates.service()
    const { code, startOffset } = await client.run(Step.SUMMARY, { groupId, topicId, partition: 0 })
    return { logStart: bounds?.start ?? 0, doneEnd: code === ErrorCode.NONE ? startOffset : 0 }
  }

  list(
    queue: QueueCall,
    page: { readonly from: number; readonly limit: number },
  ): Promise<DeadJobs> {
    const none: DeadJobs = { count: 0, retrying: 0, jobs: [], next: null }
    return this.#withKept(queue, none, async (kept) => {
      const { topic, parts } = kept
      const [count, retrying] = await Promise.all([
        this.#count(topic, parts),
        this.#retrying(queue, kept),
      ])
      const jobs: DeadJob[] = []
      let bytes = 0
      for (const { from, to } of parts) {
        const range = { from: Math.max(from, page.from), to }
        for await (const record of readLetters(this.#deps, topic.id, range)) {
          if (jobs.length === page.limit || bytes >= PAGE_BYTES) {
            return { count, retrying, jobs, next: record.offset }
          }
          jobs.push(deadJobOf(record))
          for (const { key, value } of [record, ...record.headers]) {
            bytes += (key?.length ?? 0) + (value?.length ?? 0)
          }
        }
      }
      return { count, retrying, jobs, next: null }
    })
  }

  retry(queue: QueueCall, by?: Requester): Promise<number> {
    const { member, ports } = this.#deps
    return this.#withKept(queue, 0, async ({ topic, retryOffset, dead, parts }) => {
      if (sizeOf(dead) === 0) return 0
      checkWritable(member.image(), topic.id)
      assert(dead.to > retryOffset, 'A retry offset only rises')
      const jobs = await this.#count(topic, parts)
      const change = {
        resourceType: ResourceType.TOPIC,
        resourceName: topic.name,
        steps: [{ name: RETRY_OFFSET, operation: ConfigOperation.SET, value: String(dead.to) }],
        expected: { id: topic.id, retryOffset },
      }
      by?.verify?.()
      check((await member.controller.alterConfigs([change], false))[0])
      const fields = { group: queue.group, topic: queue.topic, jobs }
      ports.telemetry.log('info', 'dead jobs sent back', fields)
      return jobs
    })
  }

  drop(queue: QueueCall, by?: Requester): Promise<number | null> {
    const { member, ports } = this.#deps
    return this.#withKept<number | null>(queue, 0, async (kept) => {
      const { topic, retryOffset, dead, parts } = kept
      checkWritable(member.image(), topic.id)
      if ((await this.#retrying(queue, kept)) > 0) return null
      const counted = await this.#count(topic, parts)
      by?.verify?.()
      const end = await this.#delete(topic, { topicId: topic.id, retryOffset })
      const jobs = counted + Math.max(0, end - dead.to)
      const fields = { group: queue.group, topic: queue.topic, jobs }
      ports.telemetry.log('warn', 'dead jobs dropped', fields)
      return jobs
    })
  }

  /** Serves `DROP`. Only the leader learns of the jobs that die until the topic is deleted. */
  async dropHere({ topicId, retryOffset }: DropRequest): Promise<Dropped> {
    const { member, partitions } = this.#deps
    const leader = await leaderOf(partitions, { topicId, partition: 0 })
    const expected = { retryOffset, leaderEpoch: leader.leaderEpoch }
    check((await member.controller.deleteTopics([{ name: null, topicId, expected }]))[0])
    return { end: leader.offsets.highWatermark }
  }

  /** Deletes the topic. Returns its last end, or 0 if its leader may be too old to tell. */
  async #delete(topic: TopicImage, request: DropRequest): Promise<number> {
    const { member } = this.#deps
    const { peers, controller } = member
    const leader = topic.partitions.get(0)?.leader ?? -1
    if (leader !== peers.selfId && !hasLevel(member.image(), HISTORY_LEVEL)) {
      const expected = { retryOffset: request.retryOffset }
      check((await controller.deleteTopics([{ name: null, topicId: topic.id, expected }]))[0])
      return 0
    }
    const dropped = await peers.tryCall(DROP, leader, request, { timeoutMs: DROP_MS })
    if (dropped !== null) return dropped.end
    throw new OperatingError(
      'fenced',
      `Broker ${leader} did not respond, but may have dropped them`,
    )
  }

  /** Runs `use` on the present dead jobs, and again if another change has overtaken it. */
  async #withKept<T>(queue: QueueCall, none: T, use: (kept: Kept) => Promise<T>): Promise<T> {
    for (let attempt = 0; attempt < RACE_ATTEMPTS_MAX; attempt++) {
      try {
        const kept = await this.#find(queue)
        return kept === null ? none : await use(kept)
      } catch (error) {
        if (!hasCode(error, ...OVERTAKEN)) throw error
      }
    }
    throw new OperatingError('retry', 'The dead jobs or their leader keep changing: retry')
  }

  #retryOffsetOf({ configs }: TopicImage): number {
    return this.#deps.settings.topic(configs).retryOffset
  }

  async #find(queue: QueueCall): Promise<Kept | null> {
    const { log, queueStates } = this.#deps
    await log.fresh.catchUp()
    const topic = this.topicOf(queue)
    if (topic === undefined) return null
    const key = { groupId: queue.group, topicId: topic.id, partition: 0 }
    const { start, end } = await log.bounds(key)
    const retryOffset = this.#retryOffsetOf(topic)
    const dead = { from: Math.min(Math.max(start, retryOffset), end), to: end }
    const parts = await stillDead(queueStates, key, dead)
    return { topic, retryOffset, logStart: start, dead, parts }
  }

  /** Counts the jobs that were sent back and are not settled. */
  async #retrying({ group: groupId }: QueueCall, { topic, logStart, dead }: Kept): Promise<number> {
    const key = { groupId, topicId: topic.id, partition: 0 }
    const sent = { from: logStart, to: dead.from }
    return this.#count(topic, await unsettled(this.#deps.queueStates, key, sent))
  }

  /** Counts the records of ranges. It reads only up to the gap of a restore. */
  async #count({ id: topicId }: TopicImage, ranges: readonly Range[]): Promise<number> {
    let count = 0
    for (const range of ranges) {
      let { from } = range
      while (range.to - from >= GAP_OFFSETS_MIN) {
        const { batches, to } = await readPage(this.#deps.log, { topicId, partition: 0 }, from)
        for (const batch of batches) {
          const first = baseOffset(batch, 0)
          const end = Math.min(first + recordCount(batch, 0), range.to)
          count += Math.max(0, end - Math.max(first, from))
        }
        from = to
      }
      count += Math.max(0, range.to - from)
    }
    return count
  }
}
