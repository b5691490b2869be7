// Reads whole batches for ClusterLog, from the local log or the archive. A read at the
// end of the log waits for new records. These reads have their own memory budget, so slow HTTP
// clients cannot starve Kafka consumers. Unlike a fetch, a read_committed read removes markers and
// aborted batches here, so no gateway or forwarding broker needs to know about them.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, isClosed } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { Offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import {
  QUERY_TIMEOUT_MS,
  isUncommitted,
  type Batches,
  type Bounds,
  type Call,
  type ReadRequest,
  type Span,
  type SpanQuery,
} from '../../ports/upstream.ts'
import { committedBatches } from '../../record/committed.ts'
import type { FetchLimits, Isolation, Partition, ReadOutcome } from '../../replication/partition.ts'
import { attemptWithin } from '../../tier/store/attempt.ts'
import type { ResponseMemory } from '../kafka/response-memory.ts'
import { findSpan } from '../partitions/offset-queries.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { ReadStep } from './methods.ts'
import { checkCurrent, leaderOf, type Target } from './partition-lookup.ts'
import type { Waits } from './waits.ts'
import { wholeBatches } from '../../record/whole-batches.ts'

/** A read fails after waiting this long for memory. */
const MEMORY_WAIT_MS = 1_000
/** In a cluster, a long poll checks this often that the broker is not isolated. */
const LEASE_CHECK_MS = 2_000
/** A follower that lags for longer leaves a read to the leader. */
const FOLLOWER_WAIT_MS = 500
/** A scan of local records waits this long for the archive's time index. */
const INDEX_WAIT_MS = 2_000

/** A leader, or the view of a follower. */
type Readable = Pick<Partition, 'offsets' | 'log' | 'tier' | 'read' | 'countFetched'>

/** The result of a read. */
export interface LogBatches extends Batches {
  /** The first offsets of the aborted transactions that began before the read and reach into it. */
  readonly abortedStarts?: readonly number[]
}

/** A probe that has found records names the leader's epoch. */
export type Probed = LogBatches & { readonly leaderEpoch?: number }

/** Dependencies of Reads. */
export interface ReadsDeps {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly waits: Waits
  readonly member: { readonly isClustered: boolean; readonly hasLease: boolean }
  readonly memory: ResponseMemory
  readonly metrics: { readonly requests: Counter; readonly bytes: Counter }
}

/** Returns the partition's readable offset range. */
const boundsOf = ({ offsets }: Readable, call: Call): Bounds => ({
  start: offsets.logStart,
  end: isUncommitted(call) ? offsets.highWatermark : Math.max(offsets.lastStable, offsets.logStart),
})

const isolationOf = (call: Call): Isolation => (isUncommitted(call) ? 0 : 1)

/** Reads batches from the partitions of this broker. */
export class Reads {
  readonly #deps: ReadsDeps

  constructor(deps: ReadsDeps) {
    this.#deps = deps
  }

  /** Implements `Upstream.read`. Fails if the topic is deleted, even if its name is reused. */
  async read(
    of: Target,
    request: ReadRequest & Partial<ReadStep>,
    call: Call = {},
  ): Promise<Probed> {
    const { partitions, clock, waits, metrics, member } = this.#deps
    const { signal } = call
    metrics.requests.value++
    let deadlineMs = clock.monotonicMs() + request.waitMs
    const from = offset(request.from)
    for (;;) {
      waits.check(signal)
      const found = leaderOf(partitions, of)
      const leader = found instanceof Promise ? await found : found
      const checking = checkCurrent(leader)
      if (checking !== null) await checking
      const { logStart, highWatermark, logEnd } = leader.offsets
      if (from < logStart || from > logEnd) throw outOfRange(leader)
      if (from < boundsOf(leader, call).end) {
        const { leaderEpoch } = leader
        if (request.isProbe === true) return { ...emptyBatches(leader, from, call), leaderEpoch }
        const batches = await this.#batches(leader, from, request.bytesMax, call)
        if (batches !== null) return batches
      }
      if (request.waitMs > 0 && leader.isIsolated) throw isolated()
      if (clock.monotonicMs() >= deadlineMs) return emptyBatches(leader, from, call)
      // Records that arrived during the read would not trigger the watcher below.
      if (leader.offsets.highWatermark !== highWatermark) continue
      // Cache the read position, so the read after the wake-up needs no search.
      if (from === highWatermark) primeCursor(leader, from)
      const checkMs = member.isClustered ? clock.monotonicMs() + LEASE_CHECK_MS : Infinity
      await waits.until(Math.min(deadlineMs, checkMs), signal, (wake) => leader.watch(wake))
      // New records may be going to another leader. The response makes a gateway look for it.
      if (!member.hasLease) deadlineMs = -Infinity
    }
  }

