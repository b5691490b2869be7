// Starts worker threads. Deno panics, and so ends the process, if a new thread finds no descriptor
// for its event loop or its standard streams. The other runtimes report an error.
import { Worker, type WorkerOptions } from 'node:worker_threads'
import { OperatingError } from '../../base/errors.ts'
import { RUNTIME } from '../process/runtime.ts'
import { hasFreeDescriptors } from './reserve.ts'

/** A thread of Deno needs about six, and others may start at the same time. */
const START_DESCRIPTORS = 16

/** Throws `retry` if a new thread might lack descriptors. */
export function checkThreadRoom(): void {
  if (!hasFreeDescriptors(START_DESCRIPTORS))
    throw new OperatingError('retry', 'Cannot start a thread: too few file descriptors are free')
}

/** Starts a thread. Throws `retry` if that could end the process. */
export function startWorker(entry: URL, options: WorkerOptions): Worker {
  if (RUNTIME === 'deno') checkThreadRoom()
  return new Worker(entry, options)
}
