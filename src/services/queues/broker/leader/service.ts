// Wires the delivery of queue groups' records. leader.ts loads this file on first use.
import type { QueueLeaderDeps } from './context.ts'
import { registerGauges } from './metrics.ts'
import { QueuePartitions } from './partitions.ts'
import { QueueRequests } from './requests.ts'

/** The running delivery service of one broker. */
export interface QueueLeaderService {
  readonly queues: QueuePartitions
  readonly requests: QueueRequests
  close(): void
}

/** Starts the service. */
export function startQueueLeader(deps: QueueLeaderDeps): QueueLeaderService {
  const queues = new QueuePartitions(deps)
  const requests = new QueueRequests(deps, queues)
  deps.store.onReset((key) => queues.reset(key))
  registerGauges(
    deps,
    () => queues.all(),
    () => requests.sessions.size,
  )
  return { queues, requests, close: () => queues.close() }
}
