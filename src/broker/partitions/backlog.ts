// The open replicas whose metadata has changed and that have not been told yet. A failover changes
// thousands of partitions at once. Clients wait for few of them, so the others yield for a moment
// and then follow in slices. A request or a peer's message takes a replica out of turn.
//
// The delay is safe: to the protocol, such a replica is one whose metadata arrives late.
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Replica } from '../../replication/replica.ts'

/** Replicas per slice. A change of at most this many is not delayed. */
export const SLICE_REPLICAS = 50
/** Delay of the first slice. It covers the failover of the partitions that are in use. */
const YIELD_MS = 100

/** A queue that holds each open replica at most once. */
export class Backlog {
  readonly #clock: Clock
  readonly #refresh: (replica: Replica) => void
  readonly #waiting = new Set<Replica>()
  #cancel: Cancel | null = null

  /** `refresh` passes the current metadata to a replica. */
  constructor(clock: Clock, refresh: (replica: Replica) => void) {
    this.#clock = clock
    this.#refresh = refresh
  }

  has(replica: Replica): boolean {
    return this.#waiting.has(replica)
  }

  add(replica: Replica): void {
    this.#waiting.add(replica)
    this.#cancel ??= this.#clock.after(YIELD_MS, () => this.#slice())
  }

  /** Drops a replica that is up to date or closed. */
  delete(replica: Replica): void {
    this.#waiting.delete(replica)
  }

  /** Refreshes a replica now if it is waiting. */
  expedite(replica: Replica | undefined): void {
    if (replica !== undefined && this.#waiting.delete(replica)) this.#refresh(replica)
  }

  /** Refreshes all waiting replicas now. */
  flush(): void {
    for (const replica of this.#waiting) this.expedite(replica)
  }

  close(): void {
    this.#waiting.clear()
    this.#cancel?.()
  }

  #slice(): void {
    let left = SLICE_REPLICAS
    for (const replica of this.#waiting) {
      if (left-- === 0) break
      this.expedite(replica)
    }
    this.#cancel = this.#waiting.size === 0 ? null : this.#clock.after(1, () => this.#slice())
  }
}
