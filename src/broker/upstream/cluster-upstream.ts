// Implements the Upstream port for a gateway in a broker's process. Any broker serves any partition
// and group: the router runs each operation here or forwards it to the leader.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import type { Peers } from '../../peer/peers.ts'
import type { Cancel } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import { QUERY_TIMEOUT_MS } from '../../ports/upstream.ts'
import type {
  Appended,
  Batches,
  Bounds,
  Call,
  GroupOffset,
  GroupPosition,
  NewTopicInfo,
  Place,
  ReadRequest,
  TopicInfo,
  Upstream,
} from '../../ports/upstream.ts'
import { isIdempotent } from '../../record/header.ts'
import { AUDIT_TOPIC } from '../../security/audit/audit-event.ts'
import { OFFSETS_TOPIC } from '../metadata/topic-creator.ts'
import { APPEND_MAX_MS, type AppendOptions } from './appends.ts'
import { BrokerUpstream, rejectInternal, type BrokerUpstreamDeps } from './broker-upstream.ts'
import { serveForwarded } from './forwarded-handlers.ts'
import * as methods from './forwarded-methods.ts'
import { FreshImage, type ImageSource } from './fresh-image.ts'
import { unknownTopic } from './partition-lookup.ts'
import { Router, type Operation, type Target } from './router.ts'
import { Waits } from './waits.ts'

/** Maximum size of a forwarded read. The first batch may exceed it. */
const READ_BYTES_MAX = 8 * MiB
/** Concurrency and total time of the lookups of end offsets for one group. */
const END_LOOKUPS_MAX = 64
const END_LOOKUP_MS = 2_000

/** Dependencies of ClusterUpstream. */
export interface ClusterUpstreamDeps extends BrokerUpstreamDeps {
  readonly member: BrokerUpstreamDeps['member'] &
    ImageSource & {
      readonly peers: Pick<Peers, 'selfId' | 'call' | 'handle'>
      isCutOffFor(ms: number): boolean
      subscribe(listener: () => void): Cancel
    }
  /** Counts the calls to other brokers. */
  readonly forwarded: Counter
}

/** The upstream over all brokers of the cluster. */
export class ClusterUpstream implements Upstream {
  /** The operations on this broker's own partitions and groups. */
  readonly local: BrokerUpstream
  readonly #deps: ClusterUpstreamDeps
  readonly #waits: Waits
  readonly #router: Router
  readonly #fresh: FreshImage
  readonly #call: Peers['call']
  #unsubscribe: Cancel = () => undefined

