// Loads the code of a service only if a broker uses it. A simulation replaces these functions,
// because an import takes real time.
import type * as consumerGroups from '../../services/groups/broker/consumer-groups.ts'
import type * as streamsGroups from '../../services/groups/broker/streams-groups.ts'
import type * as queueGroups from '../../services/groups/core/queue/group.ts'
import type * as queueLeader from '../../services/queues/broker/leader/service.ts'
import type * as queueState from '../../services/queues/broker/state/service.ts'
import type * as transactions from '../../services/transactions/broker/service.ts'
import type * as audit from '../audit/broker-audit.ts'
import type * as clientMetrics from '../client-metrics/receiver.ts'
import type * as tiering from '../tier/tiering.ts'

/** The modules of the optional services. */
export const OPTIONAL = {
  audit: (): Promise<typeof audit> => import('../audit/broker-audit.ts'),
  clientMetrics: (): Promise<typeof clientMetrics> => import('../client-metrics/receiver.ts'),
  queueGroups: (): Promise<typeof queueGroups> =>
    import('../../services/groups/core/queue/group.ts'),
  queueState: (): Promise<typeof queueState> =>
    import('../../services/queues/broker/state/service.ts'),
  queueLeader: (): Promise<typeof queueLeader> =>
    import('../../services/queues/broker/leader/service.ts'),
  consumerGroups: (): Promise<typeof consumerGroups> =>
    import('../../services/groups/broker/consumer-groups.ts'),
  streamsGroups: (): Promise<typeof streamsGroups> =>
    import('../../services/groups/broker/streams-groups.ts'),
  tiering: (): Promise<typeof tiering> => import('../tier/tiering.ts'),
  transactions: (): Promise<typeof transactions> =>
    import('../../services/transactions/broker/service.ts'),
}
