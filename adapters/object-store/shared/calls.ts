// Tracks the in-flight operations of one store. An operation rejects promptly when its caller
// aborts or the store closes, even if the underlying library ignores signals. `close()` waits until
// the underlying work has finished.
//
//   open ──close()──▶ closing (running operations fail with `closed`) ──▶ closed
import { OperatingError } from '../../../src/base/errors.ts'
import type { StoreCall } from '../../../src/ports/object-store.ts'

/** The in-flight operations of one store. */
export class Calls {
  readonly #aborts = new Set<AbortController>()
  readonly #running = new Set<Promise<unknown>>()
  #closed = false

  /**
   * Runs `task` with a signal that fires on abort or close, in which case it throws `closed`.
   * `operation` describes the task in messages, for example `write s3://b/key`.
   */
  async run<T>(
    operation: string,
    call: StoreCall | undefined,
    task: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    if (this.#closed) throw new OperatingError('closed', `Cannot ${operation}: the store is closed`)
    const callerSignal = call?.signal
    if (callerSignal?.aborted === true) throw abortedError(operation, callerSignal.reason)
    const abort = new AbortController()
    const aborted = Promise.withResolvers<never>()
    aborted.promise.catch(() => {})
    abort.signal.addEventListener('abort', () => aborted.reject(abort.signal.reason as Error))
    const forward = (): void => abort.abort(abortedError(operation, callerSignal?.reason))
    callerSignal?.addEventListener('abort', forward)
    this.#aborts.add(abort)
    const running = task(abort.signal)
    this.#running.add(running)
    const forget = (): unknown => this.#running.delete(running)
    running.then(forget, forget)
    try {
      return await Promise.race([running, aborted.promise])
    } catch (error) {
      // Report the abort reason instead of the library's own cancellation error.
      if (abort.signal.aborted) throw abort.signal.reason
      throw error
    } finally {
      callerSignal?.removeEventListener('abort', forward)
      this.#aborts.delete(abort)
    }
  }

  /** Aborts all operations and waits for them. Later operations fail. Idempotent. */
  async close(): Promise<void> {
    this.#closed = true
    for (const abort of this.#aborts) {
      abort.abort(new OperatingError('closed', 'Request aborted: the store is being closed'))
    }
    while (this.#running.size > 0) await Promise.allSettled(this.#running)
  }
}

const abortedError = (operation: string, reason: unknown): OperatingError =>
  new OperatingError('closed', `Cannot ${operation}: the caller aborted the request`, reason)
