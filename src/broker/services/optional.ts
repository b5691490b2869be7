// Loads the code of a service only if a broker uses it. A simulation replaces these functions,
// because an import takes real time.
import type * as shareGroups from '../../group/share/group.ts'
import type * as audit from '../audit/broker-audit.ts'
import type * as clientMetrics from '../client-metrics/receiver.ts'
import type * as shareState from '../share-state/service.ts'
import type * as delivery from '../delivery/service.ts'
import type * as consumerGroups from '../groups/consumer-groups.ts'
import type * as streamsGroups from '../groups/streams-groups.ts'
import type * as tiering from '../tier/tiering.ts'
import type * as transactions from '../transactions/service.ts'

/** The modules of the optional services. */
export const OPTIONAL = {
  audit: (): Promise<typeof audit> => import('../audit/broker-audit.ts'),
  clientMetrics: (): Promise<typeof clientMetrics> => import('../client-metrics/receiver.ts'),
  shareGroups: (): Promise<typeof shareGroups> => import('../../group/share/group.ts'),
  shareState: (): Promise<typeof shareState> => import('../share-state/service.ts'),
  delivery: (): Promise<typeof delivery> => import('../delivery/service.ts'),
  consumerGroups: (): Promise<typeof consumerGroups> => import('../groups/consumer-groups.ts'),
  streamsGroups: (): Promise<typeof streamsGroups> => import('../groups/streams-groups.ts'),
  tiering: (): Promise<typeof tiering> => import('../tier/tiering.ts'),
  transactions: (): Promise<typeof transactions> => import('../transactions/service.ts'),
}
