// Bounds the calls of one asynchronous step. All tasks of a worker share it.

const PENDING_MAX = 64

/** The room for calls. */
export class Limit {
  readonly size: number
  /** A task reads on while it has fewer unfinished records. Their results must fit one commit. */
  pendingMax: number
  /** About how long a call takes. The start is cautious. */
  callMs = 1000
  /** The calls that have returned no promise, since the last that has. */
  quickCalls = 0
  #taken = 0
  readonly #waiters: (() => void)[] = []

  constructor(size: number) {
    this.size = size
    this.pendingMax = Math.max(PENDING_MAX, size < Infinity ? size : 0)
  }

  /** Takes a place, or returns false. */
  take(): boolean {
    return this.#taken < this.size && ++this.#taken > 0
  }

  async wait(): Promise<void> {
    if (!this.take()) await new Promise<void>((resolve) => this.#waiters.push(resolve))
  }

  release(): void {
    const next = this.#waiters.shift()
    if (next === undefined) this.#taken--
    else next()
  }
}
