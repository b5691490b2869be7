// Limits concurrent PBKDF2 derivations. Each takes milliseconds on the thread pool that the disk
// also uses, and unauthenticated clients trigger them. Addresses take turns, so a flood from one
// address delays another by one task. A full queue rejects.
import { OperatingError } from '../../base/errors.ts'
import { Semaphore } from '../../flow/semaphore.ts'

const RUNNING_MAX = 2
const PENDING_MAX = 1024
/** The maximum number of running and waiting tasks of one address. */
export const PENDING_PER_HOST_MAX = 256

/** Runs password checks fairly. */
export class DerivationQueue {
  readonly #running = new Semaphore({ unitsMax: RUNNING_MAX, waitersMax: PENDING_MAX })
  readonly #hosts = new Map<string, { readonly turn: Semaphore; pending: number }>()
  #pending = 0

  /** Runs `task` in its turn. Throws `retry` if the queue is full, and `closed` after `close`. */
  async run<T>(host: string, task: () => Promise<T>): Promise<T> {
    const own = this.#hosts.get(host) ?? {
      turn: new Semaphore({ unitsMax: 1, waitersMax: PENDING_PER_HOST_MAX }),
      pending: 0,
    }
    if (this.#pending >= PENDING_MAX || own.pending >= PENDING_PER_HOST_MAX) {
      throw new OperatingError('retry', 'Too many password checks are waiting: try again later')
    }
    this.#hosts.set(host, own)
    this.#pending++
    own.pending++
    try {
      return await own.turn.with(1, () => this.#running.with(1, task))
    } finally {
      this.#pending--
      if (--own.pending === 0) this.#hosts.delete(host)
    }
  }

  /** Rejects the waiting tasks. */
  close(): void {
    this.#running.close()
  }
}
