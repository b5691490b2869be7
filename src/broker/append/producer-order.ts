// An idempotent producer sends several batches without waiting. If batch 0 fails with a retriable
// error, batch 1 is already on its way. Batch 1 must then fail with a retriable error too, so that
// the producer sends both again in order. The partition alone gets this wrong in two ways:
//
// - It accepts any sequence from an unknown producer. It would store batch 1 and then reject the
//   retry of batch 0, which is fatal for most clients. `overtakes` detects this case.
// - It answers a known producer with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then raises its epoch
//   and resends the unacknowledged batches of all partitions, which duplicates the stored ones.
//   `codeFor` replaces that error.
//
// A new leader cannot know what its predecessor rejected, so a takeover counts as a failure.
import { ErrorCode } from '../../base/error-codes.ts'
import { precedes } from '../../log/state/producers.ts'
import type { Clock } from '../../ports/clock.ts'
import * as header from '../../record/header.ts'
import { NAMED_PRODUCER_ID_MIN } from '../../record/named-producers.ts'
import type { Partition } from '../../replication/partition.ts'

/** How long the later batches of an unknown producer wait for the retry of the first. */
const MEMORY_MS = 3000
/**
 * The same for a named producer. A gateway may acknowledge its rejected batch from the intake, and
 * the broker sees that only at its next poll. A later batch that passed would cost those records.
 */
const NAMED_MEMORY_MS = 20_000
/** An idempotent producer has at most five batches of a partition in flight. */
const IN_FLIGHT_MAX = 5
/** Limit of each table. A full table is cleared. */
const ENTRIES_MAX = 50_000

/** The errors after which a client sends the same batch again. */
const RETRIABLE: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.UNKNOWN_TOPIC_ID,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.KAFKA_STORAGE_ERROR,
])

const sequenceOf = (batch: Uint8Array): number =>
  batch.length < header.HEADER_BYTES ? header.NONE : header.baseSequence(batch, 0)

/** A topic and the partitions of it that this broker leads. */
interface LedTopic {
  readonly id: string
  readonly leaders: readonly (Partition | undefined)[]
}

/** The topic is not part of the key, because this broker may not know it yet. */
const keyOf = (batch: Uint8Array, partition: number): string =>
  `${header.uncheckedProducerId(batch, 0)}/${partition}`

/** The recent retriable failures of one broker's appends. */
export class ProducerOrder {
  readonly #clock: Clock
  /** For each producer and partition, the earliest batch that was recently rejected. */
  readonly #rejected = new Map<string, { readonly sequence: number; readonly untilMs: number }>()
  /** For each connection and partition, how many more gaps get a retriable error. */
  readonly #excused = new Map<string, { left: number; readonly takeoverMs: number }>()
  #reroutedMs = -Infinity

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Whether `batch` is from an unknown producer and may overtake a batch that this broker or the
   * last leader rejected. It allocates nothing if the producer is known or not idempotent.
   */
  overtakes(batch: Uint8Array, leader: Partition): boolean {
    const sequence = sequenceOf(batch)
    if (sequence < 0) return false
    const producerId = header.uncheckedProducerId(batch, 0)
    if (producerId < 0 || leader.log.state.producers.has(producerId)) return false
    const reroutedMs = leader.log.settings.mayHavePlaceholders ? this.#reroutedMs : -Infinity
    const isNewRoute =
      Math.max(leader.takeoverMs, reroutedMs) + MEMORY_MS >= this.#clock.monotonicMs()
    return (isNewRoute && sequence > 0) || this.followsRejected(batch, leader.index)
  }

  /** Whether this broker has lately rejected an earlier batch of the same producer. */
  followsRejected(batch: Uint8Array, partition: number): boolean {
    return this.#awaitsEarlier(keyOf(batch, partition), sequenceOf(batch))
  }

  /** A producer may change its stand-in, while the former one still has a batch. */
  rerouted(): void {
    this.#reroutedMs = this.#clock.monotonicMs()
  }

  /** Records that `batch` was rejected with `code` before its append. */
  rejected(batch: Uint8Array, partition: number, code: number): void {
    const sequence = sequenceOf(batch)
    if (sequence < 0 || !RETRIABLE.has(code)) return
    const key = keyOf(batch, partition)
    if (this.#awaitsEarlier(key, sequence)) return
    if (this.#rejected.size >= ENTRIES_MAX) this.#rejected.clear()
    const isNamed = header.uncheckedProducerId(batch, 0) >= NAMED_PRODUCER_ID_MIN
    const untilMs = this.#clock.monotonicMs() + (isNamed ? NAMED_MEMORY_MS : MEMORY_MS)
    this.#rejected.set(key, { sequence, untilMs })
  }

  /**
   * Returns the code for a Kafka client whose batch failed with `code`. After a retriable error or
   * a takeover, the connection's next IN_FLIGHT_MAX gaps are retriable. A later gap is real.
   */
  codeFor(connection: number, topic: LedTopic, partition: number, code: number): number {
    const isGap = code === ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    if (!isGap && !RETRIABLE.has(code)) return code
    const key = `${connection}/${topic.id}/${partition}`
    const takeoverMs = topic.leaders[partition]?.takeoverMs ?? -Infinity
    if (!isGap || takeoverMs > (this.#excused.get(key)?.takeoverMs ?? -Infinity)) {
      if (this.#excused.size >= ENTRIES_MAX) this.#excused.clear()
      this.#excused.set(key, { left: IN_FLIGHT_MAX, takeoverMs })
    }
    const excused = this.#excused.get(key)
    if (!isGap || excused === undefined || excused.left === 0) return code
    excused.left--
    return ErrorCode.NOT_ENOUGH_REPLICAS
  }

  #awaitsEarlier(key: string, sequence: number): boolean {
    const earliest = this.#rejected.get(key)
    if (earliest === undefined || !precedes(earliest.sequence, sequence)) return false
    return earliest.untilMs >= this.#clock.monotonicMs()
  }
}
