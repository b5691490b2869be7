// The broker's own client of the cluster: it appends to and reads any partition. An operation runs
// here or is forwarded to the leader, and it is repeated through a failover (router.ts). Internal
// topics are included, so callers that act for a user apply their own policy first.
//
// Forwarded operations use only this broker's partitions. A request therefore cannot circle between
// brokers whose images differ.
//
// Remote records stay in this broker's zone. A write uploads them and forwards only a placeholder.
// A read gets its bounds from the leader, and its bytes from a follower in the zone.
import { concatBytes } from '../../base/bytes.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { MiB } from '../../base/units.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { CoordinatorLog } from '../../coordinator/options.ts'
import type { PeerMethod } from '../../peer/calls.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import {
  QUERY_TIMEOUT_MS,
  UNCOMMITTED,
  isUncommitted,
  type CallWithDeadline,
} from '../../ports/upstream.ts'
import type { Appended, AppendPlace, Batches, Bounds } from '../../ports/upstream.ts'
import type { Call, Place, ReadRequest, Span, SpanQuery } from '../../ports/upstream.ts'
import { isIdempotent } from '../../record/header.ts'
import type { Input } from '../../wire/schema.ts'
import { PRODUCE_VERSION } from '../append/admission.ts'
import { RefusedBatch } from '../policies/storage.ts'
import { ResponseMemory } from '../kafka/response-memory.ts'
import { forwardedMetric, pathMetrics, produceMetrics } from '../telemetry/path-metrics.ts'
import {
  APPEND_MAX_MS,
  Appends,
  rejectionError,
  type AppendCall,
  type AppendOptions,
} from './appends.ts'
import { coordinatorLog, type CoordinatorLogDeps } from './coordinator-log.ts'
import { FreshImage } from './fresh-image.ts'
import * as methods from './methods.ts'
import { replacedTopic, unknownTopic, type Target } from './partition-lookup.ts'
import { Reads, type LogBatches, type Probed } from './reads.ts'
import { Router, type Operation } from './router.ts'
import { Waits } from './waits.ts'

/** Maximum size of a forwarded read. The first batch may exceed it. */
const READ_BYTES_MAX = 8 * MiB

/** Dependencies of ClusterLog. */
export interface ClusterLogDeps extends CoordinatorLogDeps {
  readonly member: ClusterMember
  readonly telemetry: Telemetry
  /** Returns true if the intake may hold undrained records. */
  readonly mayBeBehind: () => boolean
}

/** The options of a write. */
export interface WriteCall extends Call {
  /** An earlier write, which must succeed before this one is appended. An upload does not wait. */
  readonly after?: Promise<unknown> | undefined
}

const queryOf = (at: Target, call: Call): methods.Query => ({
  ...at,
  isUncommitted: isUncommitted(call),
})
const isolationOf = (query: methods.Query): Call => (query.isUncommitted ? UNCOMMITTED : {})

type Forwarded = Omit<Probed, 'parts' | 'release'> & { readonly batches: Uint8Array }

const batchesOf = ({ batches, ...offsets }: Forwarded): Probed => ({
  ...offsets,
  parts: batches.length > 0 ? [batches] : [],
  release: () => undefined,
})

/** All partitions of the cluster, by topic id or name. Errors are those of the Upstream port. */
export class ClusterLog {
  /** Ends waits when the broker stops. */
  readonly waits: Waits
  readonly fresh: FreshImage
  readonly #deps: ClusterLogDeps
  readonly #appends: Appends
  readonly #reads: Reads
  readonly #router: Router