  constructor(deps: ClusterUpstreamDeps) {
    const { clock, member, image, forwarded } = deps
    this.#deps = deps
    this.local = new BrokerUpstream(deps)
    this.#waits = new Waits(clock)
    this.#router = new Router({
      ...{ selfId: member.peers.selfId, clock, waits: this.#waits, image },
      isCutOffFor: (ms) => member.isCutOffFor(ms),
    })
    this.#fresh = new FreshImage(member, clock)
    this.#call = (method, to, request, options) => {
      forwarded.value++
      return member.peers.call(method, to, request, options)
    }
  }

  /** Follows the metadata and accepts the calls of other brokers. */
  start(): void {
    const { member, clock, image } = this.#deps
    this.#unsubscribe = member.subscribe(() => this.#router.changed())
    serveForwarded({ peers: member.peers, local: this.local, fresh: this.#fresh, clock, image })
  }

  topics(call?: Call): Promise<readonly TopicInfo[]> {
    return this.local.topics(call)
  }

  async topic(name: string, call?: Call): Promise<TopicInfo | null> {
    if (this.#deps.image().topicByName(name) === undefined) await this.#fresh.catchUp()
    return this.local.topic(name, call)
  }

  createTopic(topic: NewTopicInfo, call?: Call): Promise<TopicInfo> {
    return this.local.createTopic(topic, call)
  }

  autoCreateTopic(name: string, call?: Call): Promise<TopicInfo | null> {
    return this.local.autoCreateTopic(name, call)
  }

  deleteTopic(name: string, call?: Call): Promise<void> {
    return this.local.deleteTopic(name, call)
  }

  async append(to: Place, batch: Uint8Array, call: Call = {}): Promise<Appended> {
    rejectInternal(to.topic)
    return this.#append(to, batch, call)
  }

  /** Appends this broker's audit entries. It is not part of the port, so no gateway can call it. */
  appendAudit(batch: Uint8Array): Promise<Appended> {
    return this.#append({ topic: AUDIT_TOPIC, partition: 0 }, batch, { isChecked: true })
  }

  async #append(to: Place, batch: Uint8Array, call: AppendOptions): Promise<Appended> {
    const target = this.#known(to) ?? (await this.#find(to))
    return this.#router.run(target, {
      kind: isIdempotent(batch) ? 'idempotent write' : 'write',
      deadlineMs: this.#after(APPEND_MAX_MS),
      signal: call.signal,
      local: () => this.local.append(to, batch, call),
      remote: (id, options) => this.#call(methods.APPEND, id, { ...target, batch }, options),
    })
  }

  async read(place: Place, request: ReadRequest, call: Call = {}): Promise<Batches> {
    const { from, bytesMax } = request
    const waitEndMs = this.#after(request.waitMs)
    const deadlineMs = call.deadlineMs ?? waitEndMs + QUERY_TIMEOUT_MS
    const target = this.#known(place) ?? (await this.#find(place))
    const operation: Operation<Batches> = {
      kind: 'query',
      deadlineMs,
      signal: call.signal,
      local: () => this.local.read(place, { from, bytesMax, waitMs: this.#left(waitEndMs) }, call),
      remote: async (id, options) => {
        const times = { waitMs: this.#left(waitEndMs), leftMs: this.#left(deadlineMs) }
        const read = { ...target, ...times, from, bytesMax: Math.min(bytesMax, READ_BYTES_MAX) }
        const { batches, ...offsets } = await this.#call(methods.READ, id, read, options)
        return { ...offsets, parts: batches.length > 0 ? [batches] : [], release: () => undefined }
      },
    }
    return this.#fresh.confirm(() => this.#router.run(target, operation))
  }

  async bounds(of: Place, call: Call = {}): Promise<Bounds> {
    const target = this.#known(of) ?? (await this.#find(of))
    return this.#router.run(target, {
      ...this.#query(call),
      local: () => this.local.bounds(of, call),
      remote: async (id, options) => {
        const { start, end, localStart } = await this.#call(methods.BOUNDS, id, target, options)
        return { start, end, ...(localStart > start && { localStart }) }
      },
    })
  }

  async offsetAt(of: Place, timestampMs: number, call: Call = {}): Promise<number> {
    const query = this.#query(call)
    const target = this.#known(of) ?? (await this.#find(of))
    return this.#router.run(target, {
      ...query,
      local: () => this.local.offsetAt(of, timestampMs, call),
      remote: async (id, options) => {
        const request = { ...target, timestampMs, leftMs: this.#left(query.deadlineMs) }
        return (await this.#call(methods.OFFSET_AT, id, request, options)).offset
      },
    })
  }

  async groupOffsets(
    group: string,
    topic: string | null,
    call: Call = {},
  ): Promise<readonly GroupPosition[]> {
    const query = this.#query(call)
    if (topic !== null && (await this.topic(topic, call)) === null) throw unknownTopic()
    if (this.#coordinating(group) === null) await this.#fresh.catchUp()
    const target = this.#coordinating(group)
    // A read must not create the offsets topic.
    if (target === null) return []
    const offsets = await this.#router.run(target, {
      ...query,
      local: () => this.local.groups.offsets(group, topic, call.signal),
      remote: async (id, options) =>
        (await this.#call(methods.GROUP_OFFSETS, id, { group, topic }, options)).offsets,
    })
    const lookup = { ...call, deadlineMs: Math.min(query.deadlineMs, this.#after(END_LOOKUP_MS)) }
    const ends = new Map<GroupOffset, number>()
    await forEachConcurrent(offsets, END_LOOKUPS_MAX, async (entry) => {
      try {
        ends.set(entry, (await this.bounds(entry, lookup)).end)
      } catch (error) {
        if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      }
    })
    return offsets.map((entry) => ({ ...entry, end: ends.get(entry) ?? null }))
  }

  async commitOffsets(
    group: string,
    offsets: readonly GroupOffset[],
    { signal }: Call = {},
  ): Promise<void> {
    if (offsets.length === 0) return
    return this.#router.run(this.#coordinating(group) ?? (await this.#createOffsetsTopic(group)), {
      kind: 'idempotent write',
      deadlineMs: this.#after(APPEND_MAX_MS),
      signal,
      local: () => this.#fresh.confirm(() => this.local.groups.commit(group, offsets, signal)),
      remote: async (id, options) => {
        await this.#call(methods.COMMIT_OFFSETS, id, { group, offsets }, options)
      },
    })
  }

  /** Rejects new calls, wakes all waiters and drains appends in flight. Idempotent. */
  async close(): Promise<void> {
    this.#unsubscribe()
    this.#waits.close()
    await Promise.all([this.#router.drain(), this.local.close()])
  }

  /** Returns the partition if the image has it. */
  #known({ topic: name, partition }: Place): Target | null {
    const topic = isHiddenTopic(name) ? undefined : this.#deps.image().topicByName(name)
    return topic?.partitions.has(partition) === true ? { topicId: topic.id, partition } : null
  }

  /** Looks up the topic of a partition that may just have been created. */
  async #find({ topic: name, partition }: Place): Promise<Target> {
    await this.#fresh.catchUp()
    const topic = this.#deps.image().topicByName(name)
    if (topic === undefined || isHiddenTopic(name)) throw unknownTopic()
    return { topicId: topic.id, partition }
  }

  /** Returns the partition whose leader coordinates the group, or null if there is none yet. */
  #coordinating(group: string): Target | null {
    const topic = this.#deps.image().topicByName(OFFSETS_TOPIC)
    return topic
      ? { topicId: topic.id, partition: this.#deps.groups.runtime.partitionFor(group) }
      : null
  }

  async #createOffsetsTopic(group: string): Promise<Target> {
    const outcome = await this.#deps.creator.createOne(OFFSETS_TOPIC)
    if (this.#coordinating(group) === null) await this.#fresh.catchUp()
    const target = this.#coordinating(group)
    if (target !== null) return target
    const text = `Cannot create the topic for offsets: ${outcome?.message ?? 'try again later'}`
    throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
  }

  #query({ signal, deadlineMs }: Call): Omit<Operation<never>, 'local' | 'remote'> {
    return { kind: 'query', signal, deadlineMs: deadlineMs ?? this.#after(QUERY_TIMEOUT_MS) }
  }

  #after(ms: number): number {
    return this.#deps.clock.monotonicMs() + ms
  }

  #left(deadlineMs: number): number {
    return Math.max(0, deadlineMs - this.#deps.clock.monotonicMs())
  }
}
