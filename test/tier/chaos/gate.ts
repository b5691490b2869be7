// A pausable connection from a simulated process to its bucket. While paused, it holds back
// requests and responses. Requests already sent still take effect.
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { wrapped } from '../../support/stores.ts'

/** The gate in front of a store. */
export class Gate {
  /** The store behind the gate. */
  readonly store: ObjectStore
  #waiting: (() => void)[] | null = null

  constructor(store: ObjectStore) {
    this.store = wrapped(store, (send) => this.#pass(send))
  }

  /** Blocks all traffic until `open`. */
  shut(): void {
    this.#waiting ??= []
  }

  /** Releases the blocked traffic in order. */
  open(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = null
    for (const go of waiting) go()
  }

  async #pass<T>(send: () => Promise<T>): Promise<T> {
    if (this.#waiting !== null) await this.#opened()
    try {
      return await send()
    } finally {
      if (this.#waiting !== null) await this.#opened()
    }
  }

  #opened(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting?.push(resolve)
    })
  }
}