  /** Reads from a follower once it has all that the probe has seen. Throws `retry` if it lags. */
  async follow(of: Target, request: ReadRequest & ReadStep, call: Call): Promise<Probed> {
    const { partitions, clock, waits } = this.#deps
    const untilMs = clock.monotonicMs() + FOLLOWER_WAIT_MS
    while (clock.monotonicMs() < untilMs) {
      waits.check(call.signal)
      const replica = partitions.byId(of.topicId)?.replicas[of.partition]
      if (replica?.view.isFollowing !== true || replica.placement.epoch !== request.leaderEpoch)
        break
      const { view } = replica
      if (boundsOf(view, call).end >= request.end) {
        const batches = await withArchiveDeadline(clock, view, call, async (signal) => {
          const read = await this.#batches(view, offset(request.from), request.bytesMax, {
            ...call,
            signal,
          })
          if (signal.aborted) read?.release()
          return read
        })
        if (batches === null) break
        return batches
      }
      await waits.until(untilMs, call.signal, (wake) => view.watch(wake))
    }
    throw new OperatingError('retry', 'This replica is behind its leader')
  }

  /** Implements `Upstream.bounds`. */
  async bounds(of: Target, call: Call): Promise<Bounds> {
    const leader = await this.#current(of, call)
    const { logStart, localStart } = leader.log
    return { ...boundsOf(leader, call), ...(localStart > logStart && { localStart }) }
  }

  /** Implements `Upstream.offsetAt`. */
  async offsetAt(of: Target, timeMs: number, call: Call): Promise<number> {
    const leader = await this.#current(of, call)
    try {
      const found = await withArchiveDeadline(this.#deps.clock, leader, call, () =>
        leader.findTimestamp(timeMs, isolationOf(call)),
      )
      return Math.min(found?.offset ?? Infinity, boundsOf(leader, call).end)
    } catch (error) {
      return unsearchable(error)
    }
  }

  /** Implements `Upstream.spanAt`. */
  async spanAt(of: Target, query: SpanQuery, call: Call): Promise<Span> {
    const { clock } = this.#deps
    const leader = await this.#current(of, call)
    const isLocal = query.from >= leader.log.localStart
    const timed = isLocal ? { ...call, deadlineMs: clock.monotonicMs() + INDEX_WAIT_MS } : call
    const within = (search: () => Promise<Span>): Promise<Span> =>
      withArchiveDeadline(clock, leader, timed, search)
    return findSpan(leader, query, within).catch(unsearchable)
  }

  /** Returns the leader once its offsets include every acknowledged record. */
  async #current(of: Target, { signal }: Call): Promise<Partition> {
    this.#deps.waits.check(signal)
    const leader = await leaderOf(this.#deps.partitions, of)
    await leader.readable()
    await checkCurrent(leader)
    return leader
  }

  /** Reads batches at or after `from`. Returns null if compaction removed them all. */
  async #batches(
    replica: Readable,
    from: Offset,
    bytesMax: number,
    call: Call,
  ): Promise<LogBatches | null> {
    const { memory, metrics, waits } = this.#deps
    const { signal } = call
    const reserved = await this.#reserve(bytesMax, signal)
    let read: ReadOutcome
    try {
      const limits = {
        maxBytes: Math.min(bytesMax, reserved),
        atLeastOne: true,
        isolation: isolationOf(call),
      }
      const reading =
        from < replica.log.localStart
          ? this.#archived(replica, from, limits, call)
          : replica.read(from, { ...limits, ...(signal === undefined ? {} : { signal }) })
      read = reading instanceof Promise ? await reading : reading
    } catch (error) {
      memory.release(reserved)
      throw error
    }
    const { code, why, bytes, nextOffset, aborted } = read
    memory.release(reserved - bytes)
    if (code !== 0 || bytes === 0) {
      read.release()
      if (code === 0) return null
      waits.check(signal)
      throw code === ErrorCode.OFFSET_OUT_OF_RANGE ? outOfRange(replica) : unreadable(code, why)
    }
    metrics.bytes.value += bytes
    replica.countFetched(bytes)
    const release = (): void => {
      read.release()
      memory.release(bytes)
    }
    const whole = wholeBatches(read.parts)
    const parts = aborted === null ? whole : committedBatches(whole, aborted)
    const batches = { ...boundsOf(replica, call), parts, nextOffset, release }
    const starts = aborted?.flatMap(({ firstOffset }) => (firstOffset < from ? firstOffset : []))
    return starts?.length ? { ...batches, abortedStarts: starts } : batches
  }

  /** Reads from the archive within the caller's deadline. */
  #archived(
    replica: Readable,
    from: Offset,
    limits: FetchLimits,
    call: Call,
  ): Promise<ReadOutcome> {
    return withArchiveDeadline(this.#deps.clock, replica, call, async (signal) => {
      const read = await replica.read(from, { ...limits, signal })
      if (signal.aborted) read.release()
      return read
    })
  }

  /** Reserves response memory, waiting if necessary. */
  async #reserve(bytesMax: number, signal: AbortSignal | undefined): Promise<number> {
    const { memory, clock, waits } = this.#deps
    const deadlineMs = clock.monotonicMs() + MEMORY_WAIT_MS
    for (;;) {
      const reserved = memory.reserve(bytesMax)
      if (reserved > 0) return reserved
      if (clock.monotonicMs() >= deadlineMs) {
        throw new OperatingError('retry', 'Response memory is exhausted: try again later')
      }
      await waits.until(deadlineMs, signal, (wake) => memory.onFreed(wake))
      waits.check(signal)
    }
  }
}

