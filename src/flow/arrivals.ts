// Waits for the first of several events without `Promise.race`. A race attaches a reaction to every
// input, so a long-lived pending promise leaks the result of each race it took part in.

/** Settles as `work` does, or resolves to null as soon as `signal` is aborted. */
export function orAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(null)
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true })
    work
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', onAbort))
      .catch(() => undefined)
  })
}

/** A single-consumer queue that yields the results of concurrent tasks in completion order. */
export class Arrivals<T> {
  readonly #arrived: T[] = []
  #wake: () => void = () => undefined

  /** Adds a result. */
  add(result: T): void {
    this.#arrived.push(result)
    this.#wake()
  }

  /** Waits for the next result. Returns null as soon as `signal` is aborted. */
  async next(signal: AbortSignal): Promise<T | null> {
    while (this.#arrived.length === 0 && !signal.aborted) {
      await orAborted(new Promise<void>((resolve) => (this.#wake = resolve)), signal)
    }
    return signal.aborted ? null : (this.#arrived.shift() ?? null)
  }
}
