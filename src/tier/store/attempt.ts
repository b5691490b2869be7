// Runs a single attempt of a store request. The attempt settles on the response, the deadline or
// the caller's abort, even if the underlying store ignores its signal. SharedSource keeps an
// abandoned attempt from reading the caller's upload source.
import { assert } from '../../base/assert.ts'
import { asError, OperatingError } from '../../base/errors.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectSource, ObjectStore } from '../../ports/object-store.ts'

/** The deadline and cancellation of an attempt. */
export interface AttemptLimits {
  readonly clock: Clock
  /** Names the store in errors, for example "The object store s3://bucket". */
  readonly peer: string
  /** Monotonic time at which the attempt fails with `retry`. */
  readonly untilMs: number
  /** Aborts the attempt. It throws the reason if that is an OperatingError, otherwise `closed`. */
  readonly signal?: AbortSignal | undefined
  /** Called if the deadline expires. */
  readonly timedOut?: () => void
}

/** Returns a store's name for error messages. */
export const nameOf = ({ traits }: Pick<ObjectStore, 'traits'>): string =>
  `The object store ${traits.url}`

/** Runs `start` with a new signal, which is aborted unless the attempt succeeds. */
export function attemptWithin<T>(
  limits: AttemptLimits,
  start: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const { clock, signal } = limits
  return new Promise((resolve, reject) => {
    const controller = new AbortController()
    let ended = false
    const end = (settle: () => void): void => {
      if (ended) return
      ended = true
      cancel()
      signal?.removeEventListener('abort', onAbort)
      settle()
    }
    const fail = (error: Error): void => {
      reject(error)
      controller.abort(error)
    }
    const onAbort = (): void => end(() => fail(abortError(signal?.reason)))
    const startedMs = clock.monotonicMs()
    const cancel = clock.after(Math.max(limits.untilMs - startedMs, 0), () => {
      end(() => {
        limits.timedOut?.()
        const afterMs = Math.round(clock.monotonicMs() - startedMs)
        const message = `${limits.peer} has not answered within ${afterMs} ms`
        fail(new OperatingError('retry', message, undefined, `${limits.peer} does not answer`))
      })
    })
    if (signal?.aborted === true) {
      onAbort()
      return
    }
    signal?.addEventListener('abort', onAbort)
    start(controller.signal).then(
      (value) => end(() => resolve(value)),
      // Also abort any work that is still running, such as other upload parts.
      (error: unknown) => end(() => fail(asError(error))),
    )
  })
}

/** Converts an abort reason, usually the runtime's AbortError, to an OperatingError. */
const abortError = (reason: unknown): Error =>
  reason instanceof OperatingError
    ? reason
    : new OperatingError('closed', 'The caller aborted the request', reason)

/**
 * An upload source shared by several attempts. A put can settle while reads are in flight, so the
 * owner must await `drain` before closing the underlying resource.
 */
export class SharedSource implements ObjectSource {
  readonly size: number
  readonly #source: ObjectSource
  #reading = 0
  #ended = false
  readonly #drainWaiters: (() => void)[] = []

  constructor(source: ObjectSource) {
    this.size = source.size
    this.#source = source
  }

  /** Returns a view for one attempt. It rejects new reads once `signal` is aborted. */
  forAttempt(signal: AbortSignal): ObjectSource {
    const read = (from: number, to: number): Promise<Uint8Array> =>
      signal.aborted ? Promise.reject(putAbortedError(from)) : this.read(from, to)
    return { size: this.size, read, recycle: (bytes) => this.recycle(bytes) }
  }

  /** Reads `[from, to)`. Throws `closed` after `end`. */
  async read(from: number, to: number): Promise<Uint8Array> {
    if (this.#ended) throw putAbortedError(from)
    this.#reading++
    try {
      return await this.#source.read(from, to)
    } finally {
      this.#reading--
      assert(this.#reading >= 0, 'A read ends once')
      if (this.#reading === 0) for (const resolve of this.#drainWaiters.splice(0)) resolve()
    }
  }

  recycle(bytes: Uint8Array): void {
    this.#source.recycle?.(bytes)
  }

  /** Rejects all further reads. */
  end(): void {
    this.#ended = true
  }

  /** Rejects all further reads and waits for those in flight. */
  async drain(): Promise<void> {
    this.end()
    if (this.#reading === 0) return
    await new Promise<void>((resolve) => {
      this.#drainWaiters.push(resolve)
    })
  }
}

const putAbortedError = (from: number): OperatingError =>
  new OperatingError('closed', `Cannot read bytes from ${from}: the put was aborted`)
