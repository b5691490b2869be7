// A process that runs the workers of the HTTP client, and that can crash.
import { Queue, type Handler, type QueueOptions } from '../../../src/client/client.ts'

/** A worker's process. `crash` ends it without a further word to the brokers. */
export interface Process {
  readonly ended: Promise<unknown>
  readonly isAlive: () => boolean
  readonly crash: () => void
}

/** Starts a process with one worker for each queue. */
export function startProcess(
  queues: readonly (QueueOptions & Required<Pick<QueueOptions, 'fetch'>>)[],
  handler: Handler,
  concurrency: number,
): Process {
  const life = new AbortController()
  const { signal } = life
  const death = new Promise((resolve) => signal.addEventListener('abort', resolve))
  const guarded: Handler = (job, lost) =>
    signal.aborted ? null : Promise.race([handler(job, lost), death])
  const workers = queues.map((options) => {
    const fetch: typeof options.fetch = async (url, init) =>
      signal.aborted ? new Response(null, { status: 410 }) : options.fetch(url, init)
    return new Queue({ ...options, fetch }).work(guarded, { concurrency, signal })
  })
  return { ended: Promise.all(workers), isAlive: () => !signal.aborted, crash: () => life.abort() }
}
