// Simulates the Cloudflare limits that local workerd does not enforce. At most six subrequests may
// await their headers, and further ones queue. The free plan allows 50 subrequests per request.
import type { Fetch } from '../../edge/upstream/discovery.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { wrapped } from '../support/stores.ts'

const WAITING_MAX = 6
const SUBREQUESTS_MAX = 50

/** Counts and throttles the subrequests of one request at a time. */
export class WorkerPlan {
  /** Since the last `begin`. */
  subrequests = 0
  /** Peak number of pending subrequests since the last `begin`. */
  pendingMax = 0
  #waiting = 0
  readonly #queue: (() => void)[] = []

  /** Resets the counters for the next request. */
  begin(): void {
    this.subrequests = 0
    this.pendingMax = 0
  }

  /** Wraps `fetch` in the limits. */
  over(fetch: Fetch): Fetch {
    return (url, init) => this.#send(() => fetch(url, init))
  }

  /** Wraps a store so that each operation counts as a subrequest. */
  counted(store: ObjectStore): ObjectStore {
    return wrapped(store, (send) => this.#send(send))
  }

  async #send<T>(send: () => Promise<T>): Promise<T> {
    if (++this.subrequests > SUBREQUESTS_MAX) throw new Error('Too many subrequests.')
    if (this.#waiting === WAITING_MAX) {
      await new Promise<void>((resolve) => this.#queue.push(resolve))
    } else this.#waiting++
    this.pendingMax = Math.max(this.pendingMax, this.#waiting)
    try {
      return await send()
    } finally {
      const next = this.#queue.shift()
      if (next === undefined) this.#waiting--
      else next()
    }
  }
}
