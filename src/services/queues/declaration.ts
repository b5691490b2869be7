// Queues hand each record of a topic to one of many workers, and again if that worker fails. Kafka
// calls them share groups (KIP-932), and that term stays at the wire and in the settings.
//
// A ShareFetch, or a receive of routes/, reaches the partition's leader (broker/leader/). The
// leader locks free records in its window (core/window.ts) and returns them. An acknowledgement
// changes the window, and is confirmed once the queue's coordinator (broker/state/) has written the
// change to `__share_group_state`. A lock that expires frees its record for the next worker.
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { onDemand, type OnDemand } from '../../broker/assembly/on-demand.ts'
import { QUEUE_STATE_TOPIC } from '../../cluster/topic-name.ts'
import { lazy } from '../../flow/lazy.ts'
import type { GroupParts } from '../groups/declaration.ts'
import { DROP, LEASE, SETTLE } from './broker/http/methods.ts'
import type * as loaded from './broker/http/service.ts'
import { shareGroupHeartbeatApi } from './broker/kafka/76-share-group-heartbeat.ts'
import { shareGroupDescribeApi } from './broker/kafka/77-share-group-describe.ts'
import { shareFetchApi } from './broker/kafka/78-share-fetch.ts'
import { shareAcknowledgeApi } from './broker/kafka/79-share-acknowledge.ts'
import { describeShareGroupOffsetsApi } from './broker/kafka/90-describe-share-group-offsets.ts'
import { alterShareGroupOffsetsApi } from './broker/kafka/91-alter-share-group-offsets.ts'
import { deleteShareGroupOffsetsApi } from './broker/kafka/92-delete-share-group-offsets.ts'
import { shareStateApis } from './broker/kafka/state-api.ts'
import { openLeader, type QueueLeader } from './broker/leader/leader.ts'
import { openStates, type QueueStates } from './broker/state/states.ts'
import type { Queues } from './ports/queues.ts'

const code = lazy(() => import('./broker/http/service.ts'))

/** The parts of queues. */
export interface QueueParts {
  readonly queueStates: QueueStates
  readonly queueLeader: QueueLeader
  /** Serves the queue routes of gateways. */
  readonly queues: Queues & OnDemand<loaded.HttpQueues>
}

/** The service of queues. */
export const queueService: Declaration<QueueParts, GroupParts> = {
  apis: [
    shareGroupHeartbeatApi,
    shareGroupDescribeApi,
    shareFetchApi,
    shareAcknowledgeApi,
    ...shareStateApis,
    describeShareGroupOffsetsApi,
    alterShareGroupOffsetsApi,
    deleteShareGroupOffsetsApi,
  ],
  topics: [{ name: QUEUE_STATE_TOPIC, isGated: true }],
  open(broker) {
    const queueStates = broker.services.add(openStates(broker))
    const queueLeader = broker.services.add(openLeader({ ...broker, store: queueStates }))
    const http = onDemand(broker.supervisor, {
      name: 'HTTP queues',
      code,
      open: ({ HttpQueues }) => new HttpQueues({ ...broker, queueStates, queueLeader }),
    })
    const port = http.methods('receive', 'settle', 'deadJobs', 'retryDead', 'dropDead')
    return { queueStates, queueLeader, queues: { ...http, ...port } }
  },
  serve(peers, { queues }) {
    peers.handle(LEASE, (sent, _, signal) => queues.with((own) => own.leases.lease(sent, signal)))
    peers.handle(SETTLE, (sent) => queues.with((own) => own.leases.settle(sent)))
    peers.handle(DROP, (sent) => queues.with((own) => own.dead.dropHere(sent)))
  },
}
