// The two ends of the thread that holds the indexes of tables. It knows nothing of their messages.
import { Worker, parentPort, workerData } from 'node:worker_threads'
import type { Telemetry } from '../../ports/telemetry.ts'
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

/** Starts a thread. If it ends before `close`, `onDeath` is called once, after it has exited. */
export function startThread<Sent, Received>(
  { entry, options, telemetry }: ThreadPlan,
  onMessage: (message: Received) => void,
  onDeath: (cause: unknown) => void,
): { post: Post<Sent>; close(): Promise<unknown> } {
  const resourceLimits = { maxYoungGenerationSizeMb: NURSERY_MIB }
  const worker = new Worker(entry, { name: 'tables', workerData: options, resourceLimits })
  let isClosed = false
  let cause: unknown = null
  worker.on('message', (message: Received) => isClosed || onMessage(message))
  worker.on('error', (error: unknown) => (cause = error))
  worker.on('exit', (code) => {
    if (isClosed) return
    isClosed = true
    cause ??= `The thread exited with code ${code}`
    telemetry.log('error', 'worker thread failed', { thread: 'tables', error: String(cause) })
    onDeath(cause)
  })
  return {
    post: (message, transfer) => worker.postMessage(message, transfer),
    close() {
      isClosed = true
      return worker.terminate()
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
