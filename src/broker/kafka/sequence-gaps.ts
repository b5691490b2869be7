// Keeps the pipelined batches behind a failed batch retriable. They leave a gap in the sequence.
// librdkafka answers OUT_OF_ORDER_SEQUENCE_NUMBER by raising its epoch and resending the
// unacknowledged batches of all partitions, which duplicates those that were already stored.
// It can also send a batch to a new leader before it has requeued one that the old leader failed.
import { ErrorCode } from '../../base/error-codes.ts'
import type { TopicEntry } from '../partitions/partitions.ts'

/** An idempotent producer has at most five batches of a partition in flight. */
const IN_FLIGHT_MAX = 5
const ENTRIES_MAX = 50_000

/** The errors after which a client sends the same batch again. */
const RETRIABLE: ReadonlySet<number> = new Set([
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.NOT_ENOUGH_REPLICAS,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.KAFKA_STORAGE_ERROR,
])

/** The sequence gaps that a failure on this broker or on the previous leader can explain. */
export class SequenceGaps {
  /** For each connection and partition, the gaps that are still excused under one leader. */
  readonly #excused = new Map<string, { left: number; readonly takeoverMs: number }>()

  /** Records that a batch failed with `code`, and returns the code for the response. */
  codeFor(connection: number, topic: TopicEntry, partition: number, code: number): number {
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
}
