// Reads for a gateway: whole batches from an offset on, wherever they lie, or a wait for the first
// one that comes. Their memory has a budget of its own, so that HTTP clients that take their
// answers slowly are in each other's way and not in that of Kafka's.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { Offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import {
  ANSWER_MS,
  type Batches,
  type Bounds,
  type Call,
  type ReadRequest,
} from '../../ports/upstream.ts'
import type { Leader } from '../../replication/leader.ts'
import type { FetchLimits, ReadOutcome } from '../../replication/partition.ts'
import { attemptWithin } from '../../tier/store/attempt.ts'
import type { ResponseMemory } from '../kafka/response-memory.ts'
import type { Partitions, TopicEntry } from '../partitions/partitions.ts'
import { leaderOf } from './places.ts'
import type { Waits } from './waits.ts'
import { wholeBatches } from '../../record/whole-batches.ts'

/** A read waits for memory at least so long before it is sent away. */
const MEMORY_WAIT_MS = 1_000

/** What reads work with. */
export interface ReadsDeps {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly waits: Waits
  readonly memory: ResponseMemory
  readonly metrics: { readonly requests: Counter; readonly bytes: Counter }
}

/** What readers may see of a partition now. */
export const boundsOf = ({ offsets }: Leader): Bounds => ({
  start: offsets.logStart,
  end: offsets.highWatermark,
})

/** Reads batches of the partitions led here. */
export class Reads {
  readonly #deps: ReadsDeps

  constructor(deps: ReadsDeps) {
    this.#deps = deps
  }

  /** See the port. A topic that is deleted while this waits is unknown, whatever has its name. */
  async read(
    topic: TopicEntry,
    index: number,
    request: ReadRequest,
    call: Call = {},
  ): Promise<Batches> {
    const { partitions, clock, waits, metrics } = this.#deps
    const { signal } = call
    metrics.requests.value++
    const deadlineMs = clock.monotonicMs() + request.waitMs
    const from = offset(request.from)
    for (;;) {
      waits.check(signal)
      const found = leaderOf(partitions, topic, index)
      const leader = found instanceof Promise ? await found : found
      const { logStart, highWatermark, logEnd } = leader.offsets
      if (from < logStart || from > logEnd) throw outOfRange(leader)
      if (from < highWatermark) {
        const batches = await this.#batches(leader, from, request.bytesMax, call)
        if (batches !== null) return batches
      }
      if (clock.monotonicMs() >= deadlineMs) return nothingAt(leader, from)
      // What came while the disk was read would wake nobody.
      if (leader.offsets.highWatermark !== highWatermark) continue
      // Tells the reader's place, so that the read after the wake needs no search.
      if (from === highWatermark) touch(leader, from)
      await waits.until(deadlineMs, signal, (wake) => leader.watch(wake))
    }
  }

  /** What lies at `from` or behind it; null when compaction has left nothing there. */
  async #batches(
    leader: Leader,
    from: Offset,
    bytesMax: number,
    call: Call,
  ): Promise<Batches | null> {
    const { memory, metrics, waits } = this.#deps
    const { signal } = call
    const reserved = await this.#reserve(bytesMax, signal)
    let read: ReadOutcome
    try {
      const limits = {
        maxBytes: Math.min(bytesMax, reserved),
        atLeastOne: true,
        isolation: 0,
      } as const
      const reading =
        from < leader.log.localStart
          ? this.#archived(leader, from, limits, call)
          : leader.read(from, { ...limits, ...(signal === undefined ? {} : { signal }) })
      read = reading instanceof Promise ? await reading : reading
    } catch (error) {
      memory.give(reserved)
      throw error
    }
    const { code, why, bytes, parts, nextOffset } = read
    memory.give(reserved - bytes)
    if (code !== 0 || bytes === 0) {
      read.release()
      if (code === 0) return null
      waits.check(signal)
      throw code === ErrorCode.OFFSET_OUT_OF_RANGE ? outOfRange(leader) : unreadable(code, why)
    }
    metrics.bytes.value += bytes
    const release = (): void => {
      read.release()
      memory.give(bytes)
    }
    return { ...boundsOf(leader), parts: wholeBatches(parts), nextOffset, release }
  }

  /** Reads what the object store has, as long as the caller waits for it. */
  #archived(leader: Leader, from: Offset, limits: FetchLimits, call: Call): Promise<ReadOutcome> {
    return inTime(this.#deps.clock, leader, call, async (signal) => {
      const read = await leader.read(from, { ...limits, signal })
      if (signal.aborted) read.release()
      return read
    })
  }

  /** Memory for an answer, once there is some. */
  async #reserve(bytesMax: number, signal: AbortSignal | undefined): Promise<number> {
    const { memory, clock, waits } = this.#deps
    const deadlineMs = clock.monotonicMs() + MEMORY_WAIT_MS
    for (;;) {
      const reserved = memory.reserve(bytesMax)
      if (reserved > 0) return reserved
      if (clock.monotonicMs() >= deadlineMs) {
        throw new OperatingError('retry', 'Too many answers wait to be taken: try again later')
      }
      await waits.until(deadlineMs, signal, (wake) => memory.onFreed(wake))
      waits.check(signal)
    }
  }
}

const nothingAt = (leader: Leader, from: Offset): Batches => ({
  ...boundsOf(leader),
  parts: [],
  nextOffset: from,
  release: () => undefined,
})

function touch(leader: Leader, at: Offset): void {
  const read = leader.read(at, { maxBytes: 0, atLeastOne: false, isolation: 0 })
  if (!(read instanceof Promise)) read.release()
}

function outOfRange(leader: Leader): KafkaError {
  const { start, end } = boundsOf(leader)
  const text = `Offsets from ${start} to ${end} can be asked for; at ${end} the next record will be`
  return new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, text)
}

const unreadable = (code: number, why = 'the log of the broker says why'): KafkaError =>
  new KafkaError(code, `The records cannot be read now: ${why}`)

/**
 * What `ask` gets from the archive of a partition. Throws `retry`, with the name of the store, when
 * that has not answered by the caller's deadline.
 */
export function inTime<T>(
  clock: Clock,
  { tier }: Leader,
  { signal, deadlineMs = Infinity }: Call,
  ask: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const who = `The archive of ${tier?.name ?? 'this partition'}`
  const untilMs = Math.min(deadlineMs, clock.monotonicMs() + ANSWER_MS)
  return attemptWithin({ clock, who, untilMs, signal }, ask)
}