  constructor(deps: ClusterLogDeps) {
    const { clock, member, settings, telemetry } = deps
    const waits = new Waits(clock)
    const memory = new ResponseMemory(settings.broker.queuedResponseBytesMax)
    this.#deps = deps
    this.waits = waits
    this.fresh = new FreshImage(member, clock)
    this.#appends = new Appends({ ...deps, waits, metrics: produceMetrics(telemetry) })
    this.#reads = new Reads({ ...deps, waits, memory, metrics: pathMetrics(telemetry, 'fetch') })
    this.#router = new Router({ member, clock, waits, forwarded: forwardedMetric(telemetry) })
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    const { peers } = this.#deps.member
    peers.handle(methods.APPEND, (request, _, signal) =>
      this.#appends.append(this.#askedFor(request), request.batch, {
        signal,
        leaderEpoch: request.leaderEpoch,
        isPlaceholder: request.isPlaceholder,
      }),
    )
    peers.handle(methods.READ, async (request, _, signal) => {
      const call = { ...isolationOf(request), signal, deadlineMs: this.#after(request.leftMs) }
      const of = this.#askedFor(request)
      const read = await (request.leaderEpoch < 0
        ? this.#reads.read(of, request, call)
        : this.#reads.follow(of, request, call))
      const batches = concatBytes(read.parts)
      read.release()
      return { ...read, batches }
    })
    peers.handle(methods.BOUNDS, (request, _, signal) =>
      this.#reads.bounds(this.#askedFor(request), { ...isolationOf(request), signal }),
    )
    peers.handle(methods.OFFSET_AT, async (request, _, signal) => {
      const call = { ...isolationOf(request), signal, deadlineMs: this.#after(request.leftMs) }
      const of = this.#askedFor(request)
      const { timestampMs, from = -1, fromMs = -1, toMs = -1 } = request
      if (from < 0) return { offset: await this.#reads.offsetAt(of, timestampMs, call) }
      const span = await this.#reads.spanAt(of, { from, fromMs, toMs }, call)
      return { offset: span.from, to: span.to }
    })
  }

  onMetadata(): void {
    this.#router.changed()
  }

  /** Rejects new calls, wakes waiters and drains appends in flight. Coordinators' logs go on. */
  async close(): Promise<void> {
    this.waits.close()
    await Promise.all([this.#router.drain(), this.#appends.close()])
  }

  /** Appends one batch like a producer with acks=all. See `Upstream.append`. */
  append(to: Target | AppendPlace, batch: Uint8Array, call: AppendCall = {}): Promise<Appended> {
    return this.write(to, batch, call, (staged) => ({
      kind: isIdempotent(batch) ? 'idempotent write' : 'write',
      local: (target) =>
        this.appendHere(target, staged.batch, staged.isPlaceholder ? { ...call, ...staged } : call),
      remote: (send, target) =>
        send(methods.APPEND, { ...target, ...staged, leaderEpoch: call.leaderEpoch }),
    }))
  }

  /** Like `route`, for an append. It uploads remote records, and routes their placeholder. */
  async write(
    where: Target | AppendPlace,
    batch: Uint8Array,
    { after, ...call }: WriteCall,
    operation: (staged: methods.Staged) => Operation<Appended>,
  ): Promise<Appended> {
    const found = this.#resolve(where)
    const target = found instanceof Promise ? await found : found
    const run = async (staged: methods.Staged): Promise<Appended> => {
      if (after !== undefined) await after
      return this.#router.run(target, call, operation(staged))
    }
    const { partitions } = this.#deps
    const topic = partitions.byId(target.topicId)
    if (topic === null || topic.storage === 'disk') return run({ batch, isPlaceholder: false })
    const { writer } = await partitions.policies.storage.load()
    const to = { topicId: target.topicId, index: target.partition }
    if (topic.storage === 'mixed') {
      await writer.drained(to)
      return run({ batch, isPlaceholder: false })
    }
    const deadlineMs = this.#after(APPEND_MAX_MS)
    const write = { ...to, batchView: batch, version: PRODUCE_VERSION, deadlineMs }
    return writer
      .write(write, (placeholder) => run({ batch: placeholder, isPlaceholder: true }))
      .catch((error: unknown) => {
        throw error instanceof RefusedBatch ? rejectionError(error) : error
      })
  }

  /** Like `append`, but fails with NOT_LEADER_OR_FOLLOWER if another broker leads. */
  appendHere(to: Target, batch: Uint8Array, options: AppendOptions): Promise<Appended> {
    return this.#appends.append(to, batch, options)
  }

  /** Reads at `call.isolation`. To follow a partition, read from `nextOffset` with a `waitMs`. */
  async read(place: Target | Place, request: ReadRequest, call: Call = {}): Promise<LogBatches> {
    const waitEndMs = this.#after(request.waitMs)
    const timed = { ...call, deadlineMs: call.deadlineMs ?? waitEndMs + QUERY_TIMEOUT_MS }
    const rest = (): ReadRequest => {
      return { ...request, waitMs: Math.max(0, waitEndMs - this.#deps.clock.monotonicMs()) }
    }
    const target = await this.#resolve(place)
    const bytesMax = Math.min(request.bytesMax, READ_BYTES_MAX)
    const atLeader = (isProbe: boolean): Promise<Probed> =>
      this.fresh.confirm(() =>
        this.route(target, timed, {
          kind: 'query',
          local: () => this.#reads.read(target, rest(), call),
          remote: (send, at) =>
            send(methods.READ, { ...rest(), ...queryOf(at, call), bytesMax, isProbe }).then(
              batchesOf,
            ),
        }),
      )
    const follower = this.#nearFollower(target)
    const { leaderEpoch = -1, ...read } = await atLeader(follower !== null)
    if (follower === null || leaderEpoch < 0) return read
    const step = { ...request, bytesMax, isProbe: false, leaderEpoch, end: read.end }
    try {
      const near = await this.#follow(follower, { ...step, ...queryOf(target, call) }, timed)
      return { ...near, start: read.start, end: Math.max(read.end, near.nextOffset) }
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      return atLeader(false)
    }
  }

  /** A follower in this zone, if the records are remote and the leader is in another zone. */
  #nearFollower({ topicId, partition }: Target): number | null {
    const { member, partitions, settings } = this.#deps
    const { rack } = settings.broker
    if (rack === null || partitions.byId(topicId)?.storage !== 'bucket') return null
    const image = member.image()
    const { leader = -1, copyset = [] } = image.partition(topicId, partition) ?? {}
    const near = copyset.filter((id) => image.isLive(id) && image.broker(id)?.rack === rack)
    if (near.includes(leader)) return null
    return near.find((id) => id === member.peers.selfId) ?? near[0] ?? null
  }

  /** Reads from a follower. Half of the time remains for the leader, in case that fails. */
  #follow(
    id: number,
    query: methods.Query & ReadRequest & methods.ReadStep,
    call: CallWithDeadline,
  ): Promise<Batches> {
    const { member, clock } = this.#deps
    const leftMs = Math.min(call.deadlineMs - clock.monotonicMs(), QUERY_TIMEOUT_MS) / 2
    const timed = { ...call, deadlineMs: this.#after(leftMs) }
    if (id === member.peers.selfId) return this.#reads.follow(query, query, timed)
    return member.peers.call(methods.READ, id, { ...query, leftMs }, timed).then(batchesOf)
  }

  /** Returns a partition's readable offset range. */
  bounds(of: Target | Place, call: Call = {}): Promise<Bounds> {
    return this.route(of, call, {
      kind: 'query',
      local: (target) => this.#reads.bounds(target, call),
      remote: async (send, target) => {
        const { start, end, localStart = start } = await send(methods.BOUNDS, queryOf(target, call))
        return { start, end, ...(localStart > start && { localStart }) }
      },
    })
  }

  /** Returns the offset of the first record at or after `timestampMs`, or else the end offset. */
  offsetAt(of: Target | Place, timestampMs: number, call: Call = {}): Promise<number> {
    return this.route(of, call, {
      kind: 'query',
      local: (at) => this.#reads.offsetAt(at, timestampMs, call),
      remote: async (send, at) =>
        (await send(methods.OFFSET_AT, { ...queryOf(at, call), timestampMs })).offset,
    })
  }

  /** See `Upstream.spanAt`. */
  spanAt(of: Target | Place, query: SpanQuery, call: Call = {}): Promise<Span> {
    return this.route(of, call, {
      kind: 'query',
      local: (at) => this.#reads.spanAt(at, query, call),
      remote: async (send, at) => {
        const request = { ...queryOf(at, call), ...query, timestampMs: Number.MAX_SAFE_INTEGER }
        const { offset, to = -1 } = await send(methods.OFFSET_AT, request)
        return to < 0 ? { from: query.from, to: Infinity } : { from: offset, to }
      },
    })
  }

  /** The log of a coordinator's topic. It reaches only the partitions that this broker leads. */
  forCoordinator(topic: string): CoordinatorLog {
    return coordinatorLog(this.#deps, topic)
  }

  /**
   * Calls a peer method on a partition's leader, such as a coordinator. That may be this broker.
   * `check` sees each response, and throws NOT_COORDINATOR or the like to get another attempt.
   */
  atLeader<Q, R>(
    where: Target | Place,
    method: PeerMethod<Q, R>,
    request: NoInfer<Q>,
    kind: Operation<R>['kind'],
    {
      check = (response) => response,
      ...call
    }: Call & { readonly check?: (response: R) => R } = {},
  ): Promise<R> {
    const { peers } = this.#deps.member
    return this.route(where, call, {
      kind,
      local: () => peers.call(method, peers.selfId, request, call).then(check),
      remote: (send) => send(method, request as Input<Q>).then(check),
    })
  }

  /** Like `atLeader`, for an operation that has a cheaper form on this broker. */
  async route<T>(where: Target | Place, call: Call, operation: Operation<T>): Promise<T> {
    const found = this.#resolve(where)
    return this.#router.run(found instanceof Promise ? await found : found, call, operation)
  }

  /** Finds a topic's id. Catches up first if the caller may know a newer topic or partition. */
  #resolve(where: Target | AppendPlace, isFresh = false): Target | Promise<Target> {
    if (!('topic' in where)) return where
    const { partition } = where
    const topic = this.#deps.member.image().topicByName(where.topic)
    const isReplaced = where.expectedId !== undefined && where.expectedId !== topic?.id
    if (!isFresh && (isReplaced || topic?.partitions.has(partition) !== true)) {
      return this.fresh.catchUp().then(() => this.#resolve(where, true))
    }
    if (topic === undefined) throw unknownTopic()
    if (isReplaced) throw replacedTopic()
    return { topicId: topic.id, partition }
  }

  /** Checks the partition of a forwarded call. Either image may be older, so the origin retries. */
  #askedFor(target: Target): Target {
    if (this.#deps.partitions.describe(target.topicId, target.partition)) return target
    const text = 'The leader does not know the partition yet: retry'
    throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, text)
  }

  #after(ms: number): number {
    return this.#deps.clock.monotonicMs() + ms
  }
}
