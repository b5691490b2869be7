// The Queues port of a broker. It loads the service with the first request of a worker or of
// another broker, so a cluster without HTTP queues pays nothing for them.
import { onDemand } from '../../../../broker/assembly/on-demand.ts'
import type { Service } from '../../../../broker/assembly/services.ts'
import { lazy } from '../../../../flow/lazy.ts'
import type { Queues } from '../../ports/queues.ts'
import { LEASE, SETTLE } from './methods.ts'
import type * as loaded from './service.ts'

const code = lazy(() => import('./service.ts'))

/** Returns the service behind the queue routes of gateways. */
export function httpQueues(deps: loaded.HttpQueuesDeps): Service & Queues {
  const queues = onDemand(deps.supervisor, {
    name: 'HTTP queues',
    code,
    open: ({ HttpQueues }) => new HttpQueues(deps),
  })
  return {
    start() {
      const { peers } = deps.member
      peers.handle(LEASE, (request, _, signal) =>
        queues.with(({ leases }) => leases.lease(request, signal)),
      )
      peers.handle(SETTLE, (request) => queues.with(({ leases }) => leases.settle(request)))
    },
    ...queues.methods('receive', 'settle', 'deadJobs', 'retryDead', 'dropDead'),
  }
}
