// Allocates producer ids from blocks that the controller reserves for this broker. Unused ids are
// lost on shutdown, which is harmless with 2^53 ids available.
import type { ProducerIdBlock } from '../../cluster/decide/brokers.ts'

/** Allocates producer ids that are unique within the cluster. */
export class ProducerIds {
  readonly #allocate: () => Promise<ProducerIdBlock>
  readonly #floor: () => number
  #next = 0
  #end = 0
  #refill: Promise<void> | null = null

  /** `allocate` asks the controller for a block. A link may have copied the ids below `floor`. */
  constructor(allocate: () => Promise<ProducerIdBlock>, floor: () => number = () => 0) {
    this.#floor = floor
    this.#allocate = allocate
  }

  /** Returns the next id. Concurrent callers share one refill and its errors. */
  async next(): Promise<number> {
    while (this.#next >= this.#end || this.#next < this.#floor()) {
      this.#refill ??= this.#fill()
      await this.#refill
    }
    return this.#next++
  }

  async #fill(): Promise<void> {
    try {
      const { first, count } = await this.#allocate()
      this.#next = first
      this.#end = first + count
    } finally {
      this.#refill = null
    }
  }
}
