// The queues of one broker. It takes a worker's requests to the leaders of the partitions, and
// serves those that it leads itself. It keeps no state, because a receipt names its own lease.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import type { Core } from '../../../../broker/assembly/core.ts'
import { unknownTopic } from '../../../../broker/cluster-log/partition-lookup.ts'
import { QUEUE_FEATURE } from '../../../../cluster/decide/features.ts'
import { jobsFault } from '../../../../cluster/decide/internal-topics.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import { isHiddenTopic } from '../../../../cluster/topic-name.ts'
import type { Requester } from '../../../../ports/upstream.ts'
import type {
  DeadJobs,
  QueueCall,
  QueueOutcome,
  Queues,
  ReceiveLimits,
  Received,
  Settlement,
} from '../../ports/queues.ts'
import { isBrokerGroup } from '../../ports/queues.ts'
import { DeadJobKeeper, type DeadJobKeeperDeps } from './dead-jobs.ts'
import { Leases, type LeasesDeps } from './leases.ts'
import { LEASE, SETTLE, type LeaseRequest, type Leased, type SettleRequest } from './methods.ts'
import { RETRY_HOLDER, leaseOf, type Lease } from './receipt.ts'
import { Receive } from './receive.ts'

/** Dependencies of HttpQueues. */
export type HttpQueuesDeps = LeasesDeps & DeadJobKeeperDeps & Pick<Core, 'gates'>

/** Maximum concurrent receives. Each may hold a call to every broker, and so do other services. */
const RECEIVES_MAX = 10_000
const CALL_MS = 10_000
const UNDO_MS = 5_000
const LEASE_SETTING = 'group.share.max.record.lock.duration.ms'

/** Implements the Queues port. */
export class HttpQueues implements Queues {
  readonly leases: Leases
  readonly dead: DeadJobKeeper
  readonly #deps: HttpQueuesDeps
  #receives = 0

  constructor(deps: HttpQueuesDeps) {
    this.#deps = deps
    this.leases = new Leases(deps)
    this.dead = new DeadJobKeeper(deps)
  }

  async receive(queue: QueueCall, limits: ReceiveLimits, signal: AbortSignal): Promise<Received> {
    const { ports, log, gates, member } = this.#deps
    await this.#check(queue)
    await gates.open(QUEUE_FEATURE)
    if (this.#receives === RECEIVES_MAX) {
      throw new OperatingError('retry', 'Too many receives are waiting here: use another broker')
    }
    const deps = {
      ...ports,
      waits: log.waits,
      topic: () => this.#topic(queue),
      retries: () => this.dead.retries(queue),
      lease: (request: LeaseRequest, ended: AbortSignal) => this.#lease(request, ended),
      undo: (leader: number, request: LeaseRequest) => void this.#undo(leader, request),
    }
    this.#receives++
    const receive = new Receive(deps, queue, limits, signal)
    const received = await receive.run().finally(() => this.#receives--)
    if (received.records.length > 0 || member.hasLease) return received
    // The queue may only look empty from here.
    throw new OperatingError('retry', 'This broker is isolated from the cluster: try another one')
  }

  async settle(queue: QueueCall, settlements: readonly Settlement[]): Promise<QueueOutcome[]> {
    const { member, settings, log } = this.#deps
    const own = await this.#check(queue)
    const outcomes = settlements.map((): QueueOutcome => 'invalid')
    const named = settlements.flatMap(({ receipt, ...settlement }, index) => {
      const lease = leaseOf(queue, receipt)
      return lease === null ? [] : { ...lease, ...settlement, index }
    })
    const isRetry = ({ holder }: Lease): boolean => holder.startsWith(RETRY_HOLDER)
    const hasRetries = named.some(isRetry)
    if (hasRetries && this.dead.topicOf(queue) === undefined) await log.fresh.catchUp()
    const dead = hasRetries ? this.dead.topicOf(queue) : undefined
    const mayDelay = jobsFault(member.image(), settings.broker.finalizesFeatures) === null
    const leases = named.flatMap((lease) => {
      const topic = isRetry(lease) ? dead : own
      const leader = topic?.partitions.get(lease.partition)?.leader
      if (topic === undefined) outcomes[lease.index] = 'expired'
      else if (!mayDelay && (lease.delayMs ?? 0) > 0) outcomes[lease.index] = 'refused'
      else if (leader !== undefined) return { ...lease, topicId: topic.id, leader }
      return []
    })
    const byLeader = Map.groupBy(leases, ({ topicId, leader }) => `${topicId} ${leader}`)
    await Promise.all(
      Array.from(byLeader.values(), async (some) => {
        const topicId = some[0]?.topicId ?? own.id
        const request = { groupId: queue.group, topicId, leaseMs: queue.leaseMs, leases: some }
        const results = await this.#settle(request)
        some.forEach(({ index }, at) => (outcomes[index] = results[at] ?? 'unavailable'))
      }),
    )
    return outcomes
  }

  async deadJobs(queue: QueueCall, page: Parameters<Queues['deadJobs']>[1]): Promise<DeadJobs> {
    await this.#check(queue)
    return this.dead.list(queue, page)
  }

  async retryDead(queue: QueueCall, by?: Requester): Promise<number> {
    await this.#check(queue)
    return this.dead.retry(queue, by)
  }

  async dropDead(queue: QueueCall, by?: Requester): Promise<number | null> {
    await this.#check(queue)
    return this.dead.drop(queue, by)
  }

  /** Validates a call, and returns its topic. */
  async #check(queue: QueueCall): Promise<TopicImage> {
    const { member, log, settings } = this.#deps
    const leaseMsMax = settings.read.number(LEASE_SETTING)
    if (queue.leaseMs > leaseMsMax && !isBrokerGroup(queue.group)) {
      const text = `A lease can last ${leaseMsMax} ms: extend it, or raise ${LEASE_SETTING}`
      throw new KafkaError(ErrorCode.INVALID_SESSION_TIMEOUT, text)
    }
    if (member.image().topicByName(queue.topic) === undefined) await log.fresh.catchUp()
    return this.#topic(queue)
  }

  #topic({ topic: name }: QueueCall): TopicImage {
    const topic = this.#deps.member.image().topicByName(name)
    if (topic === undefined || isHiddenTopic(name)) throw unknownTopic()
    return topic
  }

  #lease(request: LeaseRequest, signal: AbortSignal): Promise<Leased> {
    const target = { topicId: request.topicId, partition: request.partitions[0] ?? 0 }
    const { log, ports } = this.#deps
    const deadlineMs = ports.clock.monotonicMs() + Math.max(2 * request.waitMs, CALL_MS)
    return log.atLeader(target, LEASE, request, 'single attempt', { signal, deadlineMs })
  }

  /** Returns no outcomes if the leader is unavailable. */
  async #settle(request: SettleRequest): Promise<readonly QueueOutcome[]> {
    const target = { topicId: request.topicId, partition: request.leases[0]?.partition ?? 0 }
    try {
      return (await this.#deps.log.atLeader(target, SETTLE, request, 'idempotent write')).outcomes
    } catch (error) {
      if (error instanceof KafkaError || error instanceof OperatingError) return []
      throw error
    }
  }

  /** Calls the broker that was asked, whatever it leads now. If this fails, the leases expire. */
  async #undo(leader: number, { holder, ...queue }: LeaseRequest): Promise<void> {
    const { peers } = this.#deps.member
    const request = {
      ...queue,
      leases: [{ holder, partition: 0, offset: 0, action: 'undo' } as const],
    }
    await peers.tryCall(SETTLE, leader, request, { timeoutMs: UNDO_MS }).catch(() => null)
  }
}