const emptyBatches = (leader: Partition, from: Offset, call: Call): Batches => ({
  ...boundsOf(leader, call),
  parts: [],
  nextOffset: from,
  release: () => undefined,
})

function primeCursor(leader: Partition, at: Offset): void {
  const read = leader.read(at, { maxBytes: 0, atLeastOne: false, isolation: 0 })
  if (!(read instanceof Promise)) read.release()
}

function outOfRange({ offsets }: Readable): KafkaError {
  const { logStart: start, highWatermark: end } = offsets
  const text = `Offsets from ${start} to ${end} are valid; the next record will have offset ${end}`
  return new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, text)
}

/** As in a fetch, nobody waits here for records that go to a successor. */
const isolated = (): KafkaError =>
  new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'The leader is isolated: try another broker')

function unsearchable(error: unknown): never {
  if (!(error instanceof OperatingError) || isClosed(error)) throw error
  const text = `The archive of this partition cannot be searched now: ${error.message}`
  throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, text)
}

const unreadable = (code: number, why = 'the log of the broker says why'): KafkaError =>
  new KafkaError(code, `The records cannot be read now: ${why}`)

/**
 * Runs an archive operation within the caller's deadline. On timeout, throws `retry` with the
 * archive's name.
 */
function withArchiveDeadline<T>(
  clock: Clock,
  { tier }: Readable,
  { signal, deadlineMs = Infinity }: Call,
  operation: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const peer = `The archive of ${tier?.name ?? 'this partition'}`
  const untilMs = Math.min(deadlineMs, clock.monotonicMs() + QUERY_TIMEOUT_MS)
  return attemptWithin({ clock, peer, untilMs, signal }, operation)
}
