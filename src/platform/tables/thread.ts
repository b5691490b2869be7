// The two ends of the thread that holds the indexes of tables. It knows nothing of their messages.
import { parentPort, workerData, type Worker } from 'node:worker_threads'
import type { Telemetry } from '../../ports/telemetry.ts'
import { startWorker } from '../descriptors/worker.ts'
import { saveCompiledCode } from '../process/compile-cache.ts'

/** Rows live for one call, so a small young generation frees them early. */
const NURSERY_MIB = 8

type Post<Message> = (message: Message, transfer: ArrayBuffer[]) => void

/** A thread to start. `entry` is a module that calls `serveThread`, which receives `options`. */
export interface ThreadPlan {
  readonly entry: URL
  readonly options: unknown
  readonly telemetry: Pick<Telemetry, 'log'>
}

/** Starts a thread. `onDeath` is called once if it cannot start, or has exited before `close`. */
export function startThread<Sent, Received>(
  { entry, options, telemetry }: ThreadPlan,
  onMessage: (message: Received) => void,
  onDeath: (cause: unknown) => void,
): { post: Post<Sent>; close(): Promise<unknown> } {
  const resourceLimits = { maxYoungGenerationSizeMb: NURSERY_MIB }
  let worker: Worker | undefined
  let isClosed = false
  const died = (cause: unknown): void => {
    if (isClosed) return
    isClosed = true
    telemetry.log('error', 'worker thread failed', { thread: 'tables', error: String(cause) })
    onDeath(cause)
  }
  try {
    let cause: unknown = null
    worker = startWorker(entry, { name: 'tables', workerData: options, resourceLimits })
    worker.on('message', (message: Received) => isClosed || onMessage(message))
    worker.on('error', (error: unknown) => (cause = error))
    worker.on('exit', (code) => died(cause ?? `The thread exited with code ${code}`))
  } catch (error) {
    queueMicrotask(() => died(error))
  }
  return {
    post: (message, transfer) => worker?.postMessage(message, transfer),
    async close() {
      isClosed = true
      return worker?.terminate()
    },
  }
}

/** The worker's side. `create` returns the receiver of messages. The main thread may import it. */
export async function serveThread(
  create: (options: never, post: Post<unknown>) => Promise<(message: never) => void>,
): Promise<void> {
  const port = parentPort
  if (port === null) return
  saveCompiledCode()
  // Not every runtime keeps the messages that arrive before the first listener.
  const early: unknown[] = []
  let receive = (message: never): void => void early.push(message)
  port.on('message', (message) => receive(message as never))
  receive = await create(workerData as never, (...sent) => port.postMessage(...sent))
  for (const message of early.splice(0)) receive(message as never)
}
