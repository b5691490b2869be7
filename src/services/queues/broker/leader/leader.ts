// The entrance to the records of queue groups, and the only part of their delivery that every
// broker loads. The first request loads the service.
import { OPTIONAL } from '../../../../broker/assembly/optional.ts'
import type { QueueLeaderDeps } from './context.ts'
import type { Deliverer } from './deliverer.ts'
import type { QueueLeaderService } from './service.ts'

/** The queue partitions of one broker. */
export class QueueLeader implements Deliverer {
  readonly #deps: QueueLeaderDeps
  #loading: Promise<QueueLeaderService> | null = null
  #service: QueueLeaderService | null = null
  #isClosed = false

  constructor(deps: QueueLeaderDeps) {
    this.#deps = deps
  }

  /** Calls `use` with the service, synchronously once it is loaded. */
  with<T>(use: (service: QueueLeaderService) => Promise<T>): Promise<T> {
    if (this.#service !== null) return use(this.#service)
    this.#loading ??= OPTIONAL.queueLeader().then(({ startQueueLeader }) => {
      this.#service = startQueueLeader(this.#deps)
      if (this.#isClosed) this.close()
      return this.#service
    })
    return this.#loading.then(use)
  }

  readonly acquire: Deliverer['acquire'] = (request) =>
    this.with(({ queues }) => queues.acquire(request))

  readonly acknowledge: Deliverer['acknowledge'] = (by, of, acknowledgements) =>
    this.with(({ queues }) => queues.acknowledge(by, of, acknowledgements))

  readonly giveBack: Deliverer['giveBack'] = (by) => this.#service?.queues.giveBack(by)

  close(): void {
    this.#isClosed = true
    this.#service?.queues.close()
  }
}
