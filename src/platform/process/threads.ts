// Runs a pure function of bytes on worker threads. Jobs and results are plain data, which is
// cloned. A thread starts when all others are busy, and stops when it has been idle.
//
// The pool only saves the caller's time: whenever it has no result, the caller computes its own. A
// thread that dies or cannot start returns its jobs, and no other one starts during a backoff.
import { Buffer } from 'node:buffer'
import { availableParallelism, getPriority, setPriority } from 'node:os'
import { parentPort, type Worker } from 'node:worker_threads'
import { must } from '../../base/assert.ts'
import { MiB } from '../../base/units.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { startWorker } from '../descriptors/worker.ts'

/** The limits of a pool. */
export const THREAD_LIMITS = {
  /** One core stays with the main thread, which cannot feed more than a few others. */
  threadsMax: Math.max(1, Math.min(4, availableParallelism() - 1)),
  /** The copies that wait or run. Beyond this, jobs are declined. */
  queuedBytesMax: 128 * MiB,
  idleMs: 60_000,
  backoffMs: 10_000,
}
/** A job counts at least this much, which also limits the number of jobs. */
const JOB_BYTES_MIN = 16 * 1024
/** A small young generation frees the copies early. */
const NURSERY_MIB = 2
/** A background thread gets about a tenth of a contended core. */
const BACKGROUND_NICE = 10

/** The result of a job, and the time for which it occupied its thread. */
export interface Finished<Result> {
  readonly result: Result
  readonly busyMs: number
}

interface Message<Job> {
  readonly job: Job
  readonly bytes: Uint8Array
  readonly lengths: readonly number[]
}

interface Thread<Result> {
  readonly worker: Worker
  /** In the order in which the thread replies. */
  readonly jobs: { readonly bytes: number; resolve(value: Finished<Result> | null): void }[]
  queuedBytes: number
  cancelIdle: Cancel | null
}

/** Dependencies of a ThreadPool. */
export interface ThreadPoolDeps {
  /** Names the threads in logs and profiles. */
  readonly name: string
  /** A module that calls `serveJobs`. */
  readonly entry: URL
  readonly clock: Clock
  readonly telemetry: Pick<Telemetry, 'log'>
  /** Set if the jobs are too long for the main thread. They also get a usual young generation. */
  readonly isOnlyWay?: boolean
}

/** The main thread's side. */
export class ThreadPool<Job, Result> {
  readonly #deps: ThreadPoolDeps
  readonly #limits: typeof THREAD_LIMITS
  readonly #threads = new Set<Thread<Result>>()
  #queuedBytes = 0
  /** The earliest start of another thread. */
  #startMs = -Infinity

  constructor(deps: ThreadPoolDeps, limits: typeof THREAD_LIMITS = THREAD_LIMITS) {
    this.#deps = deps
    this.#limits = limits
  }

  /**
   * Copies `views` and queues the job. Returns null if the queue is full or no thread can start.
   * Resolves to null if the thread ends first. It never rejects, and jobs finish in any order.
   */
  run(job: Job, views: readonly Uint8Array[]): Promise<Finished<Result> | null> | null {
    const lengths = views.map(({ length }) => length)
    const size = lengths.reduce((sum, length) => sum + length, 0)
    const counted = Math.max(size, JOB_BYTES_MIN)
    if (this.#queuedBytes + counted > this.#limits.queuedBytesMax) return null
    const thread = this.#choose()
    if (thread === null) return null
    const bytes = Buffer.allocUnsafeSlow(size)
    let at = 0
    for (const view of views) {
      bytes.set(view, at)
      at += view.length
    }
    thread.worker.postMessage({ job, bytes, lengths } satisfies Message<Job>, [bytes.buffer])
    thread.cancelIdle?.()
    thread.cancelIdle = null
    thread.queuedBytes += counted
    this.#queuedBytes += counted
    return new Promise((resolve) => thread.jobs.push({ bytes: counted, resolve }))
  }

  /** Returns the least busy thread, or a new one. */
  #choose(): Thread<Result> | null {
    let best: Thread<Result> | null = null
    for (const thread of this.#threads) {
      if (best === null || thread.queuedBytes < best.queuedBytes) best = thread
    }
    if (best?.queuedBytes === 0 || this.#threads.size >= this.#limits.threadsMax) return best
    if (this.#deps.clock.monotonicMs() < this.#startMs) return best
    try {
      return this.#start()
    } catch (error) {
      this.#failed(error)
      return best
    }
  }

  #start(): Thread<Result> {
    const { name, entry, clock, isOnlyWay = false } = this.#deps
    const resourceLimits = isOnlyWay ? {} : { maxYoungGenerationSizeMb: NURSERY_MIB }
    const worker = startWorker(entry, { name, resourceLimits })
    const thread: Thread<Result> = { worker, jobs: [], queuedBytes: 0, cancelIdle: null }
    const died = (cause: unknown): void => {
      if (!this.#threads.has(thread)) return
      this.#failed(cause)
      void this.#stop(thread)
    }
    worker.on('error', died).on('exit', (code) => died(`The thread exited with code ${code}`))
    worker.on('message', (finished: Finished<Result>) => {
      if (!this.#threads.has(thread)) return
      this.#finish(thread, finished)
      if (thread.jobs.length > 0) return
      thread.cancelIdle = clock.after(this.#limits.idleMs, () => void this.#stop(thread))
    })
    this.#threads.add(thread)
    return thread
  }

  #finish(thread: Thread<Result>, finished: Finished<Result> | null): void {
    const job = must(thread.jobs.shift(), 'A job for each reply')
    thread.queuedBytes -= job.bytes
    this.#queuedBytes -= job.bytes
    job.resolve(finished)
  }

  #failed(cause: unknown): void {
    const { name, clock, telemetry } = this.#deps
    this.#startMs = Math.max(this.#startMs, clock.monotonicMs() + this.#limits.backoffMs)
    const fields = { thread: name, error: String(cause) }
    if (this.#deps.isOnlyWay === true) telemetry.log('error', 'worker thread failed', fields)
    else telemetry.log('error', 'worker thread failed; the main thread does its work', fields)
  }

  #stop(thread: Thread<Result>): Promise<unknown> {
    this.#threads.delete(thread)
    thread.cancelIdle?.()
    while (thread.jobs.length > 0) this.#finish(thread, null)
    return thread.worker.terminate()
  }

  /** Stops all threads for good; idempotent. */
  async close(): Promise<void> {
    this.#startMs = Infinity
    await Promise.all([...this.#threads].map((thread) => this.#stop(thread)))
  }
}

/** Lets the calling worker yield the CPU to other threads. Only Linux has a priority per thread. */
export function lowerThreadPriority(): void {
  if (parentPort === null || process.platform !== 'linux') return
  try {
    setPriority(Math.min(getPriority() + BACKGROUND_NICE, 19))
  } catch {
    // A sandbox may forbid it.
  }
}

/** The worker's side. An exception of `work` ends the thread. The main thread may import it. */
export function serveJobs(work: (job: never, views: Uint8Array[]) => unknown): void {
  const port = parentPort
  port?.on('message', ({ job, bytes, lengths }: Message<never>) => {
    const startMs = performance.now()
    let at = 0
    const views = lengths.map((length) => bytes.subarray(at, (at += length)))
    const result = work(job, views)
    port.postMessage({ result, busyMs: performance.now() - startMs })
  })
}
