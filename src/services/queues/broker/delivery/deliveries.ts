// The entrance to the records of share groups, and the only part of their delivery that every
// broker loads. The first request loads the service.
import { OPTIONAL } from '../../../../broker/assembly/optional.ts'
import type { DeliveryDeps } from './context.ts'
import type { Deliverer } from './deliverer.ts'
import type { DeliveryService } from './service.ts'

/** The share partitions of one broker. */
export class Deliveries implements Deliverer {
  readonly #deps: DeliveryDeps
  #loading: Promise<DeliveryService> | null = null
  #service: DeliveryService | null = null
  #isClosed = false

  constructor(deps: DeliveryDeps) {
    this.#deps = deps
  }

  /** Calls `use` with the service, synchronously once it is loaded. */
  with<T>(use: (service: DeliveryService) => Promise<T>): Promise<T> {
    if (this.#service !== null) return use(this.#service)
    this.#loading ??= OPTIONAL.delivery().then(({ startDelivery }) => {
      this.#service = startDelivery(this.#deps)
      if (this.#isClosed) this.close()
      return this.#service
    })
    return this.#loading.then(use)
  }

  readonly acquire: Deliverer['acquire'] = (request) =>
    this.with(({ shares }) => shares.acquire(request))

  readonly acknowledge: Deliverer['acknowledge'] = (by, of, acknowledgements) =>
    this.with(({ shares }) => shares.acknowledge(by, of, acknowledgements))

  readonly giveBack: Deliverer['giveBack'] = (by) => this.#service?.shares.giveBack(by)

  close(): void {
    this.#isClosed = true
    this.#service?.shares.close()
  }
}
