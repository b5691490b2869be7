// Deletes drained objects in the background, so that slow deletes do not stall the drain. Keys that
// arrive during one request are batched into the next.
import type { ObjectStore } from '../../ports/object-store.ts'

/** A delete queue with at most one request in flight. */
export class DeleteQueue {
  readonly #store: Pick<ObjectStore, 'delete'>
  #keys: string[] = []
  #running: Promise<void> | null = null

  constructor(store: Pick<ObjectStore, 'delete'>) {
    this.#store = store
  }

  /** Queues `keys` for deletion. */
  add(keys: readonly string[]): void {
    this.#keys.push(...keys)
    if (this.#running !== null || this.#keys.length === 0) return
    this.#running = this.#run()
    this.#running.catch(() => undefined)
  }

  /** Resolves once all queued keys are deleted. Store errors propagate. */
  async flush(): Promise<void> {
    await this.#running
  }

  async #run(): Promise<void> {
    while (this.#keys.length > 0) {
      const keys = this.#keys
      this.#keys = []
      await this.#store.delete(keys)
    }
    this.#running = null
  }
}
