// The Queues port of a broker. It loads the service with the first request of a worker or of
// another broker, so a cluster without HTTP queues pays nothing for them.
import type { Service } from '../../../../broker/assembly/services.ts'
import type { Queues } from '../../ports/queues.ts'
import { LEASE, SETTLE } from './methods.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`, which cannot list a service that uses other optional ones. */
export const HTTP_QUEUES = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

/** Returns the service behind the queue routes of gateways. */
export function httpQueues(deps: loaded.HttpQueuesDeps): Service & Queues {
  let loading: Promise<loaded.HttpQueues> | null = null
  const service = (): Promise<loaded.HttpQueues> =>
    (loading ??= HTTP_QUEUES.load().then(({ HttpQueues }) => new HttpQueues(deps)))
  return {
    start() {
      const { peers } = deps.member
      peers.handle(LEASE, async (request, _, signal) =>
        (await service()).leases.lease(request, signal),
      )
      peers.handle(SETTLE, async (request) => (await service()).leases.settle(request))
    },
    receive: async (...request) => (await service()).receive(...request),
    settle: async (...request) => (await service()).settle(...request),
    deadJobs: async (...request) => (await service()).deadJobs(...request),
    retryDead: async (queue) => (await service()).retryDead(queue),
    dropDead: async (queue) => (await service()).dropDead(queue),
  }
}
