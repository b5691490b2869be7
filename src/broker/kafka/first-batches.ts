// Keeps a new idempotent producer in order while a partition becomes available. A partition accepts
// any sequence from a producer that it does not know. If it rejected the first batch and accepted
// the pipelined second, the retry of the first would be out of order, which is fatal for most
// clients.
import type { Clock } from '../../ports/clock.ts'
import * as header from '../../record/header.ts'
import type { Leader } from '../../replication/leader.ts'

/** How long later batches wait for the retry of the first. */
const MEMORY_MS = 3000
const ENTRIES_MAX = 10_000

/** The topic is not part of the key, because this broker may not know it yet. */
const keyOf = (batch: Uint8Array, partition: number): string =>
  `${header.uncheckedProducerId(batch, 0)}/${partition}`

const sequenceOf = (batch: Uint8Array): number =>
  batch.length < header.HEADER_BYTES ? header.NONE : header.baseSequence(batch, 0)

/** The first batches that were recently rejected with a retriable error. */
export class FirstBatches {
  readonly #clock: Clock
  readonly #rejectedMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records the rejection if `batch` is the first of its producer. */
  rejected(batch: Uint8Array, partition: number): void {
    if (sequenceOf(batch) !== 0) return
    if (this.#rejectedMs.size >= ENTRIES_MAX) this.#rejectedMs.clear()
    this.#rejectedMs.set(keyOf(batch, partition), this.#clock.monotonicMs())
  }

  /** Whether `batch` may overtake a first batch that this broker or the last leader rejected. */
  overtakes(batch: Uint8Array, leader: Leader): boolean {
    if (sequenceOf(batch) <= 0) return false
    const producerId = header.uncheckedProducerId(batch, 0)
    if (producerId < 0 || leader.log.state.producers.has(producerId)) return false
    const rejectedMs = this.#rejectedMs.get(keyOf(batch, leader.index)) ?? -Infinity
    return Math.max(rejectedMs, leader.takeoverMs) >= this.#clock.monotonicMs() - MEMORY_MS
  }
}
