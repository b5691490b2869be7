// Limits how many batches of one producer are drained together. The log deduplicates only a
// producer's last five batches. If more were appended before their receipt is written, a drain
// could not recover their offsets after an interruption.
import * as header from '../../record/header.ts'
import type { IntakeRequest } from './intake-object.ts'

const BATCHES_PER_PRODUCER_MAX = 4

/** Counts batches per producer and partition, which is the scope of deduplication. */
export class ProducerCounts {
  readonly #counts = new Map<string, number>()

  /** Whether every producer in `requests` is still below the limit. */
  hasRoom(requests: readonly IntakeRequest[]): boolean {
    return requests.every((batches) =>
      batches.every((batch) => (this.#counts.get(keyOf(batch)) ?? 0) < BATCHES_PER_PRODUCER_MAX),
    )
  }

  add(requests: readonly IntakeRequest[]): void {
    for (const batch of requests.flat()) {
      const key = keyOf(batch)
      this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
    }
  }
}

const keyOf = ({ partition, bytes }: IntakeRequest[number]): string =>
  `${String(partition)}/${String(header.producerId(bytes, 0))}`
